/* SPDX-License-Identifier: Apache-2.0 */
/* node_kept: which entries of one replica can be read back from the write-ahead log, and where.
 * Pure.
 *
 * This index follows the replica's Raft log, but reaches further back than the checkpoint. It has
 * no record for each entry, only a mark every so many bytes of the file, and the index at which
 * each term begins. The file also holds entries that were replaced later; the term tells them apart
 * (R3).
 *
 * Invariants. KL1 Every entry above `floor` has a mark at or before it, and its record stands at or
 *                 after that mark's place.
 *             KL2 The term of every index from `floor` to `last` is known.
 *             KL3 The floor never falls while entries are being sent: only recovery lowers it. */
#ifndef KV_NODE_KEPT_H
#define KV_NODE_KEPT_H

#include "multicast/log/log.h"

/* Zero-initialise this struct. */
struct node_kept {
    kv_index floor; /* the entries after this index are kept */
    kv_term floor_term;
    kv_index last;
    uint64_t bytes; /* size of all entries that were ever added */
    struct node_kept_mark {
        kv_index index; /* index of the mark's first entry */
        struct log_place place;
        uint64_t bytes_before;
    } *marks; /* marks by ascending index */
    uint32_t mark_count, mark_capacity;
    struct node_kept_term {
        kv_index index; /* index of the term's first entry */
        kv_term term;
    } *terms; /* terms by ascending index */
    uint32_t term_count, term_capacity;
};

struct node_kept_entry {
    kv_index index; /* an index above 0 */
    kv_term term;
    uint64_t bytes;
    /* The entry is at this place or later. The place is never before that of an earlier call. */
    struct log_place place;
};

/* Add an entry in place of those at and above its index. One that does not continue the others
 * starts the sequence again. `spacing` is the distance between marks, in bytes of the file. */
void node_kept_add(struct node_kept *kept, const struct node_kept_entry *entry, uint64_t spacing);

/* Drop all entries, because a snapshot replaces them. */
void node_kept_reset(struct node_kept *kept, kv_index index, kv_term term);

/* Note in recovery that a record or checkpoint states the term of a committed index. If that index
 * is the one before the first entry, that entry can be sent too. */
void node_kept_anchor(struct node_kept *kept, kv_index index, kv_term term);

/* Give up the entries up to `floor`, which is at most `last`. A lower one changes nothing. */
void node_kept_raise(struct node_kept *kept, kv_index floor);

/* Return the lowest floor whose entries all stand in `segment` or later. */
kv_index node_kept_floor_from(const struct node_kept *kept, uint64_t segment);

/* Return the term of an index, where floor <= index <= last. */
kv_term node_kept_term(const struct node_kept *kept, kv_index index);

/* Return the mark at or before an index, where floor < index <= last. It is valid until the next
 * change. */
const struct node_kept_mark *node_kept_mark(const struct node_kept *kept, kv_index index);

/* Estimate the bytes of all entries that were added up to any index. Only differences are
 * meaningful. The result never falls as the index rises. */
uint64_t node_kept_bytes_to(const struct node_kept *kept, kv_index index);

void node_kept_close(struct node_kept *kept);

#endif
