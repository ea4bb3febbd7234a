/* SPDX-License-Identifier: Apache-2.0 */
/* collection: a hash, list, set, sorted set or stream, and its two stored forms. [gate.md]
 *
 * Both forms begin with FF FF FF 'k' 'v' 01.
 *
 *   flat   KIND 00, then MessagePack: an array for a list; otherwise a map from ascending names to
 *          a value, the 8 bytes of a score, or nil. A stream's counters follow.
 *   head   'P' KIND generation epoch garbage_epoch, a stream's counters, and the roots of three
 *          trees.
 *
 * The trees are: the items by name; for a sorted set also by score; for a list or stream its front,
 * body and back. The front and back stay in the head, so most pushes and pops write no page.
 *
 * A stream with consumer groups has a fourth tree for them. Its root ends the head, or its items
 * end the flat form. Release 0.6 takes such a stream for corrupt, and so does not change it.
 *
 * The epoch counts the commits of a generation. `garbage_epoch` is the last epoch that left garbage
 * pages for the sweeper.
 *
 * Pure; one thread at a time. A collection lives in a pager, and any function may leave
 * (pager.h).
 *
 * GT1 A Redis string is the store's value, byte for byte. A small collection is one value that
 *     begins with the header above. The two must never be confused, so a string that starts with
 *     such a header is refused.
 * GT2 A command on a value of the wrong type gives WRONGTYPE, and one on a corrupt collection
 *     gives ERR. An empty collection is deleted, unless it is a stream (stored.c).
 * GT30 With paging, a write that leaves a collection above FLAT_BYTES_MAX converts it into
 *      pages. Its key then holds a *head*: a random *generation*, an *epoch* that counts its
 *      commits, and the roots of its trees. Deleting, overwriting or expiring the head abandons the
 *      generation, whose pages the sweeper then deletes (GT36).
 *
 * Tests. tests/gate/test_redis.py, tests/gate/test_same_as_redis.py, tests/gate/test_pages.py */
#ifndef CLIENT_GATE_REDIS_COLLECTION_H
#define CLIENT_GATE_REDIS_COLLECTION_H

#include "client/collections/tree.h"

/* The values are stored, and are the classes of keyspace notifications. */
enum redis_kind {
    REDIS_NONE,
    REDIS_STRING,
    REDIS_HASH = 'h',
    REDIS_LIST = 'l',
    REDIS_SET = 's',
    REDIS_STREAM = 't',
    REDIS_SORTED = 'z'
};

enum { REDIS_NAMES, REDIS_SCORES };
enum { REDIS_FRONT, REDIS_BODY, REDIS_BACK, REDIS_GROUPS, REDIS_TREES };

struct redis_stream_id {
    uint64_t ms, sequence;
};

struct redis_collection {
    enum redis_kind kind;
    struct redis_home home;
    struct redis_tree trees[REDIS_TREES];
    bool paged;                /* the key stores a head that refers to pages */
    bool born;                 /* this generation has no head in the store yet */
    bool drained[REDIS_TREES]; /* the body has lost items at this end */
    uint64_t garbage_epoch;
    uint8_t *head; /* once it is sealed, if it is paged */
    /* Only a stream has these. */
    struct redis_stream_id last, deleted;
    uint64_t added;
};

/* Return the Redis type of a stored value. */
enum redis_kind redis_kind_of(kv_slice bytes);
const char *redis_kind_name(enum redis_kind kind);
bool redis_is_head(kv_slice bytes);

/* Make the bytes of a head refer to the pages of another generation. */
void redis_head_set_generation(uint8_t *head, uint64_t generation);

/* Return true if the bytes have a prefix that no string may have. */
bool redis_is_reserved(kv_slice bytes);

/* `key` is the stored key. Opening returns NULL if the bytes are corrupt. */
struct redis_collection *redis_collection_new(struct redis_pager *pager, kv_slice key,
                                              enum redis_kind kind);
struct redis_collection *redis_collection_open(struct redis_pager *pager, kv_slice key,
                                               kv_slice bytes);
struct redis_collection *redis_collection_copy(struct redis_collection *from, kv_slice key);

/* The bytes to store under its key; `home` has the pages to write and to drop. The nonce is random,
 * not 0, and used for one commit. */
kv_slice redis_collection_seal(struct redis_collection *collection, uint64_t nonce);

/* Return whether it cannot have pages, and a few more small items may exceed a value's size. */
bool redis_collection_is_nearly_full(const struct redis_collection *collection);

/* After sealing: the commit will not delete the dropped pages. */
void redis_collection_note_garbage(struct redis_collection *collection);

size_t redis_count(const struct redis_collection *collection);
size_t redis_weight(const struct redis_collection *collection);

/* Ranks are by position, by ID, by score, or for hashes and sets in an order of their names. */
struct redis_item redis_item_at(struct redis_collection *collection, size_t at);
void redis_items_remove(struct redis_collection *collection, size_t at, size_t count);

/* Insert an item into a list, or at the end of a stream. */
void redis_item_insert(struct redis_collection *collection, size_t at, struct redis_item item);

/* Count the stream's IDs that are below `id`. */
size_t redis_stream_rank(struct redis_collection *stream, kv_slice id);

/* These three are for hashes, sets and sorted sets. `ret` may be NULL. Removing returns whether the
 * item was there. */
bool redis_item_find(struct redis_collection *collection, kv_slice name, struct redis_item *ret);
void redis_item_put(struct redis_collection *collection, struct redis_item item);
bool redis_item_remove(struct redis_collection *collection, kv_slice name);

/* ---- Between collection.c and stored.c ---- */

static inline bool redis_is_sequence(const struct redis_collection *collection)
{
    return collection->kind == REDIS_LIST || collection->kind == REDIS_STREAM;
}

/* Return true if the collection's key is short enough to fit into the names of pages. */
bool redis_collection_can_page(const struct redis_collection *collection);

/* Make a collection paged; move items between the body and the ends, so that these are small
 * leaves. */
void redis_collection_page(struct redis_collection *collection);
void redis_collection_balance(struct redis_collection *collection);

#endif
