/* SPDX-License-Identifier: Apache-2.0 */
/* engine_release: frees recorded answers that nobody will ask for, or that take too much room.
 * [docs/internals/execution.md, X13, X14] In old logs it also frees the keys of lock waiters.
 * [docs/internals/protocol/lock-waits-old.md, L11, L12]
 *
 * Records are replicated state, so a leader frees nothing by itself. It
 * orders a RELEASE: a message of its group to itself, which the engine executes at its delivery.
 * A RELEASE may be lost or come twice. It never makes a message run again: a record keeps its
 * sequence number when it loses its answer, and an ended session refuses everything.
 *
 *     u8 kind  u64+u16 timestamp, or several for a withdrawal
 *
 * Pure; for the files of the engine. */
#ifndef PARTITION_ENGINE_AGING_ENGINE_RELEASE_H
#define PARTITION_ENGINE_AGING_ENGINE_RELEASE_H

#include "partition/engine/aging/engine_aging.h"

struct engine_releases {
    struct kv_buffer close, trim; /* bodies; the effects of a step borrow them */
    uint64_t count;               /* ordered by this member */
    kv_instant quiet_until;       /* a trim is under way */
    struct engine_aging aging;
};

/* A leader orders a RELEASE in its group, or sends one to each partition in `groups`. The effects
 * of the step borrow the body. */
void engine_release_order(struct engine *engine, kv_slice body);
void engine_release_tell(struct engine *engine, kv_group_set groups, kv_slice body);

/* At the oracle: a client has closed this session. The leader tells the partitions. */
void engine_release_announce(struct engine *engine, const struct wire_directory *directory,
                             kv_session_id session);

/* At a partition: one of these has arrived. The leader orders it, if there is something to free. */
void engine_release_hear(struct engine *engine, kv_slice body);

/* After a step in which answers exceed KV_GROUP_RECORD_BYTES_MAX: the leader orders a trim. */
void engine_release_trim(struct engine *engine);

/* A driver whose replicas all take the same steps needs no RELEASE, and calls these between two
 * steps. The first ends a session. The second drops the answers of the oldest sessions if the
 * budget is exceeded, and spares running messages. The third makes a session the newest. */
void engine_release_close_now(struct engine *engine, kv_session_id id);
void engine_release_trim_now(struct engine *engine);
void engine_release_postpone(struct engine *engine, kv_session_id id);

/* A RELEASE is delivered. One that cannot be decoded does nothing. */
void engine_release_deliver(struct engine *engine, kv_slice body);

#endif
