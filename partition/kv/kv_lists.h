/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lists: the keys of buckets that are to leave, at a leader. No part of the state.
 * [docs/internals/protocol/elastic.md, B7]
 *
 * 1. A store is in the order of keys, not of buckets. So the lists are made by one walk through
 *    rows and stubs, some at a time, and whatever is put meanwhile and afterwards is added.
 * 2. A list is *packed* until its bucket has its turn: two bytes and the name for each key. Then it
 *    is *opened* into a hash table, which also knows the versions that were copied.
 * 3. Lists that do not fit in memory are dropped, and their buckets wait for another walk.
 *
 * Invariants. BL1 Once the walk is over, a list that is kept and does not overflow lacks no key. It
 *                 may have keys that are gone.
 *             BL2 No list is dropped for memory unless `count_min` remain.
 *             BL3 The packed lists take at most `lists_bytes`, or are at most `count_min`.
 *             kv_lists_check asserts BL3.
 * Threads.    One at a time. Keys are copied in. */
#ifndef PARTITION_KV_KV_LISTS_H
#define PARTITION_KV_KV_LISTS_H

#include "multicast/base/hash_table.h"
#include "multicast/base/limits.h"
#include "partition/store/store.h"

/* Of all packed lists, unless BL2 needs more. Open lists get half as much again. */
#define KV_LISTS_BYTES_MAX ((size_t)64 * 1024 * 1024)

/* Walks that list all departing buckets, at most. A retiring partition shrinks with each walk, so
 * it visits 16.5 rows for each key. A walk then lists up to 128 buckets of 3 MiB. */
#define KV_LISTS_WALKS_MAX 32

/* In bytes. Tests make them small. */
struct kv_list_limits {
    size_t whole_bytes; /* of one decision */
    size_t lists_bytes; /* KV_LISTS_BYTES_MAX */
};

struct kv_listed {
    UT_hash_handle hh;
    kv_timestamp copied; /* the version that has gone ahead [F4] */
    uint8_t key[];
};

struct kv_list {
    bool kept;
    bool open;
    bool overflows;           /* it has too many keys for a decision; `packed` has one of them */
    struct kv_buffer packed;  /* for each key: u16 size, bytes. Keys may be repeated. */
    size_t walked_bytes;      /* that the keys from the walk take in a decision, at least */
    size_t put_bytes;         /* of `packed` that may be repetitions */
    size_t open_bytes;        /* that `keys` would take if they were packed */
    struct kv_listed *keys;   /* uthash */
    struct kv_listed *behind; /* the last one that was looked at for a COPY; NULL: none */
};

struct kv_lists {
    const struct wire_homes *homes; /* the machine's */
    struct kv_list_limits limits;
    uint32_t count, count_min; /* of lists that are kept */
    uint32_t last;    /* lists are dropped for memory from the bucket before this one, downwards */
    uint32_t current; /* the bucket that was opened last */
    size_t packed_bytes, open_bytes; /* of memory */
    enum { KV_LISTS_ROWS, KV_LISTS_STUBS, KV_LISTS_WHOLE } stage;
    struct kv_buffer next; /* key at which the walk goes on */
    struct kv_list of[KV_BUCKETS];
};

static inline kv_slice kv_listed_key(const struct kv_listed *listed)
{
    return kv_slice_of(listed->key, listed->hh.keylen);
}

/* Without any list. `homes` must outlive the result. */
struct kv_lists *kv_lists_new(const struct wire_homes *homes, struct kv_list_limits limits);

/* NULL inside is fine. */
void kv_lists_destroy(struct kv_lists **lists);

/* Before the walk: the bucket gets a list. */
void kv_lists_keep(struct kv_lists *lists, uint32_t bucket);
void kv_lists_drop(struct kv_lists *lists, uint32_t bucket);

/* A key has a row or a stub. This may drop or pack any list. */
void kv_lists_add(struct kv_lists *lists, kv_slice key);

/* Go on for a fraction of a millisecond. Returns the rows and stubs that were visited. */
uint32_t kv_lists_walk(struct kv_lists *lists, struct store *rows, struct store *stubs);

/* After the walk: put the keys of a list that is kept and does not overflow into `keys`. This may
 * pack the list that was opened before, which then forgets what was copied. */
struct kv_list *kv_lists_open(struct kv_lists *lists, uint32_t bucket);

/* A key of a list that overflows; valid until the lists change. */
kv_slice kv_list_example(const struct kv_list *list);

/* Assert the counts and sums; slow, for tests. */
void kv_lists_check(const struct kv_lists *lists);

#endif
