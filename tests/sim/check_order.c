/* SPDX-License-Identifier: Apache-2.0 */
/* check_order: see the header for the list of what is checked. */
#include "tests/sim/check_order.h"

#include <inttypes.h>
#include <string.h>

#include "multicast/wire/release.h"

#define FAIL(...) sim_report_fail(report, "order", __VA_ARGS__)

void check_order_close(struct check_order *check)
{
    for (uint64_t i = 0; i < check->count; i++) {
        wire_entry_drop(&check->deliveries[i].entry);
        kv_buffer_close(&check->deliveries[i].answer);
    }
    kv_free(check->deliveries);
    memset(check, 0, sizeof(*check));
}

static bool has_passed(const struct check_order_delivery *delivery)
{
    return kv_timestamp_compare(delivery->cursor, delivery->timestamp) < 0;
}

/* A scan shares its keys with every message, and so does a mark. */
static bool conflict(kv_slice first, kv_slice second)
{
    static struct wire_command a, b;
    if (wire_command_decode(first, &a) != STATUS_OK ||
        wire_command_decode(second, &b) != STATUS_OK || b.op == WIRE_OP_MARK ||
        b.op == WIRE_OP_SCAN) {
        return true;
    }
    for (uint32_t i = 0; i < a.key_count; i++) {
        for (uint32_t k = 0; k < b.key_count; k++) {
            if (kv_slice_equal(a.keys[i], b.keys[k])) {
                return true;
            }
        }
    }
    return false;
}

/* 2 */
static bool is_in_order(const struct check_order *check, const struct order_delivery *delivery)
{
    for (uint64_t i = check->count;
         i > 0 && kv_timestamp_compare(check->deliveries[i - 1].highest, delivery->timestamp) >= 0;
         i--) {
        const struct check_order_delivery *earlier = &check->deliveries[i - 1];
        if (kv_timestamp_compare(earlier->cursor, delivery->timestamp) >= 0 ||
            kv_group_equal(check->group, KV_GROUP_ORACLE) ||
            (kv_timestamp_compare(earlier->timestamp, delivery->timestamp) >= 0 &&
             !wire_is_release_id(delivery->entry->id) && /* it has no keys */
             conflict(wire_entry_body(earlier->entry), wire_entry_body(delivery->entry)))) {
            return false;
        }
    }
    return true;
}

static void extend(struct check_order *check, struct sim_report *report,
                   const struct order_delivery *delivery)
{
    if (!is_in_order(check, delivery)) {
        FAIL("group %u: position %" PRIu64 " has timestamp %" PRIu64
             ", below one that may not pass it",
             check->group.value, delivery->position, delivery->timestamp.clock.value);
        return;
    }
    if (check->count == check->capacity) {
        check->capacity = check->capacity == 0 ? 128 : 2 * check->capacity;
        check->deliveries =
            kv_realloc(check->deliveries, check->capacity * sizeof(*check->deliveries));
    }
    const kv_timestamp before =
        check->count == 0 ? (kv_timestamp){0} : check->deliveries[check->count - 1].highest;
    struct check_order_delivery *kept = &check->deliveries[check->count++];
    *kept = (struct check_order_delivery){
        .entry = wire_entry_keep(delivery->entry),
        .timestamp = delivery->timestamp,
        .cursor = delivery->cursor,
        .highest =
            kv_timestamp_compare(before, delivery->timestamp) > 0 ? before : delivery->timestamp,
        .vetoed = delivery->vetoed};
    if (!kept->vetoed) {
        kept->final = kept->timestamp;
    }
    check->passes += has_passed(kept);
    check->vetoes += kept->vetoed;
}

void check_order_delivered(struct check_order *check, struct sim_report *report, kv_node_id node,
                           const struct order_delivery *delivery)
{
    uint64_t *last = &check->positions[node.value];
    if (delivery->position != *last + 1 || delivery->position > check->count + 1) {
        FAIL("group %u: node %u delivers position %" PRIu64 " behind %" PRIu64
             ", the longest has %" PRIu64,
             check->group.value, node.value, delivery->position, *last, check->count);
        return;
    }
    *last = delivery->position;
    if (delivery->position == check->count + 1) {
        extend(check, report, delivery);
        return;
    }
    const struct check_order_delivery *kept = &check->deliveries[delivery->position - 1];
    if (kv_timestamp_compare(kept->timestamp, delivery->timestamp) != 0 ||
        !kv_message_id_equal(kept->entry->id, delivery->entry->id) ||
        kept->vetoed != delivery->vetoed ||
        kept->entry->index.value != delivery->entry->index.value) {
        FAIL("group %u: node %u delivers index %" PRIu64 " at position %" PRIu64
             ", another member index %" PRIu64,
             check->group.value, node.value, delivery->entry->index.value, delivery->position,
             kept->entry->index.value);
    }
}

