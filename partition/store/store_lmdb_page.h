/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_page: the layout of LMDB's pages, in the releases that store_lmdb_file.c accepts.
 *
 * LMDB believes every number in its file, so the store reads the pages by itself. Numbers have the
 * machine's byte order, and page numbers its word size.
 *
 *   meta      a page header and `struct store_lmdb_meta`; pages 0 and 1, written in turn
 *   branch    a page header, a u16 offset for each node, a gap, and the nodes without gaps
 *   leaf      the same
 *   node      its header, the key, and in a leaf the record or the number of its first page
 *   overflow  a page header whose last four bytes count the pages, and one record */
#ifndef KV_STORE_STORE_LMDB_PAGE_H
#define KV_STORE_STORE_LMDB_PAGE_H

#include <string.h>

#include "partition/store/store_lmdb_internal.h"

enum { STORE_LMDB_META_PAGES = 2 };

/* The flags of pages, and those of nodes. */
enum { STORE_LMDB_BRANCH = 1, STORE_LMDB_LEAF = 2, STORE_LMDB_OVERFLOW = 4, STORE_LMDB_META = 8 };
enum { STORE_LMDB_NODE_LARGE = 1, STORE_LMDB_NODE_TABLE = 2 };

struct store_lmdb_page {
    size_t number;
    uint16_t unused, flags;
    uint16_t gap_from, gap_to;
};

struct store_lmdb_node {
    uint32_t low;   /* the record's size, or the child's number */
    uint16_t flags; /* in a branch, more bits of the child's number */
    uint16_t key_bytes;
};

struct store_lmdb_tree {
    uint32_t page_bytes; /* only in a meta page's first tree */
    uint16_t flags, levels;
    size_t branch_pages, leaf_pages, overflow_pages, rows, root;
};

struct store_lmdb_meta {
    struct store_lmdb_page page;
    uint32_t magic, version;
    size_t address, map_bytes;
    struct store_lmdb_tree free_pages, tables;
    size_t last_page, transaction;
};

static inline const uint8_t *store_lmdb_page_at(const struct store_lmdb_view *view, uint64_t number)
{
    return view->map + number * view->page_bytes;
}

static inline struct store_lmdb_page store_lmdb_page_header(const uint8_t *page)
{
    struct store_lmdb_page header;
    memcpy(&header, page, sizeof header);
    return header;
}

/* A free page keeps its old rows with their valid checksums, so only this tells it apart. */
static inline bool store_lmdb_page_is_used(const struct store_lmdb_view *view, uint64_t number)
{
    return number >= STORE_LMDB_META_PAGES && number < view->pages &&
           (view->free[number / 8] >> number % 8 & 1) == 0;
}

static inline uint32_t store_lmdb_node_offset(const uint8_t *page, uint32_t i)
{
    uint16_t offset;
    memcpy(&offset, page + sizeof(struct store_lmdb_page) + i * sizeof offset, sizeof offset);
    return offset;
}

/* Read the header of a step's node i, and return where its key is. NULL: not within the page. */
static inline const uint8_t *store_lmdb_node_at(const struct store_lmdb_view *view,
                                                const struct store_lmdb_step *step, uint32_t i,
                                                struct store_lmdb_node *ret)
{
    const size_t key_at = store_lmdb_node_offset(step->page, i) + sizeof *ret;
    if (key_at > view->page_bytes) {
        return NULL;
    }
    memcpy(ret, step->page + key_at - sizeof *ret, sizeof *ret);
    return key_at + ret->key_bytes <= view->page_bytes ? step->page + key_at : NULL;
}

/* Return the key of a step's node i without its padding. It is empty if the node is malformed. */
static inline kv_slice store_lmdb_key_at(const struct store_lmdb_table *table,
                                         const struct store_lmdb_step *step, uint32_t i)
{
    struct store_lmdb_node node;
    const uint8_t *key = store_lmdb_node_at(table->view, step, i, &node);
    return key == NULL || node.key_bytes <= table->padding
               ? (kv_slice){NULL, 0}
               : (kv_slice){key, node.key_bytes - table->padding};
}

