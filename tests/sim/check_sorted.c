/* SPDX-License-Identifier: Apache-2.0 */
/* check_sorted: see the header. */
#include "tests/sim/check_sorted.h"

#include <stdlib.h>
#include <string.h>

#include "multicast/wire/release.h"

/* The first byte of the RELEASE that ends a session, whose id follows (engine_release.c). */
#define RELEASE_CLOSE 1

static void release(struct reference_sessions *sessions, kv_slice body, kv_timestamp timestamp)
{
    struct kv_le_reader reader = {body, false};
    if (kv_le_read_u8(&reader) == RELEASE_CLOSE) {
        reference_end(sessions, (kv_session_id){kv_le_read_timestamp(&reader)}, timestamp);
    }
    reader = wire_release_pairs(body);
    for (struct wire_session_floor pair; wire_release_next(&reader, &pair);) {
        reference_release(sessions, pair.session, pair.floor, timestamp);
    }
}

static void judge_all(struct check_order *group, uint32_t sessions_max)
{
    struct reference_sessions *sessions = reference_sessions_new(sessions_max);
    for (uint64_t i = 0; i < group->count; i++) {
        struct check_order_delivery *delivery = &group->deliveries[i];
        const struct reference_message message = {.id = delivery->entry->id,
                                                  .timestamp.clock = {i + 1}};
        if (!kv_session_is_none(message.id.session)) {
            delivery->judgement = reference_judge(sessions, &message, delivery->entry->floor);
        } else if (wire_is_release_id(message.id)) {
            release(sessions, wire_entry_body(delivery->entry), message.timestamp);
        }
    }
    reference_sessions_close(&sessions);
}

static kv_timestamp place_of(const struct check_order *oracle,
                             const struct check_order_delivery *delivery)
{
    const bool shared = kv_group_set_has(delivery->entry->destinations, KV_GROUP_ORACLE);
    for (uint64_t i = 0; i < oracle->count && oracle->vetoes > 0 && shared; i++) {
        if (kv_timestamp_compare(oracle->deliveries[i].final, delivery->final) == 0) {
            return oracle->deliveries[i].timestamp;
        }
    }
    return delivery->final;
}

static int by_timestamp(const void *left, const void *right)
{
    const struct check_order_delivery *a = left, *b = right;
    return kv_timestamp_compare(a->timestamp, b->timestamp);
}

void check_sorted_make(const struct check_order *chronicles, uint32_t groups, uint32_t sessions_max,
                       struct check_order *ret)
{
    for (uint32_t g = 0; g < groups; g++) {
        struct check_order *sorted = &ret[g];
        *sorted = chronicles[g];
        sorted->deliveries = kv_alloc_zero(sorted->count + 1, sizeof *sorted->deliveries);
        for (uint64_t i = 0; i < sorted->count; i++) {
            struct check_order_delivery *copy = &sorted->deliveries[i];
            *copy = chronicles[g].deliveries[i];
            copy->timestamp = place_of(&chronicles[KV_GROUP_ORACLE.value], copy);
            copy->cursor = copy->highest = copy->timestamp;
        }
        judge_all(sorted, sessions_max);
        qsort(sorted->deliveries, sorted->count, sizeof *sorted->deliveries, by_timestamp);
    }
}
