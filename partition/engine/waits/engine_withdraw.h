/* SPDX-License-Identifier: Apache-2.0 */
/* engine_withdraw: a command whose caller has gone stops waiting for locks, so that its other keys
 * become free. [docs/internals/protocol/locks.md, L12]
 *
 * A leader guesses that a caller has gone, and orders a RELEASE that names the command. Only the
 * delivery of that changes anything. After a wrong guess the client gets DEFERRED and sends the
 * command again. Pure; called on the engine's thread. */
#ifndef PARTITION_ENGINE_WAITS_ENGINE_WITHDRAW_H
#define PARTITION_ENGINE_WAITS_ENGINE_WITHDRAW_H

#include "partition/engine/engine.h"

/* A client that waits resends its request every 2.5 s at most, to one replica after the other. */
#define ENGINE_CALLER_SILENT_US 10000000

/* The client has resent a request that is delivered and not finished. `budget_ms` is what is left
 * of its caller's time; 0: not known. */
void engine_caller_waits(struct engine *engine, kv_message_id id, uint32_t budget_ms);

/* Note the caller's budget for a request that is about to be ordered. Both follow engine_fits. */
void engine_caller_asks(struct engine *engine, kv_message_id id, uint32_t budget_ms);

/* The rest is for the files of the engine. */

/* A run's part. It is this replica's own, and is not saved. */
struct engine_wait {
    kv_instant since;       /* the time of delivery; 0: the run was loaded */
    kv_instant heard_at;    /* when this leader last heard the client; 0: set at the next check */
    kv_instant deadline;    /* the caller's deadline; 0: unknown */
    kv_instant quiet_until; /* a withdrawal is under way until then */
};

/* [T10] The client says that nobody waits for any attempt with this sequence number. */
void engine_caller_left(struct engine *engine, kv_message_id id);

/* After a step: a leader withdraws the commands of callers that have gone. */
void engine_withdraw_look(struct engine *engine);

/* The oracle asks for a withdrawal; one is delivered. `timestamps` are those of the commands, as a
 * RELEASE has them. */
void engine_withdraw_hear(struct engine *engine, kv_slice timestamps);
void engine_withdraw_deliver(struct engine *engine, kv_slice timestamps);

#endif
