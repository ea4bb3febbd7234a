/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_tree: searches a table's B-tree, and verifies the path that it takes (Z11).
 *
 * A record's checksum proves that it was once written. That it is the present one, or that no
 * record lies between two others, depends on the pages above it:
 *
 * 1. Every page on a path is in use, and has the number and kind that its parent expects.
 * 2. A page's keys lie between the separators of its parents. For a key that is found, or lies
 *    between two rows of one leaf, only that leaf is compared.
 * 3. Where a search misses or a scan moves on, no page on the path has lost a node, and the records
 *    on both sides verify. Otherwise one of them could be the wanted one under a damaged key. */
#include <sys/param.h>

#include "multicast/base/checksum.h"
#include "partition/store/store_lmdb_page.h"

/* LMDB merges a leaf with its sibling when less than a quarter is filled. This leaves a margin. */
#define MERGED_BELOW_PART 3

/* ---- Pages ---- */

static inline bool enter(const struct store_lmdb_table *table, uint64_t number, bool leaf,
                         struct store_lmdb_step *ret)
{
    const struct store_lmdb_view *view = table->view;
    if (!store_lmdb_page_is_used(view, number)) {
        return false;
    }
    ret->page = store_lmdb_page_at(view, number);
    const struct store_lmdb_page header = store_lmdb_page_header(ret->page);
    ret->count = (uint32_t)((header.gap_from - sizeof header) / sizeof(uint16_t));
    return header.number == number &&
           header.flags == (leaf ? STORE_LMDB_LEAF : STORE_LMDB_BRANCH) &&
           header.gap_from > sizeof header && header.gap_from % 2 == 0 &&
           header.gap_from <= header.gap_to && header.gap_to < view->page_bytes;
}

static inline uint64_t node_bytes(struct store_lmdb_node node, bool leaf)
{
    const uint64_t record = node.flags == STORE_LMDB_NODE_LARGE ? sizeof(size_t) : node.low;
    return (sizeof node + node.key_bytes + (leaf ? record : 0) + 1) & ~UINT64_C(1);
}

/* If the nodes leave no gap, each one ends where another begins, and so the squares of all those
 * offsets cancel. The sizes alone would not show an offset that leads to another node. */
bool store_lmdb_page_is_whole(const struct store_lmdb_table *table,
                              const struct store_lmdb_step *step, bool leaf)
{
    const uint64_t from = store_lmdb_page_header(step->page).gap_to;
    const uint64_t to = table->view->page_bytes;
    const uint8_t *page = step->page;
    const uint32_t count = step->count;
    uint64_t bytes = 0, squares = 0;
    uint32_t flags = 0;
    for (uint32_t i = 0; i < count; i++) {
        const uint64_t at = store_lmdb_node_offset(page, i);
        struct store_lmdb_node node;
        if (at > to - sizeof node) {
            return false;
        }
        memcpy(&node.low, page + at, sizeof node.low);
        memcpy(&node.flags, page + at + offsetof(struct store_lmdb_node, flags), sizeof node.flags);
        memcpy(&node.key_bytes, page + at + offsetof(struct store_lmdb_node, key_bytes),
               sizeof node.key_bytes);
        const uint64_t size = node_bytes(node, leaf);
        bytes += size;
        squares += size * (2 * at + size);
        flags |= node.flags;
    }
    return bytes == to - from && squares == to * to - from * from &&
           (!leaf || (flags & ~table->node_flags) == 0);
}

/* A branch has hundreds of nodes, so the view remembers the offsets that it has found whole. */
static bool is_whole(const struct store_lmdb_table *table, const struct store_lmdb_step *step,
                     bool leaf)
{
    const struct store_lmdb_page header = store_lmdb_page_header(step->page);
    const uint32_t sum = (uint32_t)kv_checksum(step->page, header.gap_from, 0) | 1;
    uint32_t *known = &table->view->whole[header.number % STORE_LMDB_WHOLE_PAGES];
    if (*known != sum && !store_lmdb_page_is_whole(table, step, leaf)) {
        return false;
    }
    *known = sum;
    return true;
}

/* Find the nearest step above `level` that has a node beyond its position. -1: there is none. */
static inline int turning_level(const struct store_lmdb_step *path, int level, bool forward)
{
    do {
        level--;
    } while (level >= 0 && path[level].at == (forward ? path[level].count - 1 : 0));
    return level;
}

