/* SPDX-License-Identifier: Apache-2.0 */
/* serial_search: the transactions of serial.h as a model for search.h. */
#include "tests/sim/node/serial.h"

#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "tests/sim/sim_planted.h"

/* This takes about a minute, and most histories take a few hundred states. The search for a planted
 * bug goes on to the next seed after a few seconds instead. */
#define STATES_MAX (sim_planted == 0 ? 1u << 22 : 1u << 18)

/* Stands for every value that nobody has read. */
#define UNREAD UINT32_MAX

struct transactions {
    const struct serial_operation *of;
    uint32_t count;
};

static bool has_key(unsigned keys, uint32_t key)
{
    return (keys >> key & 1) != 0;
}

/* Return whether the operation could need this change of the key. */
static bool observes(const struct serial_operation *operation, uint32_t key, uint32_t before,
                     uint32_t after)
{
    if (has_key(operation->reads, key)) {
        return operation->read[key] == after;
    }
    unsigned counted = 0;
    for (uint32_t i = 0; i < operation->count_count; i++) {
        counted |= operation->counts[i].keys;
    }
    return has_key(counted, key) && (before == 0) != (after == 0);
}

/* The first observer cannot follow another operation that reads or overwrites the new value. */
static bool is_observed(const struct transactions *all, uint32_t key, uint32_t before,
                        uint32_t after, uint64_t now)
{
    uint64_t first_began = UINT64_MAX;
    uint64_t hidden_at = UINT64_MAX;
    for (const struct serial_operation *other = all->of; other < all->of + all->count; other++) {
        if (other->began > now && has_key(other->reads | other->writes, key)) {
            hidden_at = MIN(hidden_at, other->ended);
        }
        if (other->ended >= now && observes(other, key, before, after)) {
            first_began = MIN(first_began, other->began);
        }
    }
    return first_began != UINT64_MAX && first_began <= hidden_at;
}

static bool can_help(void *context, uint32_t number, const struct search_state *state, uint64_t now)
{
    const struct transactions *all = context;
    const struct serial_operation *operation = &all->of[number];
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        if (has_key(operation->writes, key) && operation->written[key] != state->values[key] &&
            is_observed(all, key, state->values[key], operation->written[key], now)) {
            return true;
        }
    }
    return false;
}

static bool has_one_writer(const struct transactions *all, uint32_t key, uint32_t value)
{
    uint32_t count = 0;
    for (const struct serial_operation *other = all->of; other < all->of + all->count; other++) {
        count += has_key(other->writes, key) && other->written[key] == value;
    }
    return value != 0 && count == 1;
}

/* This finds a wrong step at once, and not only when a read as long as a backup ends. */
static bool is_stranded(void *context, uint32_t number, const struct search_state *before,
                        const struct search_state *after)
{
    const struct transactions *all = context;
    const struct serial_operation *operation = &all->of[number];
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        const uint32_t value = before->values[key];
        if (after->values[key] != value && has_key(operation->reads, key) &&
            operation->read[key] == value && has_one_writer(all, key, value)) {
            return true;
        }
    }
    return false;
}

static bool apply(void *context, uint32_t number, struct search_state *state)
{
    const struct transactions *all = context;
    const struct serial_operation *operation = &all->of[number];
    unsigned present = 0;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        if (has_key(operation->reads, key) && operation->read[key] != state->values[key]) {
            return false;
        }
        present |= (unsigned)(state->values[key] != 0) << key;
        if (has_key(operation->writes, key)) {
            state->values[key] = operation->written[key];
        }
    }
    for (uint32_t i = 0; i < operation->count_count; i++) {
        const struct serial_count *count = &operation->counts[i];
        if ((uint32_t)__builtin_popcount(present & count->keys) != count->present) {
            return false;
        }
    }
    return true;
}

static uint32_t merge_unread(const struct serial_operation *history, uint32_t count, uint32_t key,
                             uint32_t value)
{
    bool matters = value == 0;
    for (uint32_t i = 0; i < count && !matters; i++) {
        matters = has_key(history[i].reads, key) && history[i].read[key] == value;
    }
    return matters ? value : UNREAD;
}

static uint64_t effect_of(const struct serial_operation *operation)
{
    const uint64_t facts[] = {
        operation->reads, operation->writes, XXH3_64bits(operation->read, sizeof operation->read),
        XXH3_64bits(operation->written, sizeof operation->written),
        XXH3_64bits(operation->counts, operation->count_count * sizeof *operation->counts)};
    return XXH3_64bits(facts, sizeof facts);
}

struct search_result serial_search(const struct serial_operation *history, uint32_t count)
{
    struct serial_operation *merged = kv_alloc_zero(count + 1, sizeof *merged);
    struct search_operation *operations = kv_alloc_zero(count + 1, sizeof *operations);
    for (uint32_t i = 0; i < count; i++) {
        merged[i] = history[i];
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            merged[i].written[key] = merge_unread(history, count, key, history[i].written[key]);
        }
        operations[i] = (struct search_operation){.began = history[i].began,
                                                  .ended = history[i].ended,
                                                  .number = i,
                                                  .only_reads = history[i].writes == 0,
                                                  .effect = effect_of(&merged[i])};
    }
    struct transactions all = {merged, count};
    const struct search_model model = {apply, &all, can_help, is_stranded};
    const struct search_result result = search_order(model, operations, count, STATES_MAX);
    kv_free(operations);
    kv_free(merged);
    return result;
}
