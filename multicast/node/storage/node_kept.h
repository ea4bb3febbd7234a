/* SPDX-License-Identifier: Apache-2.0 */
/* node_kept: which entries of one replica can be read back from the write-ahead log, and where.
 * Pure.
 *
 * It follows the replica's Raft log, but reaches further back than its checkpoint. It has no record
 * for each entry, only a mark every so many bytes of the file, and the index at which each term
 * begins. The file also holds entries that were replaced later; the term tells them apart (R3).
 *
 * Invariants. KL1 Every entry above `floor` has a mark at or before it, and its record stands at or
 *                 after that mark's place.
 *             KL2 The term of every index from `floor` to `last` is known.
 *             KL3 The floor never falls while entries are being sent: only recovery lowers it. */
#ifndef KV_NODE_KEPT_H
#define KV_NODE_KEPT_H

#include "multicast/log/log.h"

/* Zero-initialise. */
struct node_kept {
    kv_index floor; /* the entries after it are kept */
    kv_term floor_term;
    kv_index last;
    uint64_t bytes; /* of all entries that were ever added */
    struct node_kept_mark {
        kv_index index; /* of its first entry */
        struct log_place place;
        uint64_t bytes_before;
    } * marks; /* ascending */
    uint32_t mark_count, mark_capacity;
    struct node_kept_term {
        kv_index index; /* of its first entry */
        kv_term term;
    } * terms; /* ascending */
    uint32_t term_count, term_capacity;
};

struct node_kept_entry {
    kv_index index; /* above 0 */
    kv_term term;
    uint64_t bytes;
    struct log_place place; /* it stands there or later; never before that of an earlier call */
};

/* Add an entry in place of those at and above its index. One that does not continue the others
 * starts the sequence again. `spacing` is the distance between marks, in bytes of the file. */
void node_kept_add(struct node_kept *kept, const struct node_kept_entry *entry, uint64_t spacing);

/* A snapshot replaces all entries. */
void node_kept_reset(struct node_kept *kept, kv_index index, kv_term term);

/* In recovery: a record or checkpoint states the term of a committed index. If it is the one before
 * the first entry, that entry can be sent too. */
void node_kept_anchor(struct node_kept *kept, kv_index index, kv_term term);

/* Give up the entries up to `floor`, which is at most `last`. A lower one changes nothing. */
void node_kept_raise(struct node_kept *kept, kv_index floor);

/* The lowest floor whose entries all stand in `segment` or later. */
kv_index node_kept_floor_from(const struct node_kept *kept, uint64_t segment);

/* floor <= index <= last. */
kv_term node_kept_term(const struct node_kept *kept, kv_index index);

/* floor < index <= last. Valid until the next change. */
const struct node_kept_mark *node_kept_mark(const struct node_kept *kept, kv_index index);

/* An estimate of the bytes of all entries that were added up to any index. Only differences mean
 * something. It never falls as the index rises. */
uint64_t node_kept_bytes_to(const struct node_kept *kept, kv_index index);

void node_kept_close(struct node_kept *kept);

#endif
