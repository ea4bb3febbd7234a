/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_view: one generation: its tables as bases of stores, and its blobs.
 *
 * A lookup that does not find its key looks at the records on both sides, which must be whole and lie on either side of it. Else a damaged
 * inner page has led to a wrong place, or a neighbour is the wanted record under a damaged key. */
#include "multicast/file/file_mapped.h"
#include "partition/store/store_lmdb_internal.h"

/* [Z10] The arguments of a read, which runs in file_mapped_read. Its checksums touch every byte
 * that the caller gets, so the caller cannot fault on one later. */
struct lookup {
    struct store_lmdb_table *table;
    kv_slice key;
    bool behind;
    struct kv_map_row *ret;
};

/* A neighbour of a key that was not found: whole, and below or above it. */
static bool is_neighbour(MDB_val key, MDB_val value, kv_slice wanted, bool below)
{
    struct kv_map_row row;
    const int order = kv_slice_compare(store_lmdb_slice(key), wanted);
    return (below ? order < 0 : order > 0) &&
           store_lmdb_record_decode(store_lmdb_slice(key), store_lmdb_slice(value), &row) ==
               STATUS_OK;
}

/* Look for the first key that is not below `from` (not empty): MDB_SUCCESS or MDB_NOTFOUND, or what is wrong. The cursor stands on it
 * only if it is `from` itself. */
static int seek(const struct store_lmdb_view *view, MDB_cursor *cursor, kv_slice from, MDB_val *key,
                MDB_val *value)
{
    MDB_val before, before_value;
    *key = store_lmdb_val(from);
    const int found = store_lmdb_cursor_get(view, cursor, key, value, MDB_SET_RANGE);
    if ((found != 0 && found != MDB_NOTFOUND) ||
        (found == 0 && kv_slice_equal(store_lmdb_slice(*key), from))) {
        return found;
    }
    if (found == 0 && !is_neighbour(*key, *value, from, /* below */ false)) {
        return MDB_CORRUPTED;
    }
    const int code = store_lmdb_cursor_get(view, cursor, &before, &before_value,
                                           found == 0 ? MDB_PREV : MDB_LAST);
    if (code == MDB_NOTFOUND) {
        return found; /* it would be the first one */
    }
    if (code != 0) {
        return code;
    }
    return is_neighbour(before, before_value, from, /* below */ true) ? found : MDB_CORRUPTED;
}

static enum status read_row(void *context)
{
    const struct lookup *lookup = context;
    const struct store_lmdb_table *table = lookup->table;
    const kv_slice key = lookup->key;
    MDB_val found, value;
    const int code = seek(table->view, table->probe, key, &found, &value);
    if (code == MDB_NOTFOUND) {
        return STATUS_NOT_FOUND;
    }
    if (code != 0) {
        return store_lmdb_status(code);
    }
    if (!kv_slice_equal(store_lmdb_slice(found), key)) {
        return STATUS_NOT_FOUND;
    }
    return store_lmdb_record_decode(store_lmdb_slice(found), store_lmdb_slice(value), lookup->ret);
}

static enum status view_get(void *state, kv_slice key, struct kv_map_row *ret)
{
    return file_mapped_read(read_row, &(struct lookup){.table = state, .key = key, .ret = ret});
}

static enum status read_value(void *row)
{
    return store_lmdb_record_read(row);
}

static enum status view_read(void *state, struct kv_map_row *row)
{
    (void)state;
    return row->unread == NULL ? STATUS_OK : file_mapped_read(read_value, row);
}

/* Step `scan` to the wanted key. */
static int step(struct store_lmdb_table *table, kv_slice from, bool behind, MDB_val *key,
                MDB_val *value)
{
    if (from.size == 0) {
        return store_lmdb_cursor_get(table->view, table->scan, key, value, MDB_FIRST);
    }
    if (behind && table->at.size > 0 && kv_slice_equal(table->at, from)) {
        return store_lmdb_cursor_get(table->view, table->scan, key, value, MDB_NEXT);
    }
    int code = seek(table->view, table->scan, from, key, value);
    if (code != 0) {
        return code;
    }
    const bool same = kv_slice_equal(store_lmdb_slice(*key), from);
    if (!same) { /* the look at the key before has moved the cursor */
        *key = store_lmdb_val(from);
        code = store_lmdb_cursor_get(table->view, table->scan, key, value, MDB_SET_RANGE);
    } else if (behind) {
        code = store_lmdb_cursor_get(table->view, table->scan, key, value, MDB_NEXT);
    }
    return code;
}

