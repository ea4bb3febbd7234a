/* SPDX-License-Identifier: Apache-2.0 */
/* priority: keeps other writers away from a round that has failed too often. [gate.md, turns.md]
 *
 * GT9 Other clients could make a round fail for ever. So after TRIES_UNLOCKED failed tries the
 *     gateway locks the keys, and a round whose keys stay the same then commits.
 *     - A lock does not serve a script that names other keys under it, or lists keys (GT62). A
 *       token covers one lock, and rivals get in between two of them. Such a round takes a turn
 *       instead, which holds the writers of what it has read, and lets its commit name any key.
 *     - A commit ends its turn. So within one, the keys that a script has found are read together
 *       first, and the script runs again.
 *     - A round that gets no turn, or takes longer than one, goes on with locks.
 *     - A round that has still not committed after TRIES_MAX tries fails as not executed.
 *
 * Tests. tests/gate/test_scripts.py, tests/packages/promises/callers.py, the simulator in
 * tests/sim/gate/run.h */
#include <sys/param.h>

#include "client/gate/redis/batch/batch.h"

/* If the gateway dies with a lock, others wait this long plus twice the duration of the last
 * try. */
#define LOCK_TTL_MS 2000

static void unlock(struct gate_batch *batch, kv_token token)
{
    if (token.clock != 0) {
        (void)kv_submit(batch->queue->client, &(kv_op){.code = KV_OP_UNLOCK, .token = token}, NULL,
                        NULL);
    }
}

static kv_token give_up_lock(struct gate_batch *batch)
{
    const kv_token token = batch->lock;
    batch->lock = (kv_token){0};
    batch->locked_count = 0;
    return token;
}

static void on_locked(void *context, kv_status status, kv_result *result)
{
    struct gate_batch *batch = context;
    gate_batch_continue(batch, GATE_PHASE_LOCKING);
    if (status == KV_OK) {
        batch->lock = kv_result_token(result);
        batch->locked_count = batch->key_count;
    } else if (status != KV_REFUSED) { /* a reader may not lock, and retries without */
        gate_batch_fail(batch, status, /* wrote */ false);
        return;
    }
    gate_round_read(batch);
}

/* The round queues for a new lock before it releases the old one. */
static void send_lock(struct gate_batch *batch)
{
    struct gate_queue *queue = batch->queue;
    const uint64_t try_ms = (kv_now_us() - batch->tried_us) / 1000;
    batch->priority.has_locked = true;
    if (batch->locked_count == batch->key_count) {
        gate_round_read(batch);
        return;
    }
    const kv_token old = give_up_lock(batch);
    for (uint32_t i = 0; i < batch->key_count; i++) {
        queue->keys[i] = gate_bytes(batch->keys[i].key);
    }
    gate_batch_submit(batch, GATE_PHASE_LOCKING,
                      &(kv_op){.code = KV_OP_LOCK,
                               .keys = queue->keys,
                               .count = batch->key_count,
                               .ttl_ms = LOCK_TTL_MS + 2 * (uint32_t)try_ms},
                      on_locked);
    unlock(batch, old);
}

static void on_turn(void *context, struct kv_turn_grant turn)
{
    struct gate_batch *batch = context;
    gate_batch_continue(batch, GATE_PHASE_LOCKING);
    batch->priority.turn = turn;
    if (turn.id == 0) {
        send_lock(batch);
        return;
    }
    batch->priority.turn_us = kv_now_us();
    batch->misses = batch->priority.shuns_guesses ? GATE_MISSES_MAX : 0;
    gate_round_read(batch);
}

/* The uses are what the last try has read. Keys that it has found late are left out if they are
 * too many, because one range over all of them would hold unrelated writers. */
static void list_uses(const struct gate_batch *batch, struct kv_buffer *ret)
{
    uint8_t room[WIRE_RANGE_ROOM_BYTES];
    uint32_t count = 0;
    const kv_step *end = gate_listing_add_guards(batch, batch->queue->steps);
    for (const kv_step *guard = batch->queue->steps; guard < end; guard++, count++) {
        const struct wire_range range = {gate_slice(guard->key), gate_slice(guard->value)};
        wire_turn_add_use(
            ret, (struct wire_turn_use){.is_range = true, .range = wire_range_fit(range, room)});
    }
    for (uint32_t i = 0; i < batch->key_count && count < WIRE_TURN_USES_MAX &&
                         ret->size + 2 * (size_t)KV_KEY_BYTES_MAX < WIRE_TURN_BYTES_MAX;
         i++, count++) {
        wire_turn_add_use(ret, (struct wire_turn_use){.range.from = batch->keys[i].key});
    }
}

static void take_turn(struct gate_batch *batch)
{
    struct kv_buffer uses = {0};
    list_uses(batch, &uses);
    const struct kv_turn_wish wish = {.uses = kv_buffer_slice(&uses),
                                      .conflicts = batch->tries,
                                      .attempt_us =
                                          MIN(kv_now_us() - batch->tried_us, WIRE_TURN_US - 1)};
    unlock(batch, give_up_lock(batch));
    gate_batch_await(batch, GATE_PHASE_LOCKING);
    kv_turn_submit_take(batch->queue->client, &wish, on_turn, batch);
    kv_buffer_close(&uses);
}

void gate_priority_take(struct gate_batch *batch)
{
    const bool is_uncovered =
        batch->locked_count < batch->key_count || gate_listing_guard_count(batch) > 0;
    if (batch->scripts && batch->priority.has_locked && is_uncovered &&
        !batch->priority.outlasts_turns && batch->queue->client != NULL) {
        take_turn(batch);
    } else {
        send_lock(batch);
    }
}

void gate_priority_end_turn(struct gate_batch *batch)
{
    if (batch->priority.turn.id == 0) {
        return;
    }
    batch->priority.outlasts_turns = kv_now_us() - batch->priority.turn_us >= WIRE_TURN_US;
    if (batch->queue->client != NULL) {
        kv_turn_submit_end(batch->queue->client, &batch->priority.turn);
    }
    batch->priority.turn = (struct kv_turn_grant){0};
}
