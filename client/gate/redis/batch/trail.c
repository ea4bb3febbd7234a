/* SPDX-License-Identifier: Apache-2.0 */
/* trail: the values that tasks of a round have left, and later ones have replaced. The commit
 * writes them too, so that watches and histories get them [watches.md, OW15].
 *
 * GT79 The trail has the strings of up to VALUE_BYTES_MAX, and the deletions. A larger value or a
 *      collection would have to be written whole for each small change, so it counts once in a
 *      round. A round whose trail is full leaves its other tasks to the next one.
 *
 * Tests. tests/gate/test_each_value.py */
#include "client/collections/names.h"
#include "client/gate/redis/batch/batch.h"
#include "client/lib/kv_shared.h"
#include "multicast/base/assert.h"

#define VALUE_BYTES_MAX 1024

struct state {
    kv_slice key;
    uint32_t at, size; /* the value's place in the trail's bytes */
    bool exists;
    bool is_newest; /* no later state has its key */
    enum redis_life life;
    int64_t end_ms;
};

static struct state *states_of(const struct gate_trail *trail)
{
    return (struct state *)(void *)trail->states.data;
}

uint32_t gate_trail_count(const struct gate_trail *trail)
{
    return (uint32_t)(trail->states.size / sizeof(struct state));
}

static kv_slice value_of(const struct gate_trail *trail, const struct state *state)
{
    return kv_slice_of(state->size > 0 ? trail->bytes.data + state->at : NULL, state->size);
}

static bool is_same(const struct gate_trail *trail, const struct state *state,
                    const struct redis_entry *entry)
{
    return state->exists ? entry->value.kind == REDIS_STRING &&
                               kv_slice_equal(value_of(trail, state), entry->value.bytes)
                         : !redis_entry_exists(entry);
}

/* The running task may replace what earlier ones have made of this key. */
static void keep(struct gate_trail *trail, struct gate_key *key, const struct redis_entry *entry)
{
    const bool exists = redis_entry_exists(entry);
    struct state *newest = key->newest_state > 0 ? &states_of(trail)[key->newest_state - 1] : NULL;
    if (!entry->changed || (newest != NULL && is_same(trail, newest, entry)) ||
        (exists &&
         (entry->value.kind != REDIS_STRING || entry->value.bytes.size > VALUE_BYTES_MAX))) {
        return;
    }
    if (newest != NULL) {
        newest->is_newest = false;
    }
    const kv_slice value = exists ? entry->value.bytes : (kv_slice){0};
    const struct state state = {.key = entry->key,
                                .at = (uint32_t)trail->bytes.size,
                                .size = (uint32_t)value.size,
                                .exists = exists,
                                .is_newest = true,
                                .life = entry->life,
                                .end_ms = entry->end_ms};
    kv_buffer_append(&trail->states, &state, sizeof state);
    kv_buffer_append(&trail->bytes, value.data, value.size);
    key->newest_state = gate_trail_count(trail);
}

void gate_trail_note(struct gate_batch *batch, const struct redis_call *call)
{
    const kv_client *client = batch->queue->client;
    if (batch->task_count == 1 || !redis_command_writes(call->command) || client == NULL ||
        !kv_keeps_each_value(client)) {
        return;
    }
    for (uint32_t i = 0; i < redis_key_count(call); i++) {
        const struct redis_entry *entry = redis_view_find(&batch->view, redis_key(call, i));
        KV_ASSERT(entry != NULL);
        struct gate_key *key = &batch->keys[entry - batch->view.entries];
        /* One task counts once. The gateways read their own keys as one value for each round. */
        if (key->writer != batch->task && !redis_is_own_key(entry->key)) {
            key->writer = batch->task;
            keep(&batch->trail, key, entry);
        }
    }
}

/* The next task may add a state for each key, and then each key has its last value too. */
bool gate_trail_is_full(const struct gate_batch *batch)
{
    const uint32_t count = gate_trail_count(&batch->trail);
    return count > 0 && count + 2 * batch->view.count > WIRE_WATCH_PLACES;
}

bool gate_trail_entry(struct gate_batch *batch, uint32_t i, struct redis_entry *ret)
{
    const struct gate_trail *trail = &batch->trail;
    const struct state *state = &states_of(trail)[i];
    *ret = (struct redis_entry){.key = state->key,
                                .value = {.kind = state->exists ? REDIS_STRING : REDIS_NONE,
                                          .bytes = value_of(trail, state)},
                                .changed = true,
                                .life = state->life,
                                .end_ms = state->end_ms};
    return !state->is_newest || !is_same(trail, state, redis_view_find(&batch->view, state->key));
}

void gate_trail_close(struct gate_trail *trail)
{
    kv_buffer_close(&trail->states);
    kv_buffer_close(&trail->bytes);
}
