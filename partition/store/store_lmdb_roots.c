/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_roots: prepares a new read view of a checkpoint. The store searches LMDB's trees by
 * itself, so it needs the address of the memory map, the set of free pages, and each table's root
 * page. This file also verifies LMDB's two internal tables, the list of free pages and the list of
 * tables, because every write reads and changes them [store_lmdb.h, Z12]. */
#include <sys/param.h>
#include <sys/stat.h>

#include "partition/store/store_lmdb_page.h"

/* Check the fields that LMDB trusts when it opens the file. It takes the page size and the size of
 * its map from the newer meta page, and fails if either page has a wrong version. The last page may
 * lie beyond the end of the file, but only if the missing pages are free. Each free page takes one
 * size_t in the file's list, so the file's size bounds `last_page`. */
bool store_lmdb_metas_agree(const struct store_lmdb_meta metas[STORE_LMDB_META_PAGES],
                            uint64_t file_bytes)
{
    const size_t newer = metas[1].transaction > metas[0].transaction ? 1 : 0;
    return (metas[0].page.flags & metas[1].page.flags & STORE_LMDB_META) != 0 &&
           metas[0].magic == metas[1].magic && metas[0].version == metas[1].version &&
           metas[0].free_pages.page_bytes > 0 &&
           metas[0].free_pages.page_bytes == metas[1].free_pages.page_bytes &&
           metas[newer].last_page <= file_bytes / sizeof(size_t);
}

static int get(const struct store_lmdb_view *view, MDB_dbi table, const char *name, MDB_val *ret)
{
    MDB_val key = store_lmdb_val(kv_slice_of_text(name));
    return mdb_get(view->txn, table, &key, ret);
}

static bool find_tree(const struct store_lmdb_view *view, const char *name,
                      struct store_lmdb_tree *ret)
{
    MDB_val record;
    if (get(view, STORE_LMDB_TABLES, name, &record) != 0 || record.mv_size != sizeof *ret) {
        return false;
    }
    memcpy(ret, record.mv_data, sizeof *ret);
    return true;
}

/* Compute the address of the memory map, which LMDB does not expose. The table `head` has a single
 * record, and LMDB stores it at the very end of the table's root page. That gives the page's
 * address, and its page number gives the start of the map. Return false if the header at that
 * address has another page number. */
static bool find_map(struct store_lmdb_view *view, size_t head_root)
{
    MDB_val record;
    if (head_root >= view->pages || get(view, view->lmdb->handles.head, "head", &record) != 0) {
        return false;
    }
    const uint8_t *page = (const uint8_t *)record.mv_data + record.mv_size - view->page_bytes;
    view->map = page - head_root * view->page_bytes;
    return store_lmdb_page_header(page).number == head_root;
}

/* Compute the address of the map without the table `head`. Take a record from LMDB's list of
 * tables, round its address down to a page boundary, and read the page number from the header
 * there. */
static bool guess_map(struct store_lmdb_view *view)
{
    MDB_val record;
    if (get(view, STORE_LMDB_TABLES, store_lmdb_table_name(view->lmdb, 0), &record) != 0) {
        return false;
    }
    const uint8_t *page =
        (const uint8_t *)record.mv_data - (uintptr_t)record.mv_data % view->page_bytes;
    const size_t number = store_lmdb_page_header(page).number;
    view->map = number < view->pages ? page - number * view->page_bytes : NULL;
    return view->map != NULL;
}

static enum status measure(struct store_lmdb_view *view)
{
    MDB_env *env = mdb_txn_env(view->txn);
    MDB_envinfo info;
    MDB_stat sizes;
    struct stat file;
    int fd = -1;
    if (mdb_env_info(env, &info) != 0 || mdb_env_stat(env, &sizes) != 0 ||
        mdb_env_get_fd(env, &fd) != 0 || fstat(fd, &file) != 0) {
        return STATUS_IO;
    }
    view->page_bytes = sizes.ms_psize;
    view->pages = MIN((uint64_t)file.st_size, info.me_mapsize) / sizes.ms_psize;
    view->free = kv_alloc_zero(view->pages / 8 + 1, 1);
    return STATUS_OK;
}

/* Initialize `table` from LMDB's description of a tree. Return false if the tree is too deep, or if
 * its depth, row count and root disagree on whether it is empty. */
static bool plant(struct store_lmdb_view *view, const struct store_lmdb_tree *tree,
                  struct store_lmdb_table *table)
{
    table->view = view;
    table->root = tree->root;
    table->levels = MIN(tree->levels, STORE_LMDB_LEVELS_MAX);
    table->leaf_rows = (uint16_t)(tree->rows / MAX(tree->leaf_pages, 1)) + 1U;
    return tree->levels <= STORE_LMDB_LEVELS_MAX && (tree->levels == 0) == (tree->rows == 0) &&
           (tree->levels == 0) == (tree->root == SIZE_MAX);
}

static uint64_t pages_of(const struct store_lmdb_tree *tree)
{
    return (uint64_t)tree->branch_pages + tree->leaf_pages + tree->overflow_pages;
}

/* Mark the pages of one record of the free list in view->free, and add their count to *pages. A
 * record holds a count and then that many page numbers, in descending order. Return false if it is
 * malformed, or names a page that is already free. A number may lie beyond the end of the file,
 * because LMDB need not write a page that it has freed again. */
