/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_walk: every record of a view against its checksum, every table against the head. */
#include <sys/mman.h>

#include "partition/store/store_lmdb_internal.h"

#define EXTENT_BYTES ((uintptr_t)512 * 1024)

/* Beyond a record, so that the disk works while the rows before are used. */
#define EXTENTS_AHEAD 4

void store_lmdb_view_read_ahead(struct store_lmdb_view *view)
{
    MDB_envinfo info;
    if (view->prefetched == NULL && mdb_env_info(mdb_txn_env(view->txn), &info) == 0) {
        view->extent_count = info.me_mapsize / EXTENT_BYTES + EXTENTS_AHEAD + 2;
        view->prefetched = kv_alloc_zero(view->extent_count, sizeof *view->prefetched);
    }
}

/* Each extent is requested once. Scattered pages that exceed memory thus cost at most one more pass
 * over the file. The advice is harmless for addresses outside the map. */
void store_lmdb_prefetch(struct store_lmdb_view *view, MDB_val record)
{
    const uintptr_t first = (uintptr_t)record.mv_data / EXTENT_BYTES;
    if (view->prefetched == NULL || first == view->last_extent) {
        return;
    }
    view->last_extent = first;
    for (uintptr_t extent = first; extent <= first + EXTENTS_AHEAD; extent++) {
        bool *prefetched = &view->prefetched[extent % view->extent_count];
        if (!*prefetched) {
            *prefetched = true;
            (void)madvise((void *)(extent * EXTENT_BYTES), EXTENT_BYTES, MADV_WILLNEED);
        }
    }
}

/* The sum of a table; *ret_bytes: of its values. */
static enum status walk_table(struct store_lmdb_view *view, uint32_t t, struct store_sum *ret,
                              uint64_t *ret_bytes)
{
    MDB_cursor *cursor = view->tables[t].probe;
    MDB_val key, value;
    struct kv_map_row row;
    kv_slice before = {NULL, 0};
    int code;
    *ret = (struct store_sum){0};
    *ret_bytes = 0;
    for (code = store_lmdb_cursor_get(view, cursor, &key, &value, MDB_FIRST); code == 0;
         code = store_lmdb_cursor_get(view, cursor, &key, &value, MDB_NEXT)) {
        store_lmdb_prefetch(view, value);
        const enum status status =
            store_lmdb_record_decode(store_lmdb_slice(key), store_lmdb_slice(value), &row);
        if (status != STATUS_OK || kv_slice_compare(before, row.key) >= 0) {
            return STATUS_CORRUPT;
        }
        before = row.key;
        ret->count++;
        ret->digest += row.hash;
        *ret_bytes += row.value.size;
    }
    return code == MDB_NOTFOUND ? STATUS_OK : store_lmdb_status(code);
}

enum status store_lmdb_view_walk(struct store_lmdb_view *view, struct store_lmdb_walk *ret)
{
    const uint32_t blobs = view->lmdb->options.table_count;
    *ret = (struct store_lmdb_walk){0};
    store_lmdb_view_read_ahead(view);
    for (uint32_t t = 0; t <= blobs; t++) {
        struct store_sum sum;
        uint64_t bytes;
        enum status status = walk_table(view, t, &sum, &bytes);
        if (status == STATUS_OK && !store_sum_equal(sum, view->head.sums[t])) {
            status = STATUS_CORRUPT;
        }
        if (status != STATUS_OK) {
            ret->damaged = t < blobs ? view->lmdb->names[t] : "blobs";
            return status;
        }
        ret->rows += t < blobs ? sum.count : 0;
        ret->blob_bytes += t < blobs ? 0 : bytes;
    }
    return STATUS_OK;
}
