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
    uint64_t *ends_ms; /* by value */
    uint32_t value_count;
};

static uint64_t end_ms_of(const struct transactions *all, uint32_t value)
{
    return value < all->value_count ? all->ends_ms[value] : 0;
}

/* Return whether the operation can see this stored value, and whether it can see no key instead. */
static bool may_show(const struct transactions *all, const struct serial_operation *operation,
                     uint32_t value)
{
    const uint64_t end_ms = end_ms_of(all, value);
    return value != 0 && (end_ms == 0 || operation->time_ms < end_ms);
}

static bool may_hide(const struct transactions *all, const struct serial_operation *operation,
                     uint32_t value)
{
    const uint64_t end_ms = end_ms_of(all, value);
    return value == 0 || (end_ms != 0 && (operation->time_ms == 0 || operation->time_ms >= end_ms));
}

static bool may_read(const struct transactions *all, const struct serial_operation *operation,
                     uint32_t key, uint32_t value)
{
    return operation->read[key] == 0
               ? may_hide(all, operation, value)
               : operation->read[key] == value && may_show(all, operation, value);
}

static bool has_key(unsigned keys, uint32_t key)
{
    return (keys >> key & 1) != 0;
}

/* Return whether the operation could need this change of the key. */
static bool observes(const struct transactions *all, const struct serial_operation *operation,
                     uint32_t key, uint32_t before, uint32_t after)
{
    if (has_key(operation->reads, key)) {
        return may_read(all, operation, key, after);
    }
    unsigned counted = 0;
    for (uint32_t i = 0; i < operation->count_count; i++) {
        counted |= operation->counts[i].keys;
    }
    const bool has_date = end_ms_of(all, before) != 0 || end_ms_of(all, after) != 0;
    return has_key(counted, key) && (has_date || (before == 0) != (after == 0));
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
        if (other->ended >= now && observes(all, other, key, before, after)) {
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
    unsigned shown = 0;
    unsigned hidden = 0;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        if (has_key(operation->reads, key) && !may_read(all, operation, key, state->values[key])) {
            return false;
        }
        shown |= (unsigned)may_show(all, operation, state->values[key]) << key;
        hidden |= (unsigned)may_hide(all, operation, state->values[key]) << key;
        if (has_key(operation->writes, key)) {
            state->values[key] = operation->written[key];
        }
    }
    for (uint32_t i = 0; i < operation->count_count; i++) {
        const struct serial_count *count = &operation->counts[i];
        if (count->present > (uint32_t)__builtin_popcount(count->keys & shown) ||
            count->present < (uint32_t)__builtin_popcount(count->keys & ~hidden)) {
            return false;
        }
    }
    return true;
}

static void collect_dates(struct transactions *all)
{
    const struct serial_operation *end = all->of + all->count;
    for (const struct serial_operation *operation = all->of; operation < end; operation++) {
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            all->value_count = MAX(all->value_count, operation->written[key] + 1);
        }
    }
    all->ends_ms = kv_alloc_zero(all->value_count + 1, sizeof *all->ends_ms);
    for (const struct serial_operation *operation = all->of; operation < end; operation++) {
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            if (has_key(operation->writes, key) && operation->end_ms != 0) {
                all->ends_ms[operation->written[key]] = operation->end_ms;
            }
        }
    }
}

static uint32_t merge_unread(const struct transactions *all, uint32_t key, uint32_t value)
{
    bool matters = value == 0 || end_ms_of(all, value) != 0;
    for (uint32_t i = 0; i < all->count && !matters; i++) {
        matters = has_key(all->of[i].reads, key) && all->of[i].read[key] == value;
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
    struct transactions all = {.of = history, .count = count};
    collect_dates(&all);
    for (uint32_t i = 0; i < count; i++) {
        merged[i] = history[i];
        for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
            merged[i].written[key] = merge_unread(&all, key, history[i].written[key]);
        }
        operations[i] = (struct search_operation){.began = history[i].began,
                                                  .ended = history[i].ended,
                                                  .number = i,
                                                  .only_reads = history[i].writes == 0,
                                                  .effect = effect_of(&merged[i])};
    }
    all.of = merged;
    const struct search_model model = {apply, &all, can_help, is_stranded};
    const struct search_result result = search_order(model, operations, count, STATES_MAX);
    kv_free(all.ends_ms);
    kv_free(operations);
    kv_free(merged);
    return result;
}