static bool mark_free(struct store_lmdb_view *view, kv_slice record, size_t last_page,
                      uint64_t *pages)
{
    size_t count = 0, above = last_page + 1;
    if (record.size < sizeof count) {
        return false;
    }
    memcpy(&count, record.data, sizeof count);
    if (count >= record.size / sizeof count) {
        return false;
    }
    for (size_t i = 1; i <= count; i++) {
        size_t number;
        memcpy(&number, record.data + i * sizeof number, sizeof number);
        if (number >= above || (number < view->pages && !store_lmdb_page_is_used(view, number))) {
            return false;
        }
        if (number < view->pages) {
            view->free[number / 8] |= (uint8_t)(1U << number % 8);
        }
        above = number;
    }
    *pages += count;
    return true;
}

/* Mark all free pages, and add their count to *pages. The key of each record is the id of the
 * transaction that freed its pages. Return false if the list is damaged. */
static bool read_free_pages(struct store_lmdb_view *view, const struct store_lmdb_meta *meta,
                            uint64_t *pages)
{
    struct store_lmdb_table table = {.has_numbers = true, .node_flags = STORE_LMDB_NODE_LARGE};
    size_t before = 0, rows = 0;
    if (!plant(view, &meta->free_pages, &table) ||
        (meta->free_pages.flags & ~MDB_NOSUBDIR) != MDB_INTEGERKEY) {
        return false;
    }
    enum status status = store_lmdb_tree_first(&table);
    for (; status == STATUS_OK; status = store_lmdb_tree_advance(&table), rows++) {
        const struct store_lmdb_step *leaf = &table.scan[table.levels - 1];
        const kv_slice key = store_lmdb_key_at(&table, leaf, leaf->at);
        kv_slice record;
        size_t transaction = 0;
        if (key.size == sizeof transaction) {
            memcpy(&transaction, key.data, sizeof transaction);
        }
        if (transaction <= before || transaction > meta->transaction ||
            store_lmdb_record_at(&table, leaf, &record) != STATUS_OK ||
            !mark_free(view, record, meta->last_page, pages)) {
            return false;
        }
        before = transaction;
    }
    return status == STATUS_END && rows == meta->free_pages.rows &&
           (rows == 0 || store_lmdb_page_is_used(view, table.root));
}

/* Verify a tree that has only one leaf. */
static bool is_sound_leaf(struct store_lmdb_view *view, const struct store_lmdb_tree *tree,
                          uint32_t node_flags)
{
    struct store_lmdb_table table = {.node_flags = node_flags};
    bool sound = plant(view, tree, &table) && tree->levels == 1 && tree->flags == 0 &&
                 store_lmdb_tree_first(&table) == STATUS_OK && table.scan[0].count == tree->rows;
    for (uint32_t i = 0; sound && node_flags == STORE_LMDB_NODE_TABLE && i < tree->rows; i++) {
        struct store_lmdb_node node;
        sound = store_lmdb_node_at(view, table.scan, i, &node) != NULL && node.flags == node_flags;
    }
    return sound;
}

/* Initialize the view's table for each store and for the blobs, and add their page counts to
 * *pages. Return false if any is damaged, but still initialize the others for a lenient view. */
static bool plant_tables(struct store_lmdb_view *view, uint64_t *pages)
{
    bool sound = true;
    for (uint32_t t = 0; t <= view->lmdb->options.table_count; t++) {
        struct store_lmdb_table *table = &view->tables[t];
        struct store_lmdb_tree tree = {0};
        sound = find_tree(view, store_lmdb_table_name(view->lmdb, t), &tree) && sound;
        sound = plant(view, &tree, table) && sound && tree.flags == 0 &&
                tree.rows == view->head.sums[t].count &&
                (tree.levels != 1 || is_sound_leaf(view, &tree, STORE_LMDB_NODE_LARGE));
        table->padding = view->head.padded ? STORE_LMDB_PADDING_BYTES : 0;
        table->node_flags = STORE_LMDB_NODE_LARGE;
        for (uint32_t other = 0; other < t && tree.levels > 0; other++) {
            sound = sound && view->tables[other].root != table->root;
        }
        *pages += pages_of(&tree);
    }
    return sound;
}

enum status store_lmdb_roots_find(struct store_lmdb_view *view)
{
    const size_t transaction = mdb_txn_id(view->txn);
    struct store_lmdb_tree head = {0};
    struct store_lmdb_meta metas[STORE_LMDB_META_PAGES];
    const enum status status = measure(view);
    if (status != STATUS_OK) {
        return status;
    }
    const bool has_map = view->lmdb->options.headless
                             ? guess_map(view)
                             : find_tree(view, "head", &head) && find_map(view, head.root);
    if (!has_map) {
        return STATUS_CORRUPT;
    }
    memcpy(&metas[0], store_lmdb_page_at(view, 0), sizeof metas[0]);
    memcpy(&metas[1], store_lmdb_page_at(view, 1), sizeof metas[1]);
    const struct store_lmdb_meta meta = metas[transaction % STORE_LMDB_META_PAGES];
    uint64_t pages = STORE_LMDB_META_PAGES + pages_of(&meta.free_pages) + pages_of(&meta.tables) +
                     pages_of(&head);
    if (view->lmdb->options.lenient) {
        if (!read_free_pages(view, &meta, &pages)) {
            memset(view->free, 0, view->pages / 8 + 1);
        }
        (void)plant_tables(view, &pages);
        return STATUS_OK;
    }
    const uint64_t file_bytes = view->pages * view->page_bytes;
    view->pages = MIN(view->pages, (uint64_t)meta.last_page + 1);
    const bool sound = store_lmdb_metas_agree(metas, file_bytes) &&
                       meta.transaction == transaction && read_free_pages(view, &meta, &pages) &&
                       is_sound_leaf(view, &meta.tables, STORE_LMDB_NODE_TABLE) &&
                       is_sound_leaf(view, &head, 0) && plant_tables(view, &pages);
    return sound && pages <= (uint64_t)meta.last_page + 1 ? STATUS_OK : STATUS_CORRUPT;
}
