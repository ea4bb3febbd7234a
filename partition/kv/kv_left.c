/* SPDX-License-Identifier: Apache-2.0 */
/* kv_left: a ring; what falls out of it counts for every range. */
#include "partition/kv/kv_left.h"

#include <string.h>

static void raise_to(kv_timestamp *last, kv_timestamp at)
{
    *last = kv_timestamp_compare(at, *last) > 0 ? at : *last;
}

void kv_left_note(struct kv_left *left, kv_slice key, kv_group_id to, kv_timestamp at)
{
    if (key.size == 0) {
        raise_to(&left->any[to.value], at);
        return;
    }
    struct kv_left_key *slot = &left->keys[left->count++ % KV_LEFT_MAX];
    raise_to(&left->any[slot->to.value], slot->at);
    kv_buffer_clear(&slot->key);
    kv_buffer_append(&slot->key, key.data, key.size);
    slot->to = to;
    slot->at = at;
}

bool kv_left_last(const struct kv_left *left, kv_slice from, kv_slice to,
                  kv_timestamp ret[KV_GROUPS_MAX])
{
    uint64_t any = 0;
    memcpy(ret, left->any, sizeof left->any);
    for (uint32_t i = 0; i < KV_LEFT_MAX && i < left->count; i++) {
        const kv_slice key = kv_buffer_slice(&left->keys[i].key);
        if (kv_slice_compare(key, from) >= 0 && (to.size == 0 || kv_slice_compare(key, to) <= 0)) {
            raise_to(&ret[left->keys[i].to.value], left->keys[i].at);
        }
    }
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        any |= ret[g].clock.value;
    }
    return any != 0;
}

uint32_t kv_left_span(const struct kv_left *left, struct wire_range range)
{
    kv_timestamp last[KV_GROUPS_MAX];
    uint32_t span = KV_GROUPS_MAX - 1;
    (void)kv_left_last(left, range.from, range.to, last);
    while (span > 0 && last[span].clock.value == 0) {
        span--;
    }
    return span;
}

void kv_left_clear(struct kv_left *left)
{
    for (uint32_t i = 0; i < KV_LEFT_MAX; i++) {
        kv_buffer_close(&left->keys[i].key);
    }
    memset(left, 0, sizeof *left);
}