/* The first key of a branch has no meaning. */
static bool is_between_separators(const struct store_lmdb_table *table,
                                  const struct store_lmdb_step *path, int level)
{
    const struct store_lmdb_step *step = &path[level];
    const uint32_t first = level + 1 == (int)table->levels ? 0 : 1;
    const int low = turning_level(path, level, /* forward */ false);
    const int high = turning_level(path, level, /* forward */ true);
    if (table->has_numbers || first == step->count) {
        return true;
    }
    return (low < 0 || kv_slice_compare(store_lmdb_key_at(table, &path[low], path[low].at),
                                        store_lmdb_key_at(table, step, first)) <= 0) &&
           (high < 0 ||
            kv_slice_compare(store_lmdb_key_at(table, step, step->count - 1),
                             store_lmdb_key_at(table, &path[high], path[high].at + 1)) < 0);
}

/* Verify the path's pages from `level` down. */
static enum status verify(const struct store_lmdb_table *table, const struct store_lmdb_step *path,
                          int level)
{
    for (; level < (int)table->levels; level++) {
        if (!is_whole(table, &path[level], level + 1 == (int)table->levels) ||
            (level > 0 && !is_between_separators(table, path, level))) {
            return STATUS_CORRUPT;
        }
    }
    return STATUS_OK;
}

/* ---- Records ---- */

/* Only the list of free pages has records that shrink within their pages. */
static enum status large_record(const struct store_lmdb_table *table, size_t first, uint32_t bytes,
                                kv_slice *ret)
{
    const struct store_lmdb_view *view = table->view;
    if (!store_lmdb_page_is_used(view, first)) {
        return STATUS_CORRUPT;
    }
    const uint8_t *page = store_lmdb_page_at(view, first);
    const struct store_lmdb_page header = store_lmdb_page_header(page);
    const uint64_t needed = (sizeof header - 1 + (uint64_t)bytes) / view->page_bytes + 1;
    uint32_t pages;
    memcpy(&pages, page + offsetof(struct store_lmdb_page, gap_from), sizeof pages);
    *ret = kv_slice_of(page + sizeof header, bytes);
    return header.number == first && header.flags == STORE_LMDB_OVERFLOW &&
                   (table->has_numbers ? pages >= needed : pages == needed) &&
                   pages <= view->pages - first
               ? STATUS_OK
               : STATUS_CORRUPT;
}

enum status store_lmdb_record_at(const struct store_lmdb_table *table,
                                 const struct store_lmdb_step *leaf, kv_slice *ret)
{
    static const uint8_t zeros[STORE_LMDB_PADDING_BYTES];
    struct store_lmdb_node node;
    const uint8_t *key = store_lmdb_node_at(table->view, leaf, leaf->at, &node);
    const uint32_t at = store_lmdb_node_offset(leaf->page, leaf->at);
    if (key == NULL || node.key_bytes <= table->padding || (node.flags & ~table->node_flags) != 0 ||
        at < store_lmdb_page_header(leaf->page).gap_to ||
        at + node_bytes(node, /* leaf */ true) > table->view->page_bytes) {
        return STATUS_CORRUPT;
    }
    const uint8_t *record = key + node.key_bytes;
    if (table->padding > 0 && memcmp(record - sizeof zeros, zeros, sizeof zeros) != 0) {
        return STATUS_CORRUPT;
    }
    if (node.flags == STORE_LMDB_NODE_LARGE) {
        size_t first;
        memcpy(&first, record, sizeof first);
        return large_record(table, first, node.low, ret);
    }
    *ret = kv_slice_of(record, node.low);
    return STATUS_OK;
}

enum status store_lmdb_row_at(const struct store_lmdb_table *table,
                              const struct store_lmdb_step *leaf, struct kv_map_row *ret)
{
    kv_slice record;
    const enum status status = store_lmdb_record_at(table, leaf, &record);
    return status != STATUS_OK
               ? status
               : store_lmdb_record_decode(store_lmdb_key_at(table, leaf, leaf->at), record, ret);
}

/* ---- Paths ---- */

/* Put a leaf's step on the first key that is not below `key`, or past the last one. Put a branch's
 * on the child that would have `key`. OK: the page has that very key. NOT_FOUND, CORRUPT. */
