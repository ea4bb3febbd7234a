/* SPDX-License-Identifier: Apache-2.0 */
/* kv_parts: where a sorted run of a bucket's keys is cut, to make a part or to shorten a list.
 * [docs/internals/protocol/splits.md, SP7, SP8]
 *
 * Nothing is changed. The keys are borrowed, ascending and distinct.
 *
 * SP9 A tag's calls cannot run while an edge divides it (SP10). So an edge lies inside a tag only
 *     if the tag's names take more than KV_TAG_BYTES, counted as in SP8, or its values more than
 *     KV_WHOLE_VALUE_BYTES. A smaller tag moves in one part. The leader finishes a divided tag
 *     before any other bucket (kv_drive.c).
 *
 * Tests. tests/unit/engine/test_splits.c */
#ifndef PARTITION_KV_KV_PARTS_H
#define PARTITION_KV_KV_PARTS_H

#include "multicast/wire/directory.h"
#include "partition/store/store.h"

/* The most that a decision has for a key besides its name and value. The *weight* of a key is the
 * size of its name plus this. */
#define KV_PART_KEY_BYTES 48

/* [SP8] The weight of a part is 4,096 keys at most, which pause their bucket for milliseconds. */
#define KV_PART_BYTES ((size_t)192 * 1024)

/* [SP9] A decision has this much room besides its edge and 1.25 MiB of values. */
#define KV_TAG_BYTES ((size_t)1728 * 1024)

/* [SP6, SP9] A bucket or tag with more bytes of values moves in parts, where that is allowed. One
 * HANDOVER copies all its values in one step, and keeps them in memory until a checkpoint. */
#define KV_WHOLE_VALUE_BYTES ((size_t)8 * 1024 * 1024)

struct kv_machine;

struct kv_run {
    const kv_slice *keys;
    size_t count;
    bool tags; /* tags are enabled */
};

/* In bytes. */
struct kv_cut_limits {
    size_t weight;              /* the most weight of the keys before the cut */
    size_t tag_weight;          /* up to which a tag that begins the run is taken whole */
    struct kv_machine *machine; /* NULL: values do not count */
    size_t value_bytes;         /* no key is added once the values exceed this */
};

struct kv_cut {
    size_t count; /* keys before the cut; at least 1, unless the run is empty */
    kv_slice key; /* above those, and at most the next; borrows from it. Empty: there is no next. */
};

struct kv_cut kv_run_cut(struct kv_run run, struct kv_cut_limits limits);

#endif
