/* SPDX-License-Identifier: Apache-2.0 */
/* kv_coalesce: plain operations that have waited next to each other for one key leave as one
 * *coalesced command*. Otherwise the order (kv_sequence.h) would give a key one operation for each
 * round trip.
 *
 * RU1 The members of a coalesced command are plain gets, puts, increments and appends. Its writes
 *     have one TTL. It has their earliest deadline, which costs each at most a 64th of its time.
 * RU2 Gets alone become one GET. Any other command begins with a write, and is a TXN of its writes.
 *     A get in it returns the value of the put or increment before it.
 * RU3 All members were submitted before the command left, and are answered after it. So they may
 *     take effect at its moment, in their order. It executes once, as any command does, and its
 *     writes are in doubt together.
 * RU4 Each write is a change of its own for watches and histories [watches.md, OW15]. A cluster
 *     that cannot record that gets one write in each command.
 * RU5 After a certain NO, the members go one after another, so that each gets its own status.
 *
 * All but kv_coalesce_close run inside of kv_try, and leave it to the caller to carry out the
 * effects.
 *
 * Tests. tests/sim/node/pipeline.c, tests/gate/test_each_value.py */
#ifndef CLIENT_LIB_OPERATIONS_KV_COALESCE_H
#define CLIENT_LIB_OPERATIONS_KV_COALESCE_H

#include <sys/queue.h>

#include "client/lib/operations/kv_call.h"

/* Zero is a client without coalesced commands. */
struct kv_coalesce {
    LIST_HEAD(, kv_coalesced) all;
    struct wire_command *command; /* scratch; the client's own may be in use */
};

/* Send a call that the core has kept back, together with those behind it that can join it. */
void kv_coalesce_send(kv_client *client, struct kv_call *first);

/* A coalesced command has ended. `call` is its own, and not a member's. */
void kv_coalesce_complete(kv_client *client, struct kv_call *call, kv_status status,
                          const kv_result *result);

void kv_coalesce_close(struct kv_coalesce *coalesce);

#endif
