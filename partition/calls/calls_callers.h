/* SPDX-License-Identifier: Apache-2.0 */
/* calls_callers: a waiting call whose caller has gone is withdrawn, so that it takes nothing that
 * nobody would receive. Pure; inputs are borrowed. [docs/internals/protocol/calls.md]
 *
 * Q14 The leader guesses which callers have gone, and orders a WITHDRAW that names their calls. It
 *     waits in the tag's queue like a CLOSE, and only its execution changes anything. Each named
 *     call that has not ended gets STALE, as when its tag moves. After a wrong guess the client
 *     therefore sends the call again, and loses only its place.
 * Q15 A withdrawn call that was open may have been woken. Replicas do not all know by which signal,
 *     so every parked call of the tag runs again. They keep their order, and those that find
 *     nothing are parked again.
 * Q16 A caller whose connection has closed may be about to reconnect. Its call is withdrawn only
 *     just before the tag's next CLOSE, which could run it.
 * Q17 A new leader cannot tell a caller that is looking for it from one that has gone. So it closes
 *     no batch of the tag until it has heard that caller, or counts it as cut off. Callers thus
 *     keep their places, and no call runs for one that this leader has never heard.
 *
 * Tests. tests/unit/calls/test_closer.c, tests/gate/test_waiting_calls.py, tests/sim/sim_calls.c */
#ifndef PARTITION_CALLS_CALLS_CALLERS_H
#define PARTITION_CALLS_CALLS_CALLERS_H

#include "partition/calls/calls_table.h"

/* A leader's source of knowledge about the sender of a call. */
struct calls_informant {
    enum calls_caller (*caller_of)(const void *context, kv_message_id id);
    const void *context;
    kv_instant now;
    kv_instant leads_since; /* An earlier WITHDRAW may have been lost with its leadership. */
};

/* Mark each call that has a wait limit with the state of its caller. The marks are not replicated,
 * and any of them is safe. */
void calls_callers_mark(struct calls_table *table, struct calls_informant informant);

/* Return whether the tag needs a WITHDRAW now. `closes` says that a CLOSE would follow. */
static inline bool calls_callers_are_due(const struct calls_tag *tag, bool closes)
{
    return tag->closing.least_present == CALLS_CALLER_GONE ||
           (closes && tag->closing.least_present == CALLS_CALLER_CUT_OFF);
}

/* [Q17] A table without waiting calls is not marked, so its marks are out of date. */
static inline bool calls_callers_are_expected(const struct calls_table *table,
                                              const struct calls_tag *tag)
{
    return tag->closing.expects_caller && table->waiting > 0;
}

/* Append the value of that WITHDRAW to *ret. */
void calls_callers_name(struct calls_tag *tag, kv_instant now, struct kv_buffer *ret);

/* Execute a WITHDRAW with this value. Bytes that name no call of the tag are ignored. */
void calls_callers_withdraw(struct calls_table *table, struct calls_tag *tag, kv_slice named);

#endif