/* Return the child at a branch's position, or 0, which is no page of a tree. */
static inline uint64_t store_lmdb_child(const struct store_lmdb_view *view,
                                        const struct store_lmdb_step *step)
{
    struct store_lmdb_node node;
    return store_lmdb_node_at(view, step, step->at, &node) == NULL
               ? 0
               : node.low | (uint64_t)node.flags << 32;
}

/* ---- store_lmdb_tree.c: all of these read the map, and so run in file_mapped_read ---- */

/* Return whether a page's nodes fill the space after its gap exactly, and have legal flags. */
bool store_lmdb_page_is_whole(const struct store_lmdb_table *table,
                              const struct store_lmdb_step *step, bool leaf);

/* Find the record at a leaf's position. It lies within the file. OK, CORRUPT. */
enum status store_lmdb_record_at(const struct store_lmdb_table *table,
                                 const struct store_lmdb_step *leaf, kv_slice *ret);

/* Find that record, and decode it as by store_lmdb_record_decode. */
enum status store_lmdb_row_at(const struct store_lmdb_table *table,
                              const struct store_lmdb_step *leaf, struct kv_map_row *ret);

/* Put the table's `scan` on its first record, or on the next one. OK, END, CORRUPT. */
enum status store_lmdb_tree_first(struct store_lmdb_table *table);
enum status store_lmdb_tree_advance(struct store_lmdb_table *table);

/* As the slots of a base (store.h). */
enum status store_lmdb_tree_get(struct store_lmdb_table *table, kv_slice key,
                                struct kv_map_row *ret);
enum status store_lmdb_tree_next(struct store_lmdb_table *table, kv_slice from, bool behind,
                                 struct kv_map_row *ret);
enum status store_lmdb_tree_before(struct store_lmdb_table *table, kv_slice to,
                                   struct kv_map_row *ret);

/* [Z12] Verify the pages that LMDB will change to put or delete this row. Keys must ascend, and the
 * table must not be scanned meanwhile. OK, CORRUPT. */
enum status store_lmdb_tree_prepare(struct store_lmdb_table *table, const struct kv_map_row *row);

/* ---- store_lmdb_roots.c ---- */

/* Return whether LMDB can safely open a file with these meta pages. */
bool store_lmdb_metas_agree(const struct store_lmdb_meta metas[STORE_LMDB_META_PAGES],
                            uint64_t file_bytes);

/* Find a new view's map, free pages and trees, and verify LMDB's own tables. OK, CORRUPT. */
enum status store_lmdb_roots_find(struct store_lmdb_view *view);

/* ---- store_lmdb_rescue.c ---- */

/* Make up a view's head from the rows that verify. CORRUPT: there are none. */
enum status store_lmdb_rescue_head(struct store_lmdb_view *view);

/* ---- store_lmdb_file.c ---- */

/* Verify what LMDB believes of the meta pages when it opens the file in a directory. Returns its
 * code, which is 0 also if there is no file. */
int store_lmdb_file_check_metas(const char *directory);

/* Verify a file in another process, after a read of it has crashed. CORRUPT: it is damaged.
 * INVALID: nothing shows that, so the crash was a bug (Z13). */
enum status store_lmdb_file_judge(const struct store_lmdb *lmdb);

/* ---- store_lmdb_view.c ---- */

/* Run a read that only the store's own code makes, as file_mapped_read does. It has no need to
 * crash on any file, so a crash is judged by store_lmdb_file_judge. */
enum status store_lmdb_read(const struct store_lmdb *lmdb, enum status (*read)(void *context),
                            void *context);

/* [Z12] Verify the pages that LMDB will change to put or delete a row. Keys must ascend. */
enum status store_lmdb_prepare(struct store_lmdb_table *table, const struct kv_map_row *row);

/* ---- store_lmdb_disk.c ---- */

/* [Z14] Compare about `bytes` of cached pages with the disk, from page *next on, and advance that.
 * No write may be under way. OK: there are more. END, CORRUPT, IO. */
enum status store_lmdb_scrub_disk(const struct store_lmdb_view *view, uint64_t *next,
                                  int64_t bytes);

#endif
