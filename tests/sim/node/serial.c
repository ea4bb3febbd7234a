/* SPDX-License-Identifier: Apache-2.0 */
/* serial: see the header. A depth-first search [Wing & Gong 1993] that remembers the hashes of the
 * states that it has tried. An operation that only reads is taken as soon as it fits, since that
 * can never be wrong. */
#include "tests/sim/node/serial.h"

#include "tests/sim/node/os.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#define STATES_MAX (1u << 17)

static struct serial_operation history[SERIAL_OPERATIONS_MAX];
static uint32_t history_size;
static bool done[SERIAL_OPERATIONS_MAX];
static uint64_t tried[2 * STATES_MAX];
static uint32_t tried_count, furthest;

void serial_read(struct serial_operation *operation, uint32_t key, uint32_t value)
{
    if ((operation->reads >> key & 1) != 0 && operation->read[key] != value) {
        os_fail("serial", "a %s reads key %u as %u, and then as %u", operation->what, key,
                operation->read[key], value);
    }
    operation->reads |= 1u << key;
    operation->read[key] = value;
}

void serial_count(struct serial_operation *operation, unsigned keys, uint32_t present)
{
    if (operation->count_count < SERIAL_COUNTS_MAX) {
        operation->counts[operation->count_count++] = (struct serial_count){keys, present};
    }
}

void serial_add(const struct serial_operation *operation)
{
    char text[256];
    size_t size = 0;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        if ((operation->reads >> key & 1) != 0) {
            size += (size_t)snprintf(text + size, sizeof text - size, " r%u=%u", key,
                                     operation->read[key]);
        }
        if ((operation->writes >> key & 1) != 0) {
            size += (size_t)snprintf(text + size, sizeof text - size, " w%u=%u", key,
                                     operation->written[key]);
        }
    }
    os_trace("%s from %" PRIu64 " to %" PRId64 ":%.*s", operation->what, operation->began,
             (int64_t)operation->ended, (int)size, text);
    if (history_size == SERIAL_OPERATIONS_MAX) {
        os_fail("serial", "the history is full");
    }
    history[history_size++] = *operation;
}

uint32_t serial_size(void)
{
    return history_size;
}

static uint64_t mix(uint64_t number)
{
    number = (number ^ number >> 31) * UINT64_C(0x9e3779b97f4a7c15);
    return (number ^ number >> 29) * UINT64_C(0xbf58476d1ce4e5b9) + 1;
}

static bool fits(const struct serial_operation *operation, const uint32_t state[SERIAL_KEYS])
{
    unsigned present = 0;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        if ((operation->reads >> key & 1) != 0 && operation->read[key] != state[key]) {
            return false;
        }
        present |= (unsigned)(state[key] != 0) << key;
    }
    for (uint32_t i = 0; i < operation->count_count; i++) {
        const struct serial_count *count = &operation->counts[i];
        if ((uint32_t)__builtin_popcount(present & count->keys) != count->present) {
            return false;
        }
    }
    return true;
}

static bool is_new(uint64_t taken, const uint32_t state[SERIAL_KEYS])
{
    uint64_t hash = taken;
    for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
        hash = mix(hash + state[key]);
    }
    size_t at = (size_t)(hash >> 32) % ((size_t)2 * STATES_MAX);
    while (tried[at] != 0 && tried[at] != hash) {
        at = (at + 1) % ((size_t)2 * STATES_MAX);
    }
    const bool new = tried[at] == 0;
    tried[at] = hash;
    tried_count += new;
    return new;
}

/* The history is sorted by ends, and all before `first` is done. `taken` is a hash of what is. */
static bool search(uint32_t first, uint64_t taken, const uint32_t state[SERIAL_KEYS])
{
    while (first < history_size && done[first]) {
        first++;
    }
    furthest = first > furthest ? first : furthest;
    if (first == history_size || history[first].ended == SERIAL_UNKNOWN ||
        tried_count >= STATES_MAX) {
        return true;
    }
    if (!is_new(taken, state)) {
        return false;
    }
    for (int writes = 0; writes < 2; writes++) {
        for (uint32_t i = first; i < history_size; i++) {
            const struct serial_operation *next = &history[i];
            if (done[i] || next->began > history[first].ended || (next->writes != 0) != writes ||
                !fits(next, state)) {
                continue;
            }
            uint32_t after[SERIAL_KEYS];
            for (uint32_t key = 0; key < SERIAL_KEYS; key++) {
                after[key] = (next->writes >> key & 1) != 0 ? next->written[key] : state[key];
            }
            done[i] = true;
            const bool found = search(first, taken + mix(mix(i + 1)), after);
            done[i] = false;
            if (found || !writes) {
                return found;
            }
        }
    }
    return false;
}

static int by_end(const void *left, const void *right)
{
    const struct serial_operation *a = left, *b = right;
    return a->ended != b->ended ? (a->ended > b->ended ? 1 : -1)
                                : (a->began > b->began) - (a->began < b->began);
}

void serial_check(void)
{
    qsort(history, history_size, sizeof history[0], by_end);
    if (!search(0, 0, (const uint32_t[SERIAL_KEYS]){0})) {
        os_fail("serial", "no serial order explains the %s from %" PRIu64 " to %" PRIu64,
                history[furthest].what, history[furthest].began, history[furthest].ended);
    }
    os.result->operations += history_size;
    os.result->counts[COUNT_SERIAL] += tried_count < STATES_MAX ? history_size : 0;
}
