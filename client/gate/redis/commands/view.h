/* SPDX-License-Identifier: Apache-2.0 */
/* view: a copy of the few keys that some commands name, on which they run, and what has become of
 * them. [gate.md, GT7]
 *
 * Pure: time and chance are fields. One thread at a time. It borrows keys, stored bytes and the
 * words of commands until it is cleared. */
#ifndef CLIENT_GATE_REDIS_VIEW_H
#define CLIENT_GATE_REDIS_VIEW_H

#include "client/collections/collection.h"
#include "multicast/base/prng.h"

/* A round changes a key's expiry in one of these ways. */
enum redis_life {
    REDIS_LIFE_KEPT, /* even a native TTL or lease */
    REDIS_LIFE_ENDS, /* at end_ms; 0: never */
    REDIS_LIFE_LASTS /* for end_ms - now_ms, counted by the store's clock */
};

#define REDIS_TTL_UNKNOWN (-1)
#define REDIS_TTL_LEASE   (-2) /* Commands see no expiry time. */

/* Zero is no value. */
struct redis_value {
    enum redis_kind kind;
    kv_slice bytes;                 /* as stored; out of date while there are `items` */
    struct kv_buffer own;           /* holds `bytes` if they were made here */
    struct redis_collection *items; /* NULL: it is not opened. An absent key may have empty ones */
};

struct redis_entry {
    kv_slice key;     /* as stored */
    kv_slice version; /* as it was read; empty: there was no such key */
    struct redis_value value;
    size_t counted; /* own bytes of its value that the pager has counted */
    bool changed;   /* the value */
    enum redis_life life;
    int64_t end_ms; /* Unix time; 0: none */
    int64_t ttl_ms; /* the rest of its native TTL as it was read, 0, or a REDIS_TTL_ value */
};

/* An empty view is zero, except for the pager's cache. */
struct redis_view {
    struct redis_entry *entries;
    uint32_t count, capacity;
    uint32_t found;  /* last: commands mostly ask in order */
    uint32_t *slots; /* once there are many entries, a hash table of their numbers from 1 on */
    uint32_t slot_count, indexed; /* the table has the first `indexed` entries */
    int64_t now_ms;               /* Unix time */
    bool has_groups;              /* false for a BFT service */
    bool is_blind;   /* the keys could not be read, and only seem absent [gate.md, GT28] */
    bool lacks_ttls; /* a command has needed an unknown TTL, so the replies do not count */
    struct kv_prng chance;
    uint64_t nonce;             /* for sealing: see redis_collection_seal */
    size_t plain_message_bytes; /* messages.c: where the sharded messages begin in their value */
    struct redis_pager pager;
};

/* Add a key; `stored` NULL: it is absent. Entries are valid until the next one is added. */
struct redis_entry *redis_view_add(struct redis_view *view, kv_slice key, const kv_slice *stored);

/* NULL: the view does not have the key. */
struct redis_entry *redis_view_find(struct redis_view *view, kv_slice key);

/* Keep only the first entries, which the caller may have rearranged. The others own nothing. */
void redis_view_truncate(struct redis_view *view, uint32_t count);

/* Charge the pager for what the entry's value owns now. */
void redis_view_count(struct redis_view *view, struct redis_entry *entry);

/* Encode the values that have changed. False: the pager says why not. */
bool redis_view_seal(struct redis_view *view);

/* Clearing keeps the pager's pages; closing releases them, and the view can be used again. */
void redis_view_clear(struct redis_view *view);
void redis_view_close(struct redis_view *view);

/* Give the value its own copy of its bytes, padded with zeros to at least this size, and return
 * that copy for writing. */
uint8_t *redis_value_grow(struct redis_value *value, size_t size);

static inline bool redis_entry_exists(const struct redis_entry *entry)
{
    return entry->value.kind != REDIS_NONE;
}

static inline bool redis_entry_is_touched(const struct redis_entry *entry)
{
    return entry->changed || entry->life != REDIS_LIFE_KEPT;
}

/* The entry becomes this string, which it borrows, and keeps its expiry. */
void redis_entry_set(struct redis_entry *entry, kv_slice string);
void redis_entry_remove(struct redis_entry *entry);

/* The entry's items have changed. It is of their kind now, or gone if it has none and is no stream.
 * Do not use them afterwards. */
void redis_entry_changed(struct redis_entry *entry);

/* The entry becomes a collection that was made for its key, without an expiry time. */
void redis_entry_store(struct redis_entry *entry, struct redis_collection *items);

/* [GT73] Return the Unix time in ms at which the entry expires by its date or its TTL, or 0. */
int64_t redis_entry_end(struct redis_view *view, const struct redis_entry *entry);

/* Set the entry's expiry time, and remove the entry if that has passed; clear its expiry time. */
void redis_entry_expire(const struct redis_view *view, struct redis_entry *entry,
                        enum redis_life life, int64_t end_ms);
void redis_entry_persist(struct redis_entry *entry);

#endif
