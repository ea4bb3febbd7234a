/* SPDX-License-Identifier: Apache-2.0 */
/* span: see the header. */
#include "partition/command/span.h"

#include <sys/param.h>

#include "partition/command/bundle.h"
#include "partition/command/past.h"
#include "partition/command/receipt.h"
#include "partition/command/rights.h"

static size_t common_size(kv_slice a, kv_slice b)
{
    size_t size = 0;
    while (size < a.size && size < b.size && a.data[size] == b.data[size]) {
        size++;
    }
    return size;
}

static void add_prefix(struct wire_span *span, kv_slice prefix)
{
    const kv_slice head = kv_slice_of(prefix.data, MIN(prefix.size, span->prefix.size));
    if (!span->has_keys) {
        *span = (struct wire_span){true, prefix};
    } else if (kv_slice_compare(head, span->prefix) != 0) { /* Most keys shorten nothing. */
        span->prefix.size = common_size(span->prefix, prefix);
    }
}

/* Among a gateway's keys, only those of its Redis databases are a user's. */
void wire_span_add_key(struct wire_span *span, kv_slice key)
{
    static const char databases[] = WIRE_GATE_PREFIX "D";
    const size_t shared = common_size(key, kv_slice_of(databases, sizeof databases - 1));
    if (shared != sizeof WIRE_GATE_PREFIX - 1 && !wire_is_receipt(key)) {
        add_prefix(span, key);
    }
}

void wire_span_add_range(struct wire_span *span, struct wire_range range)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    kv_slice prefix = kv_slice_of(range.from.data, MIN(range.from.size, KV_KEY_BYTES_MAX));
    prefix.size = MIN(prefix.size, common_size(range.from, range.to) + 1);
    while (prefix.size > 0 && !wire_range_is_within(range, wire_range_of_prefix(prefix, room))) {
        prefix.size--;
    }
    add_prefix(span, prefix);
}

uint32_t wire_span_size(struct wire_span span)
{
    return span.has_keys ? (uint32_t)span.prefix.size : WIRE_PAST_NO_SPAN;
}

uint32_t wire_span_of_command(const struct wire_command *command)
{
    const bool is_atomic = command->op == WIRE_OP_TXN || command->op == WIRE_OP_MPUT;
    struct wire_span span = {0};
    for (uint32_t i = 0; is_atomic && i < command->key_count; i++) {
        if (wire_command_use(command, i) != WIRE_USE_READ) {
            wire_span_add_key(&span, command->keys[i]);
        }
    }
    for (uint32_t i = 0; is_atomic && i < command->ranges.count; i++) {
        if (command->ranges.of[i].use != WIRE_RANGE_GUARD) {
            wire_span_add_range(&span, command->ranges.of[i].range);
        }
    }
    return wire_span_size(span);
}

void wire_spans_of_members(const struct wire_command *bundle, uint16_t *ret)
{
    KV_ASSERT(bundle->members.are_named && wire_form_has_wide_members(bundle->form));
    if (wire_bundle_carries_spans(bundle)) {
        const uint8_t *carried = bundle->members.of_key.data + bundle->key_count;
        for (uint32_t m = 0; m < bundle->members.count; m++, carried += WIRE_BUNDLE_SPAN_BYTES) {
            ret[m] = (uint16_t)MIN(carried[0] << 8 | carried[1], WIRE_PAST_NO_SPAN);
        }
        return;
    }
    struct wire_span spans[WIRE_BUNDLE_MEMBERS_MAX] = {0};
    for (uint32_t i = 0; i < bundle->key_count; i++) {
        if (wire_command_use(bundle, i) != WIRE_USE_READ) {
            wire_span_add_key(&spans[bundle->members.of_key.data[i]], bundle->keys[i]);
        }
    }
    for (uint32_t m = 0; m < bundle->members.count; m++) {
        ret[m] = (uint16_t)wire_span_size(spans[m]);
    }
}
