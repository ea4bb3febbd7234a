/* SPDX-License-Identifier: Apache-2.0 */
/* kv_left: when rows have left for other partitions, so that a scan can tell whether it has missed
 * one. [elastic.md, B10]
 *
 * It may say a later time than the true one, never an earlier one; members need not say the
 * same. */
#ifndef PARTITION_KV_KV_LEFT_H
#define PARTITION_KV_KV_LEFT_H

#include "partition/command/command.h"
#include "partition/command/range.h"

/* Keys that are remembered one by one: more than leave between the parts of a page. */
#define KV_LEFT_MAX 256

/* Zero-initialise. */
struct kv_left {
    kv_timestamp any[KV_GROUPS_MAX]; /* counts for every range */
    uint64_t count;
    struct kv_left_key {
        struct kv_buffer key;
        kv_group_id to;
        kv_timestamp at;
    } keys[KV_LEFT_MAX];
};

/* An empty key: a bucket. */
void kv_left_note(struct kv_left *left, kv_slice key, kv_group_id to, kv_timestamp at);

/* For each partition, when the last key of from..to (inclusive; empty: no end) left for it. Returns
 * whether any did. */
bool kv_left_last(const struct kv_left *left, kv_slice from, kv_slice to,
                  kv_timestamp ret[KV_GROUPS_MAX]);

/* The highest partition that a key of the range may have left for; 0: none. */
uint32_t kv_left_span(const struct kv_left *left, struct wire_range range);

void kv_left_clear(struct kv_left *left);

#endif
