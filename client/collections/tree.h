/* SPDX-License-Identifier: Apache-2.0 */
/* tree: a counted B+tree whose root is in a collection's head and whose other nodes are pages.
 * [gate.md, GT33]
 *
 * Invariants. PT1 A page is never changed. A changed node is written under a new id, and its old
 *                 page is dropped.
 *             PT2 Nodes are loaded when they are needed. Any function may leave (pager.h), but only
 *                 before it has changed the tree.
 *             PT3 Nodes are split when they exceed a page, and removed when they are empty. They
 *                 are not merged.
 *
 * Pure; one thread at a time. Items borrow their bytes until the pager is cleared.
 *
 * GT31 A page has up to REDIS_PAGE_BYTES. Hashes and sets are ordered by the hashes of their names,
 *      which are also their scan cursors. A sorted set has a second tree, by score. Lists and
 *      streams keep their first and last items in the head.
 * GT45 A commit is cheaper if it stays in one partition. So the random generation is drawn again
 *      until the record falls into the partition of the key. So is the random number of each new
 *      page, while the items take at most REDIS_TOGETHER_BYTES_MAX, counting 4 to 14 bytes of
 *      overhead for each. An import gives the pages of such a collection new ids for the same
 *      reason. Readers do not depend on any of this.
 *
 * Tests. tests/gate/test_pages.py, tests/fuzz/fuzz_pages.c, the simulator in
 * tests/sim/gate/run.h */
#ifndef CLIENT_GATE_REDIS_TREE_H
#define CLIENT_GATE_REDIS_TREE_H

#include "client/collections/pager.h"
#include "multicast/wire/reader.h"

/* A write to a million items logs some pages of each level. With 8 KiB it took a quarter longer. */
#define REDIS_PAGE_BYTES 4096

/* A collection of up to this weight writes its pages into its key's partition. That is 1 MiB, and
 * as much for the overhead of short items. Larger ones spread, to keep the partitions even. */
#define REDIS_TOGETHER_BYTES_MAX ((size_t)2 * 1024 * 1024)

struct redis_item {
    kv_slice name;  /* field, member, element or stream ID */
    kv_slice value; /* used by hashes and streams */
    double score;   /* used by sorted sets */
};

/* A key of the store that a commit writes or deletes. */
struct redis_row {
    struct redis_row *next;
    kv_slice name, bytes;
};

struct redis_rows {
    struct redis_row *first;
    size_t count, bytes;
};

/* The trees of one collection share this state. */
struct redis_home {
    struct redis_pager *pager;
    kv_slice key; /* as stored */
    uint64_t generation, epoch, nonce;
    struct redis_rows written, dropped;
    bool together;    /* new pages go into the partition of `key` */
    bool has_garbage; /* pages have become garbage that `dropped` does not name */
};

enum redis_order { REDIS_BY_POSITION, REDIS_BY_NAME, REDIS_BY_HASH, REDIS_BY_SCORE };

struct redis_tree {
    struct redis_home *home;
    enum redis_order order;
    bool scored;
    struct redis_node *root; /* NULL: it is empty */
    struct redis_node *leaf; /* that was read last, and the rank of its first item */
    size_t leaf_at;
    size_t used_leaves,
        used_items; /* the pages of leaves that commands have needed, and their items */
};

size_t redis_tree_count(const struct redis_tree *tree);

/* About the bytes that its items take when they are stored. */
size_t redis_tree_weight(const struct redis_tree *tree);
size_t redis_tree_weigh(const struct redis_tree *tree, struct redis_item item);

/* Return true if the root is the tree's only node. */
bool redis_tree_is_leaf(const struct redis_tree *tree);

struct redis_item redis_tree_at(struct redis_tree *tree, size_t at);

/* The hash by which REDIS_BY_HASH orders a name: a positive integer that JavaScript can hold. */
double redis_tree_hash(kv_slice name);

/* Count the items that come before this score and name. The score is a hash in REDIS_BY_HASH, and 0
 * in REDIS_BY_NAME. */
size_t redis_tree_rank(struct redis_tree *tree, double score, kv_slice name);

/* The item that has the place of *item in the order. False: there is none. */
bool redis_tree_find(struct redis_tree *tree, struct redis_item *item, size_t *ret_at);

/* Insert an item at `at` in REDIS_BY_POSITION. In the other orders it goes to its place, or
 * replaces the item that is there. */
void redis_tree_put(struct redis_tree *tree, size_t at, struct redis_item item);
void redis_tree_remove(struct redis_tree *tree, size_t at, size_t count);

/* Fill an empty tree with items that are in its order. */
void redis_tree_fill(struct redis_tree *tree, const struct redis_item *items, size_t count);

/* Add the pages of all changed nodes to home->written, and append the root. False: a page is larger
 * than a value may be. */
bool redis_tree_write(struct redis_tree *tree, struct kv_buffer *head);
void redis_tree_read(struct redis_tree *tree, struct wire_reader *head);

/* Count all nodes as changed, so that the next write gives every page a new id. */
void redis_tree_touch(struct redis_tree *tree);

/* A generation whose record is in the partition of the stored key. `random` must be odd. */
uint64_t redis_draw_generation(struct redis_placement placement, kv_slice key, uint64_t random);

/* Append the ids of its pages. They are all there only if no page is wanted afterwards. */
void redis_tree_list_pages(struct redis_tree *tree, struct kv_buffer *ids);

void redis_score_write(struct kv_buffer *bytes, double score);
double redis_score_read(struct wire_reader *reader);

#endif