static inline enum status search(const struct store_lmdb_table *table, struct store_lmdb_step *step,
                                 bool leaf, kv_slice key)
{
    const uint8_t *page = step->page;
    const size_t room = table->view->page_bytes - sizeof(struct store_lmdb_node);
    const size_t padding = table->padding;
    uint32_t low = leaf ? 0 : 1;
    for (uint32_t high = step->count; low < high;) { /* every get runs this, so it is spelled out */
        const uint32_t middle = (low + high) / 2;
        const size_t at = store_lmdb_node_offset(page, middle);
        uint16_t key_bytes = 0;
        if (at <= room) {
            memcpy(&key_bytes, page + at + offsetof(struct store_lmdb_node, key_bytes),
                   sizeof key_bytes);
        }
        if (key_bytes <= padding || at + key_bytes > room) {
            return STATUS_CORRUPT;
        }
        const size_t size = key_bytes - padding;
        int order =
            memcmp(page + at + sizeof(struct store_lmdb_node), key.data, MIN(size, key.size));
        order = order != 0 ? order : (size > key.size) - (size < key.size);
        if (order == 0) {
            step->at = middle;
            return STATUS_OK;
        }
        if (order < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    step->at = leaf ? low : low - 1;
    return STATUS_NOT_FOUND;
}

/* Search from the root of a table that has rows. Returns as `search` does for the leaf. */
static enum status descend(const struct store_lmdb_table *table, struct store_lmdb_step *path,
                           kv_slice key)
{
    uint64_t number = table->root;
    for (uint32_t level = 0;; level++) {
        const bool leaf = level + 1 == table->levels;
        const enum status status = enter(table, number, leaf, &path[level])
                                       ? search(table, &path[level], leaf, key)
                                       : STATUS_CORRUPT;
        if (leaf || status == STATUS_CORRUPT) {
            return status;
        }
        number = store_lmdb_child(table->view, &path[level]);
    }
}

/* Continue the path from `level` on to the first or the last record below it. */
static enum status descend_edge(const struct store_lmdb_table *table, struct store_lmdb_step *path,
                                int level, bool first)
{
    for (int i = level; i < (int)table->levels; i++) {
        const uint64_t number = i == 0 ? table->root : store_lmdb_child(table->view, &path[i - 1]);
        if (!enter(table, number, i + 1 == (int)table->levels, &path[i])) {
            return STATUS_CORRUPT;
        }
        path[i].at = first ? 0 : path[i].count - 1;
    }
    return verify(table, path, level);
}

/* Step to the adjacent record on a verified path. END leaves the path as it was. */
static enum status move(const struct store_lmdb_table *table, struct store_lmdb_step *path,
                        bool forward)
{
    const int level = turning_level(path, (int)table->levels, forward);
    if (level < 0) {
        return STATUS_END;
    }
    path[level].at = forward ? path[level].at + 1 : path[level].at - 1;
    return level + 1 == (int)table->levels ? STATUS_OK
                                           : descend_edge(table, path, level + 1, forward);
}

/* Read the row at which the path ends, which must be above or below `key`. */
static enum status row_beside(const struct store_lmdb_table *table,
                              const struct store_lmdb_step *path, kv_slice key, bool above,
                              struct kv_map_row *ret)
{
    const enum status status = store_lmdb_row_at(table, &path[table->levels - 1], ret);
    if (status != STATUS_OK) {
        return status;
    }
    const int order = kv_slice_compare(ret->key, key);
    return (above ? order > 0 : order < 0) ? STATUS_OK : STATUS_CORRUPT;
}

static enum status move_to_row(const struct store_lmdb_table *table, struct store_lmdb_step *path,
                               kv_slice key, bool forward, struct kv_map_row *ret)
{
    const enum status status = move(table, path, forward);
    return status != STATUS_OK ? status : row_beside(table, path, key, forward, ret);
}

/* After `descend` has missed a key on a verified path, verify the rows on both sides. The path ends
 * on the row above or below the key, as `forward` says. END: there is none on that side. */
static enum status pass_absent(const struct store_lmdb_table *table, struct store_lmdb_step *path,
                               kv_slice key, bool forward, struct kv_map_row *ret)
{
    struct store_lmdb_step *leaf = &path[table->levels - 1];
    struct kv_map_row other;
    const bool is_above = forward ? leaf->at == 0 : leaf->at < leaf->count;
    leaf->at -= is_above ? 0 : 1;
    enum status status = STATUS_OK;
    if (is_above == forward) {
        /* The row on the other side is in another leaf, if there is one. */
        status = move(table, path, !forward);
        if (status == STATUS_END) {
            return row_beside(table, path, key, forward, ret);
        }
    }
    status = status != STATUS_OK ? status : row_beside(table, path, key, !forward, &other);
    return status != STATUS_OK ? status : move_to_row(table, path, key, forward, ret);
}

/* ---- Reading ---- */

static bool is_beyond(const struct store_lmdb_table *table, kv_slice key, bool above)
{
    const struct store_lmdb_end *end = &table->ends[above];
    const int order = end->size == 0 ? 0 : kv_slice_compare(key, kv_slice_of(end->key, end->size));
    return above ? order > 0 : order < 0;
}

/* Between two rows of one leaf, only that leaf could hide the key. */
static enum status confirm_absent(struct store_lmdb_table *table, struct store_lmdb_step *path,
                                  kv_slice key)
{
    const int level = (int)table->levels - 1;
    const struct store_lmdb_step *leaf = &path[level];
    const bool forward = leaf->at > 0;
    struct kv_map_row row;
    enum status status = verify(table, path, forward && leaf->at < leaf->count ? level : 0);
    status = status != STATUS_OK ? status : pass_absent(table, path, key, forward, &row);
    /* After END the path is on the table's first or last row, which has verified. */
    const kv_slice end =
        status == STATUS_END ? store_lmdb_key_at(table, leaf, leaf->at) : (kv_slice){0};
    if (end.data != NULL && end.size <= KV_KEY_BYTES_MAX) {
        memcpy(table->ends[forward].key, end.data, end.size);
        table->ends[forward].size = end.size;
    }
    return status == STATUS_CORRUPT ? status : STATUS_NOT_FOUND;
}

enum status store_lmdb_tree_get(struct store_lmdb_table *table, kv_slice key,
                                struct kv_map_row *ret)
{
    struct store_lmdb_step path[STORE_LMDB_LEVELS_MAX];
    if (table->levels == 0 || key.size == 0 || is_beyond(table, key, /* above */ true) ||
        is_beyond(table, key, /* above */ false)) {
        return STATUS_NOT_FOUND;
    }
    const int leaf = (int)table->levels - 1;
    const enum status status = descend(table, path, key);
    if (status == STATUS_OK) {
        return is_between_separators(table, path, leaf) ? store_lmdb_row_at(table, &path[leaf], ret)
                                                        : STATUS_CORRUPT;
    }
    return status == STATUS_NOT_FOUND ? confirm_absent(table, path, key) : status;
}

enum status store_lmdb_tree_first(struct store_lmdb_table *table)
{
    return table->levels == 0 ? STATUS_END : descend_edge(table, table->scan, 0, /* first */ true);
}

enum status store_lmdb_tree_advance(struct store_lmdb_table *table)
{
    return move(table, table->scan, /* forward */ true);
}

/* Find the nearest row on one side of `key`, or with `inclusive` its own. An empty key lies before
 * all rows in that direction. */
static enum status seek(const struct store_lmdb_table *table, struct store_lmdb_step *path,
                        kv_slice key, bool forward, bool inclusive, struct kv_map_row *ret)
{
    if (table->levels == 0) {
        return STATUS_END;
    }
    enum status status =
        key.size == 0 ? descend_edge(table, path, 0, forward) : descend(table, path, key);
    if (status == STATUS_NOT_FOUND) {
        status = verify(table, path, 0);
        return status != STATUS_OK ? status : pass_absent(table, path, key, forward, ret);
    }
    status = status != STATUS_OK || key.size == 0 ? status : verify(table, path, 0);
    /* A damaged key may equal the wanted one, so its row is verified even if it is passed. */
    status = status != STATUS_OK ? status : store_lmdb_row_at(table, &path[table->levels - 1], ret);
    return status != STATUS_OK || inclusive || key.size == 0
               ? status
               : move_to_row(table, path, key, forward, ret);
}

enum status store_lmdb_tree_next(struct store_lmdb_table *table, kv_slice from, bool behind,
                                 struct kv_map_row *ret)
{
    const bool continues = behind && table->at.size > 0 && kv_slice_equal(table->at, from);
    table->at = (kv_slice){NULL, 0};
    const enum status status =
        continues ? move_to_row(table, table->scan, from, /* forward */ true, ret)
                  : seek(table, table->scan, from, /* forward */ true, !behind, ret);
    if (status == STATUS_OK) {
        table->at = ret->key;
    }
    return status;
}

enum status store_lmdb_tree_before(struct store_lmdb_table *table, kv_slice to,
                                   struct kv_map_row *ret)
{
    struct store_lmdb_step path[STORE_LMDB_LEVELS_MAX];
    return seek(table, path, to, /* forward */ false, /* inclusive */ false, ret);
}

/* ---- Before a write ---- */

/* LMDB's searches take other turns than ours once it has changed the leaf, and may then meet a
 * damaged key that equals another row's. */
static bool is_ordered(const struct store_lmdb_table *table, const struct store_lmdb_step *leaf)
{
    kv_slice before = {0};
    for (uint32_t i = 0; i < leaf->count; i++) {
        const kv_slice key = store_lmdb_key_at(table, leaf, i);
        if (kv_slice_compare(before, key) >= 0) {
            return false;
        }
        before = key;
    }
    return true;
}

static enum status verify_sibling(struct store_lmdb_table *table, bool forward)
{
    struct store_lmdb_step path[STORE_LMDB_LEVELS_MAX];
    struct store_lmdb_step *leaf = &path[table->levels - 1];
    if (table->has_sound_sibling[forward]) {
        return STATUS_OK;
    }
    table->has_sound_sibling[forward] = true; /* or the write fails */
    memcpy(path, table->scan, table->levels * sizeof path[0]);
    leaf->at = forward ? leaf->count - 1 : 0;
    const enum status status = move(table, path, forward);
    return status == STATUS_END || (status == STATUS_OK && is_ordered(table, leaf))
               ? STATUS_OK
               : STATUS_CORRUPT;
}

/* A new key must not come between a damaged key and its true place, where lookups notice it. At the
 * leaf's edge, a damaged separator may hide the key in the sibling. */
static enum status verify_insertion(struct store_lmdb_table *table)
{
    struct store_lmdb_step beside = table->scan[table->levels - 1];
    const uint32_t at = beside.at;
    struct kv_map_row row;
    if (table->insertion == at + 1) {
        return STATUS_OK;
    }
    table->insertion = at + 1;
    enum status status = at < beside.count ? store_lmdb_row_at(table, &beside, &row)
                                           : verify_sibling(table, /* forward */ true);
    beside.at = at - 1;
    return status != STATUS_OK ? status
           : at > 0            ? store_lmdb_row_at(table, &beside, &row)
                               : verify_sibling(table, /* forward */ false);
}

static bool is_in_last_leaf(const struct store_lmdb_table *table, kv_slice key)
{
    const struct store_lmdb_step *path = table->scan;
    if (path[0].page == NULL) {
        return false;
    }
    const int high = turning_level(path, (int)table->levels - 1, /* forward */ true);
    return high < 0 ||
           kv_slice_compare(key, store_lmdb_key_at(table, &path[high], path[high].at + 1)) < 0;
}

enum status store_lmdb_tree_prepare(struct store_lmdb_table *table, const struct kv_map_row *row)
{
    const uint32_t page_bytes = table->view->page_bytes;
    if (table->levels == 0) {
        return STATUS_OK;
    }
    struct store_lmdb_step *leaf = &table->scan[table->levels - 1];
    const bool stays = is_in_last_leaf(table, row->key);
    enum status status = stays ? search(table, leaf, /* leaf */ true, row->key)
                               : descend(table, table->scan, row->key);
    if (!stays && status != STATUS_CORRUPT) {
        status = verify(table, table->scan, 0) == STATUS_OK && is_ordered(table, leaf)
                     ? status
                     : STATUS_CORRUPT;
        table->has_sound_sibling[false] = table->has_sound_sibling[true] = false;
        table->insertion = 0;
        table->leaf_bytes_left = page_bytes - store_lmdb_page_header(leaf->page).gap_to;
    }
    if (status != STATUS_OK) {
        return status == STATUS_NOT_FOUND ? verify_insertion(table) : status;
    }
    struct store_lmdb_node node = {0};
    kv_slice record;
    (void)store_lmdb_node_at(table->view, leaf, leaf->at, &node);
    table->leaf_bytes_left -= (int64_t)node_bytes(node, /* leaf */ true);
    status = store_lmdb_record_at(table, leaf, &record); /* LMDB frees the pages that it names */
    if (row->tombstone && table->leaf_bytes_left < page_bytes / MERGED_BELOW_PART) {
        status = status != STATUS_OK ? status : verify_sibling(table, /* forward */ false);
        status = status != STATUS_OK ? status : verify_sibling(table, /* forward */ true);
    }
    return status;
}
