/* SPDX-License-Identifier: Apache-2.0 */
/* client_large: a client does not flood nodes with copies of large commands
 * (docs/internals/protocol/client.md, "Large commands"). Pure; for the client core's files.
 *
 * The *weight* of an attempt is its body once for each of its groups. The next three rules apply
 * from a weight of LARGE_BYTES on.
 *
 * An attempt on several groups starts only while the client's other such attempts weigh less than
 * FLIGHT_BYTES. Those that have been under way for FLIGHT_US do not count. Smaller commands do not
 * wait.
 *
 * While its leader stays, an ordered attempt is resent only after the time for its weight at
 * EXECUTED_BYTES_PER_US. That time is at most PATIENCE_US_MAX, and at most a third of the
 * operation's time (PATIENCE_PARTS). An attempt that all its groups have refused with BUSY rests
 * for up to that time.
 *
 * An attempt on several groups that has waited, or is due again, is sent only while enough time is
 * left for its answer. So it ends as not executed, rather than in doubt. It needs NEEDED_ANSWERS
 * times the last such response time, and at least the time for its weight at NEEDED_BYTES_PER_US,
 * but at most half of its time.
 *
 * The first pause after BUSY is the time for the body at RESENT_BYTES_PER_US.
 *
 * Tests. tests/unit/client/test_client_large.c */
#ifndef KV_CLIENT_CLIENT_LARGE_H
#define KV_CLIENT_CLIENT_LARGE_H

#include "client/core/client_internal.h"

/* Return whether an attempt that has been routed must wait for others. It is then WAITING. */
bool client_large_holds(struct client *client, struct client_operation *operation);

/* Start the attempts that wait, as far as there is room. */
void client_large_pump(struct client *client);

/* Return the least time between two sendings on a leg whose leader stays; 0 for a small attempt. */
uint64_t client_large_patience_us(const struct client_operation *operation);

/* Return when that time ends, or NEVER if a resend would then come too late to be of use. */
kv_instant client_large_resend_at(const struct client *client,
                                  const struct client_operation *operation,
                                  const struct client_leg *leg);

/* Return the pause after a leg's next BUSY. */
uint64_t client_large_busy_us(const struct client_operation *operation,
                              const struct client_leg *leg);

/* An attempt on several groups has been answered. */
void client_large_on_answer(struct client *client, const struct client_operation *operation);

/* Return the time that must be left for an attempt that has waited or was refused, so that it is
 * unlikely to end in doubt; 0 unless it is large and on several groups. */
uint64_t client_large_needs_us(const struct client *client,
                               const struct client_operation *operation);

#endif
