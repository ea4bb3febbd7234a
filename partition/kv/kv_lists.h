/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lists: the keys of buckets that are to leave, at a leader. No part of the state.
 * [docs/internals/protocol/elastic.md, B7]
 *
 * 1. A store is in the order of keys, not of buckets. So the lists are made by one walk through
 *    rows and stubs, some at a time, and whatever is put meanwhile and afterwards is added.
 * 2. A list is *packed* until its bucket has its turn: two bytes and the name for each key. Then it
 *    is *opened* into a hash table, which also knows the versions that were copied.
 * 3. Lists that do not fit in memory are dropped, and their buckets wait for another walk.
 * 4. The list of a bucket that moves in parts has only the keys from its edge up to an end. Only
 *    the next part of it is opened. [splits.md]
 *
 * Invariants. BL1 Once the walk is over, a list that is kept and does not overflow lacks no key
 *                 between its edge and its end. It may have keys that are gone.
 *             BL2 No list is dropped for memory unless `count_min` remain.
 *             BL3 The packed lists take at most `lists_bytes`, or are at most `count_min`.
 *             kv_lists_check asserts BL3.
 * Threads.    One at a time. Keys are copied in.
 *
 * SP7 The list [elastic.md, B7] of a bucket that moves in parts holds all keys from the edge up to
 *     an *end*. When it exceeds KV_SIGNAL_BYTES_MAX by an eighth (EXCESS_SHARE), its highest keys
 *     are dropped and the end is lowered. A walk reads only where some list still takes keys. Later
 *     walks serve the split buckets first, so they advance together (kv_drive.c).
 * SP8 A part takes the lowest keys of the list: KV_PART_BYTES of names, counting KV_PART_KEY_BYTES
 *     more for each, or PART_VALUE_BYTES of values. So it has at most KV_PART_BYTES /
 *     KV_PART_KEY_BYTES keys, and those that are created while it is copied.
 *
 * Tests. tests/unit/kv/test_lists.c; for BL1 also the simulator's check of places, and the mutants
 * elastic_unlisted, split_unlisted and split_end_forgotten */
#ifndef PARTITION_KV_KV_LISTS_H
#define PARTITION_KV_KV_LISTS_H

#include "multicast/base/hash_table.h"
#include "multicast/base/limits.h"
#include "partition/kv/kv_parts.h"
#include "partition/placement/placement_splits.h"

/* The memory for all packed lists, unless BL2 needs more. Open lists get half as much again. */
#define KV_LISTS_BYTES_MAX ((size_t)64 * 1024 * 1024)

/* Walks that list all departing buckets, at most. A retiring partition shrinks with each walk, so
 * it visits 16.5 rows for each key. A walk then lists up to 128 buckets of 3 MiB. */
#define KV_LISTS_WALKS_MAX 32

/* In bytes. Tests make them small. */
struct kv_list_limits {
    size_t whole_bytes; /* the size of one decision */
    size_t lists_bytes; /* KV_LISTS_BYTES_MAX */
    /* Weights (kv_parts.h) in a bucket that moves in parts, in ascending order. */
    size_t part_bytes; /* the weight of a part */
    size_t tag_bytes;  /* the weight of a part that is one tag */
    size_t list_bytes; /* the weight of the bucket's list after shortening */
};

struct kv_list_limits kv_list_limits_default(void);

struct kv_listed {
    UT_hash_handle hh;
    kv_timestamp copied; /* the version that has gone ahead [F4] */
    uint8_t key[];
};

struct kv_list {
    bool kept;
    bool open;
    bool overflows;            /* too many keys for a decision; `packed` has one of them */
    struct kv_buffer packed;   /* for each key: u16 size, bytes. Keys may be repeated. */
    size_t packed_count;       /* keys in `packed` */
    bool parted;               /* the bucket is split, or is to be */
    struct kv_buffer end;      /* the list's exclusive upper bound; empty: none */
    struct kv_buffer part_end; /* the bound of `keys`, while the list is open */
    size_t walked_bytes;       /* the least that the walk's keys take in a decision */
    size_t walked_value_bytes; /* the size of those keys' values */
    size_t copied_value_bytes; /* the open keys' values, as each was first copied */
    size_t put_bytes;          /* bytes of `packed` that may be repetitions */
    size_t open_bytes;         /* bytes that `keys` would take if they were packed */
    struct kv_listed *keys;    /* uthash */
    struct kv_listed *behind;  /* the last one that was looked at for a COPY; NULL: none */
};

struct kv_lists {
    const struct wire_homes *homes;        /* the machine's */
    const struct placement_splits *splits; /* the machine's */
    struct kv_list_limits limits;
    bool may_split;            /* a list that would overflow is parted instead */
    uint32_t taker;            /* a bucket whose list took keys when the walk last looked */
    uint32_t count, count_min; /* numbers of lists that are kept */
    uint32_t last;    /* lists are dropped for memory from the bucket before this one, downwards */
    uint32_t current; /* the bucket that was opened last */
    size_t packed_bytes, open_bytes; /* memory in use */
    enum { KV_LISTS_ROWS, KV_LISTS_STUBS, KV_LISTS_WHOLE } stage;
    struct kv_buffer next; /* key at which the walk goes on */
    struct kv_list of[KV_BUCKETS];
};

static inline kv_slice kv_listed_key(const struct kv_listed *listed)
{
    return kv_slice_of(listed->key, listed->hh.keylen);
}

/* Without any list. `homes` and `splits` must outlive the result. */
struct kv_lists *kv_lists_new(const struct wire_homes *homes, const struct placement_splits *splits,
                              struct kv_list_limits limits);

/* NULL inside is fine. */
void kv_lists_destroy(struct kv_lists **lists);

/* Before the walk: the bucket gets a list. */
void kv_lists_keep(struct kv_lists *lists, uint32_t bucket);
void kv_lists_drop(struct kv_lists *lists, uint32_t bucket);

/* A key has a row or a stub. This may drop or pack any list. */
void kv_lists_add(struct kv_lists *lists, kv_slice key);

/* Go on for a fraction of a millisecond. Returns the rows and stubs that were visited. */
uint32_t kv_lists_walk(struct kv_lists *lists, struct store *rows, struct store *stubs);

/* After the walk: put the keys of a list that is kept and does not overflow into `keys`; of a
 * parted one, those of its next part. This may pack the list that was opened before, which then
 * forgets what was copied. */
struct kv_list *kv_lists_open(struct kv_lists *lists, uint32_t bucket, struct kv_machine *machine);

/* Call it before reading each open key, with the `number` of keys that the loop has passed. It
 * waits for the pages of many keys at a time. */
void kv_listed_await(struct kv_machine *machine, const struct kv_listed *listed, size_t number);

/* The open keys of a list are too many: it is parted, and packed for a new choice of its part. */
void kv_lists_part(struct kv_lists *lists, uint32_t bucket);

/* The keys below `edge` have left. Returns whether the list has more; if not, it is dropped. */
bool kv_lists_advance(struct kv_lists *lists, uint32_t bucket, kv_slice edge);

/* A key of a list that overflows; valid until the lists change. */
kv_slice kv_list_example(const struct kv_list *list);

/* Assert the counts and sums; slow, for tests. */
void kv_lists_check(const struct kv_lists *lists);

#endif
