/* SPDX-License-Identifier: Apache-2.0 */
/* check_sorted: see the header. */
#include "tests/sim/check_sorted.h"

#include <stdlib.h>
#include <string.h>

static void judge_all(struct check_order *group, uint32_t sessions_max)
{
    struct reference_sessions *sessions = reference_sessions_new(sessions_max);
    for (uint64_t i = 0; i < group->count; i++) {
        struct check_order_delivery *delivery = &group->deliveries[i];
        const struct reference_message message = {.id = delivery->entry->id,
                                                  .timestamp.clock = {i + 1}};
        if (!kv_session_is_none(message.id.session)) {
            delivery->judgement = reference_judge(sessions, &message, delivery->entry->floor);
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