struct check_order_delivery *check_order_find(const struct check_order *check,
                                              kv_timestamp timestamp)
{
    uint64_t low = 0, high = check->count;
    while (low < high) {
        const uint64_t middle = low + (high - low) / 2;
        const int order = kv_timestamp_compare(check->deliveries[middle].highest, timestamp);
        low = order < 0 ? middle + 1 : low;
        high = order < 0 ? high : middle;
    }
    for (; low < check->count; low++) {
        struct check_order_delivery *delivery = &check->deliveries[low];
        if (kv_timestamp_compare(delivery->timestamp, timestamp) == 0) {
            return delivery;
        }
        if (kv_timestamp_compare(delivery->cursor, timestamp) >= 0) {
            break;
        }
    }
    return NULL;
}

void check_order_resolved(struct check_order *check, struct sim_report *report,
                          const struct order_resolution *resolution)
{
    struct check_order_delivery *open = NULL;
    for (uint64_t i = check->count; i > 0; i--) {
        struct check_order_delivery *kept = &check->deliveries[i - 1];
        if (!kept->vetoed || !kv_message_id_equal(kept->entry->id, resolution->id)) {
            continue;
        }
        if (kv_timestamp_compare(kept->final, resolution->timestamp) == 0) {
            return;
        }
        open = kept->final.clock.value == 0 ? kept : open;
    }
    if (open == NULL || kv_timestamp_compare(resolution->timestamp, open->timestamp) < 0) {
        FAIL("group %u: sequence %" PRIu64 " is resolved with a timestamp that fits no veto",
             check->group.value, resolution->id.sequence);
        return;
    }
    open->final = resolution->timestamp;
    check->resolved++;
}

kv_timestamp check_order_read_at(const struct check_order *check, uint64_t position,
                                 kv_timestamp cursor, kv_slice body)
{
    static struct wire_command read;
    kv_timestamp at = cursor;
    for (uint64_t i = position < check->count ? position : check->count;
         i > 0 && kv_timestamp_compare(check->deliveries[i - 1].highest, at) > 0; i--) {
        const struct check_order_delivery *seen = &check->deliveries[i - 1];
        if (has_passed(seen) && kv_timestamp_compare(seen->timestamp, at) > 0 &&
            conflict(wire_entry_body(seen->entry), body)) {
            at = seen->timestamp;
        }
    }
    const bool exact = kv_timestamp_compare(at, cursor) == 0 ||
                       (wire_command_decode(body, &read) == STATUS_OK && read.key_count == 1);
    return exact ? at : CHECK_ORDER_NOWHERE;
}

static bool is_same_answer(kv_slice first, kv_slice second)
{
    static struct wire_answer a, b;
    return wire_answer_decode(first, &a) == STATUS_OK &&
           wire_answer_decode(second, &b) == STATUS_OK && reference_same(&a, &b);
}

void check_order_answered(struct check_order *check, struct sim_report *report, kv_node_id node,
                          const struct engine_reply *reply)
{
    struct check_order_delivery *kept = check_order_find(check, reply->timestamp);
    if (kept == NULL) {
        FAIL("group %u: node %u answers sequence %" PRIu64 ", which was never delivered",
             check->group.value, node.value, reply->id.sequence);
    } else if (!kept->answered) {
        kept->answered = true;
        kept->complete = reply->complete;
        kv_buffer_append(&kept->answer, reply->answer.data, reply->answer.size);
    } else if (kept->complete != reply->complete ||
               !is_same_answer(kv_buffer_slice(&kept->answer), reply->answer)) {
        FAIL("group %u: node %u answers sequence %" PRIu64 " in another way than another member",
             check->group.value, node.value, reply->id.sequence);
    }
}

static bool may_be_cursor(const struct check_order *check, uint64_t position, kv_timestamp cursor)
{
    if (check->passes == 0 && check->vetoes == 0) {
        return kv_timestamp_compare(check->deliveries[position - 1].timestamp, cursor) == 0;
    }
    bool below = true;
    for (uint64_t i = position; i < check->count && below; i++) {
        below = kv_timestamp_compare(cursor, check->deliveries[i].timestamp) < 0;
    }
    return below;
}

void check_order_goes_on(struct check_order *check, struct sim_report *report, kv_node_id node,
                         uint64_t position, kv_timestamp cursor)
{
    if (position > check->count) {
        FAIL("group %u: node %u claims %" PRIu64 " deliveries, only %" PRIu64 " were ever made",
             check->group.value, node.value, position, check->count);
    } else if (position > 0 && !may_be_cursor(check, position, cursor)) {
        FAIL("group %u: node %u goes on at position %" PRIu64 " with another cursor",
             check->group.value, node.value, position);
    }
    check->positions[node.value] = position;
}
