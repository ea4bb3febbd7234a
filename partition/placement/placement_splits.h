/* SPDX-License-Identifier: Apache-2.0 */
/* placement_splits: the buckets that are migrating in parts, as far as one group takes part.
 * Replicated state of partitions and of the oracle. [docs/internals/protocol/splits.md, SP1, SP2]
 *
 * Pure; one thread at a time. Keys are copied in. A split is valid until its bucket changes. */
#ifndef PARTITION_PLACEMENT_PLACEMENT_SPLITS_H
#define PARTITION_PLACEMENT_PLACEMENT_SPLITS_H

#include "multicast/base/little_endian.h"
#include "partition/command/footprint.h"

struct wire_reader;

/* Added to the form of a saved state that has splits. */
#define PLACEMENT_SPLITS_FORM 0x40

struct placement_split {
    struct wire_passage passage;
    kv_slice edge; /* keys below it have their home at `passage.to`; never empty */
};

/* Zero-initialise. */
struct placement_splits {
    uint32_t count;
    uint64_t digest;                        /* 0 without splits */
    struct placement_split *of[KV_BUCKETS]; /* NULL: the bucket is whole */
};

/* The split of a key's bucket, or NULL. Without splits it does not hash the key. */
static inline const struct placement_split *
placement_split_of(const struct placement_splits *splits, const struct wire_homes *homes,
                   kv_slice key)
{
    return splits->count == 0 ? NULL : splits->of[wire_bucket_in(homes, key)];
}

static inline kv_group_id placement_home_of(const struct placement_splits *splits,
                                            const struct wire_homes *homes, kv_slice key)
{
    const uint32_t bucket = wire_bucket_in(homes, key);
    const struct placement_split *split = splits->count == 0 ? NULL : splits->of[bucket];
    if (split == NULL) {
        return (kv_group_id){homes->of[bucket]};
    }
    return kv_slice_compare(key, split->edge) < 0 ? split->passage.to : split->passage.from;
}

/* [SP9] The tag that has keys on both sides of an edge, if tags count; else empty. */
kv_slice placement_divided_tag(const struct wire_homes *homes, kv_slice edge);

/* The passage's bucket has this edge now; empty: it is whole. `edge` may be the present one. */
void placement_splits_set(struct placement_splits *splits, struct wire_passage passage,
                          kv_slice edge);
void placement_splits_clear(struct placement_splits *splits);

/* wire_command_name_homes, with the homes of split buckets. */
void placement_name_homes(struct wire_command *command, const struct placement_splits *splits,
                          const struct wire_homes *homes, uint32_t partitions);

/* [SP3] The beginning of a decision or a report: nil and the new edge. An empty edge has no bytes.
 * The result borrows from the reader, which fails if the edge is no key. */
void placement_pack_edge(struct kv_buffer *ret, kv_slice edge);
kv_slice placement_read_edge(struct wire_reader *reader);

/* Without splits nothing is saved. False: the bytes are damaged, and some splits may be set. */
void placement_splits_save(const struct placement_splits *splits, struct kv_buffer *ret);
bool placement_splits_load(struct placement_splits *splits, struct kv_le_reader *reader);

#endif