static enum status read_next(void *context)
{
    const struct lookup *lookup = context;
    struct store_lmdb_table *table = lookup->table;
    MDB_val key, value;
    const int code = step(table, lookup->key, lookup->behind, &key, &value);
    table->at = (kv_slice){NULL, 0};
    if (code != 0) {
        return code == MDB_NOTFOUND ? STATUS_END : store_lmdb_status(code);
    }
    const int order = kv_slice_compare(store_lmdb_slice(key), lookup->key);
    if (order < 0 || (lookup->behind && order == 0)) {
        return STATUS_CORRUPT;
    }
    table->at = store_lmdb_slice(key);
    return store_lmdb_record_decode(table->at, store_lmdb_slice(value), lookup->ret);
}

static enum status view_next(void *state, kv_slice from, bool behind, struct kv_map_row *ret)
{
    struct store_lmdb_table *table = state;
    struct lookup lookup = {.table = table, .key = from, .behind = behind, .ret = ret};
    const enum status status = file_mapped_read(read_next, &lookup);
    if (table->view->reads_ahead && status == STATUS_OK) {
        store_lmdb_read_ahead(table, ret);
    }
    return status;
}

enum status store_lmdb_next(void *state, kv_slice from, bool behind, struct kv_map_row *ret)
{
    const enum status status = view_next(state, from, behind, ret);
    return status != STATUS_OK ? status : view_read(state, ret);
}

static enum status read_before(void *context)
{
    const struct lookup *lookup = context;
    const struct store_lmdb_table *table = lookup->table;
    const kv_slice to = lookup->key;
    MDB_val key = store_lmdb_val(to), value;
    int code = to.size == 0
                   ? MDB_NOTFOUND
                   : store_lmdb_cursor_get(table->view, table->probe, &key, &value, MDB_SET_RANGE);
    if (code == 0 && !kv_slice_equal(store_lmdb_slice(key), to) &&
        !is_neighbour(key, value, to, /* below */ false)) {
        return STATUS_CORRUPT;
    }
    if (code == 0 || code == MDB_NOTFOUND) {
        code = store_lmdb_cursor_get(table->view, table->probe, &key, &value,
                                     code == 0 ? MDB_PREV : MDB_LAST);
    }
    if (code != 0) {
        return code == MDB_NOTFOUND ? STATUS_END : store_lmdb_status(code);
    }
    if (to.size > 0 && kv_slice_compare(store_lmdb_slice(key), to) >= 0) {
        return STATUS_CORRUPT;
    }
    return store_lmdb_record_decode(store_lmdb_slice(key), store_lmdb_slice(value), lookup->ret);
}

static enum status view_before(void *state, kv_slice to, struct kv_map_row *ret)
{
    return file_mapped_read(read_before, &(struct lookup){.table = state, .key = to, .ret = ret});
}

static const struct store_base_ops view_ops = {.get = view_get,
                                               .next = view_next,
                                               .before = view_before,
                                               .read = view_read,
                                               .fetch = store_lmdb_fetch};

struct store_base store_lmdb_view_base(struct store_lmdb_view *view, uint32_t table)
{
    KV_ASSERT(table < view->lmdb->options.table_count);
    return (struct store_base){
        .ops = &view_ops, .state = &view->tables[table], .sum = view->head.sums[table]};
}

static enum status view_open_cursors(struct store_lmdb_view *view)
{
    for (uint32_t t = 0; t <= view->lmdb->options.table_count; t++) {
        struct store_lmdb_table *table = &view->tables[t];
        const MDB_dbi dbi = view->lmdb->handles.tables[t];
        int code = mdb_cursor_open(view->txn, dbi, &table->probe);
        code = code != 0 ? code : mdb_cursor_open(view->txn, dbi, &table->scan);
        if (code != 0) {
            return store_lmdb_status(code);
        }
        table->view = view;
    }
    return STATUS_OK;
}

