/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lists: the keys of buckets that are to leave, at a leader. No part of the state.
 * [docs/internals/protocol/elastic.md, B7]
 *
 * A store is in the order of keys, not of buckets. So the lists are made by one walk through rows
 * and stubs, some at a time, and whatever is put meanwhile and afterwards is added. A list may have
 * keys that are gone; once the walk is over it lacks none, unless it overflows. */
#ifndef PARTITION_KV_KV_LISTS_H
#define PARTITION_KV_KV_LISTS_H

#include "multicast/base/hash_table.h"
#include "multicast/base/limits.h"
#include "partition/store/store.h"

/* Of all lists. Buckets that do not fit wait for another walk. */
#define KV_LISTS_BYTES_MAX ((size_t)64 * 1024 * 1024)

struct kv_listed {
    UT_hash_handle hh;
    kv_timestamp copied; /* the version that has gone ahead [F4] */
    uint8_t key[];
};

struct kv_list {
    bool kept;
    size_t name_bytes;        /* that its keys take in a decision, at least */
    struct kv_listed *keys;   /* uthash */
    struct kv_listed *behind; /* the last one that was looked at for a COPY; NULL: none */
};

struct kv_lists {
    const struct wire_homes *homes; /* the machine's */

    struct kv_list of[KV_BUCKETS];
    size_t bytes;
    enum { KV_LISTS_ROWS, KV_LISTS_STUBS, KV_LISTS_WHOLE } stage;
    struct kv_buffer next; /* key at which the walk goes on */
};

static inline kv_slice kv_listed_key(const struct kv_listed *listed)
{
    return kv_slice_of(listed->key, listed->hh.keylen);
}

/* The bucket has too many keys to move, and the list takes no more: else one large tag would push
 * the lists of other buckets out of memory for ever. */
static inline bool kv_list_overflows(const struct kv_list *list)
{
    return list->name_bytes > KV_SIGNAL_BYTES_MAX;
}

/* A key has a row or a stub. */
void kv_lists_add(struct kv_lists *lists, kv_slice key);

/* Go on for a fraction of a millisecond. */
void kv_lists_walk(struct kv_lists *lists, struct store *rows, struct store *stubs);

void kv_lists_drop(struct kv_lists *lists, uint32_t bucket);

/* NULL inside is fine. */
void kv_lists_destroy(struct kv_lists **lists);

#endif
