/* SPDX-License-Identifier: Apache-2.0 */
/* serial: see the header. */
#include "tests/sim/node/serial.h"

#include "tests/sim/node/os.h"

#include <inttypes.h>

static struct serial_operation history[SERIAL_OPERATIONS_MAX];
static uint32_t history_size;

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
    if (operation->end_ms != 0 || operation->time_ms != 0) {
        size += (size_t)snprintf(text + size, sizeof text - size, " at %" PRIu64 " until %" PRIu64,
                                 operation->time_ms, operation->end_ms);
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

void serial_check(void)
{
    const struct search_result result = serial_search(history, history_size);
    os_trace("the search for a serial order takes %u states", result.states);
    sim_report_verdict(&os.result->report, SIM_JUDGE_SERIAL, result.verdict != SEARCH_GAVE_UP);
    if (result.verdict == SEARCH_IMPOSSIBLE) {
        const struct serial_operation *operation = &history[result.unexplained];
        os_fail("serial", "no serial order explains the %s from %" PRIu64 " to %" PRIu64,
                operation->what, operation->began, operation->ended);
    }
    os.result->operations += history_size;
    os.result->counts[COUNT_SERIAL] += result.verdict == SEARCH_FOUND ? history_size : 0;
}