/* Begin to read, and say so: a write does not touch the pages of a generation that is looked at. */
static enum status view_begin(struct store_lmdb_view *view)
{
    struct store_lmdb *lmdb = view->lmdb;
    uint32_t place = 0;
    pthread_mutex_lock(&lmdb->reading);
    while (place < STORE_LMDB_VIEWS_MAX && lmdb->views[place] != 0) {
        place++;
    }
    int code = MDB_READERS_FULL;
    if (place < STORE_LMDB_VIEWS_MAX) {
        code = store_lmdb_begin_read_locked(lmdb, &view->txn);
    }
    if (code == 0) {
        lmdb->views[place] = (uint64_t)mdb_txn_id(view->txn);
        view->place = place + 1;
    } else {
        view->txn = NULL;
    }
    pthread_mutex_unlock(&lmdb->reading);
    return store_lmdb_status(code);
}

enum status store_lmdb_view_new(struct store_lmdb *lmdb, struct store_lmdb_view **ret)
{
    struct store_lmdb_view *view = kv_alloc_zero(1, sizeof(*view));
    view->lmdb = lmdb;
    enum status status = view_begin(view);
    if (status == STATUS_OK) {
        status = store_lmdb_head_get(lmdb, view->txn, lmdb->handles.head, &view->head);
    }
    status = status != STATUS_OK ? status : view_open_cursors(view);
    if (status != STATUS_OK) {
        store_lmdb_view_destroy(&view);
        return status;
    }
    store_lmdb_fetch_open(view);
    *ret = view;
    return STATUS_OK;
}

void store_lmdb_view_destroy(struct store_lmdb_view **view)
{
    if (*view == NULL) {
        return;
    }
    for (uint32_t t = 0; t < STORE_LMDB_SUMS_MAX; t++) {
        mdb_cursor_close((*view)->tables[t].probe); /* takes NULL */
        mdb_cursor_close((*view)->tables[t].scan);
    }
    if ((*view)->txn != NULL) {
        mdb_txn_abort((*view)->txn);
        pthread_mutex_lock(&(*view)->lmdb->reading);
        (*view)->lmdb->views[(*view)->place - 1] = 0;
        pthread_mutex_unlock(&(*view)->lmdb->reading);
    }
    kv_free(*view);
    *view = NULL;
}

uint64_t store_lmdb_view_generation(const struct store_lmdb_view *view)
{
    return view->head.generation;
}

bool store_lmdb_view_is_padded(const struct store_lmdb_view *view)
{
    return view->head.padded;
}

bool store_lmdb_view_is_checked(const struct store_lmdb_view *view)
{
    return view->head.checked;
}

/* ---- Blobs ---- */

static enum status view_piece(struct store_lmdb_view *view, const char *name, uint32_t number,
                              struct kv_map_row *ret)
{
    struct store_lmdb_blob_key key;
    store_lmdb_blob_key(name, number, &key);
    struct store_lmdb_table *table = &view->tables[view->lmdb->options.table_count];
    const enum status status = view_get(table, kv_slice_of(key.bytes, key.size), ret);
    return status != STATUS_OK ? status : view_read(table, ret);
}

enum status store_lmdb_view_piece(struct store_lmdb_view *view, const char *name, uint32_t number,
                                  kv_slice *ret, uint64_t *ret_total)
{
    struct kv_map_row piece;
    const enum status status = view_piece(view, name, number, &piece);
    if (status == STATUS_OK) {
        *ret = piece.value;
        *ret_total = piece.version.clock.value;
    }
    return status;
}

enum status store_lmdb_view_blob(struct store_lmdb_view *view, const char *name,
                                 struct kv_buffer *ret)
{
    const size_t before = ret->size;
    struct kv_map_row piece;
    enum status status = view_piece(view, name, 0, &piece);
    if (status != STATUS_OK) {
        return status;
    }
    const uint64_t size = piece.version.clock.value;
    for (uint32_t number = 1; status == STATUS_OK; number++) {
        if (piece.version.clock.value != size || piece.value.size > size - (ret->size - before) ||
            (piece.value.size == 0 && size > 0)) {
            status = STATUS_CORRUPT;
            break;
        }
        kv_buffer_append(ret, piece.value.data, piece.value.size);
        if (ret->size - before == size) {
            return STATUS_OK;
        }
        status = view_piece(view, name, number, &piece);
    }
    ret->size = before;
    return status == STATUS_NOT_FOUND ? STATUS_CORRUPT : status; /* a piece is missing */
}
