/* SPDX-License-Identifier: Apache-2.0 */
/* weigh: the sums that a WEIGH reads, which are the bytes of a partition's rows by bucket.
 * [docs/internals/protocol/balance.md] Pure; inputs are borrowed.
 *
 * A WEIGH's answer has one row. The key is where the next page begins, and the value has the page's
 * encoded sums.
 *
 * BA1 A WEIGH sums one page of a partition's rows by bucket. A page ends where that of a count
 *     does. Keys that are not at their home go into one further sum for the partition, because they
 *     stay when a bucket moves. Each sum also has the bytes of the keys' names, and the largest
 *     tag. The client reads all partitions at once, one page each (kv_weigh.h).
 *
 * Tests. tests/unit/balance/test_weigh.c */
#ifndef PARTITION_COMMAND_WEIGH_H
#define PARTITION_COMMAND_WEIGH_H

#include "partition/command/call.h"

/* A row takes about this much of a checkpoint, beside its key and its value. */
#define WIRE_ROW_OVERHEAD_BYTES 35

/* A key takes about this much of a HANDOVER, beside its name. */
#define WIRE_NAME_OVERHEAD_BYTES 17

/* Each bucket has a slot. After those, each group has one for the keys that stay in it when buckets
 * move, such as placed keys. */
#define WIRE_WEIGHT_SLOTS (KV_BUCKETS + KV_GROUPS_MAX)

/* Zero-initialise this. It is too large for a stack. */
struct wire_weights {
    struct wire_weight {
        uint64_t bytes;      /* keys, values and WIRE_ROW_OVERHEAD_BYTES */
        uint64_t name_bytes; /* keys and WIRE_NAME_OVERHEAD_BYTES */
        /* If one tag has most of the slot's tagged bytes, it is this one. It has at least
         * `tag_lead` of them. A size of 0 means that no key has a tag, or that tags are off. */
        uint64_t tag_lead;
        uint8_t tag_size;
        uint8_t tag[WIRE_TAG_BYTES_MAX];
    } of[WIRE_WEIGHT_SLOTS];
};

/* Return the slot of a key that `group` has, or is asked for. */
uint32_t wire_weight_slot(const struct wire_homes *homes, kv_group_id group, kv_slice key);

/* Return the group that has the keys of a slot. */
static inline uint32_t wire_weight_group(const struct wire_homes *homes, uint32_t slot)
{
    return slot < KV_BUCKETS ? homes->of[slot] : slot - KV_BUCKETS;
}

void wire_weights_add_row(struct wire_weights *weights, const struct wire_homes *homes,
                          kv_group_id group, kv_slice key, size_t value_bytes);

/* Append the slots that have any bytes. The result fits a value. */
void wire_weights_encode(const struct wire_weights *weights, struct kv_buffer *ret);

/* Add an encoded page. False: it is malformed, and a part of it may have been added. */
KV_MUST_CHECK bool wire_weights_add_page(struct wire_weights *weights, kv_slice page);

#endif
