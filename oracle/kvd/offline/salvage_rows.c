/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_rows: makes an intact checkpoint of a damaged one.
 *
 * SR1. Every row that verifies is kept. Between two of them, where the file has a gap, rows come
 *      from the group's other checkpoints, or else from the backup.
 * SR2. Those are of other moments. So a table counts as complete only if it then has the count and
 *      digest that were written. Otherwise its gaps are reported. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "oracle/kvd/offline/check.h"
#include "oracle/kvd/offline/salvage_internal.h"
#include "oracle/kvd/replica/application.h"
#include "partition/kv/kv_internal.h"
#include "partition/store/store_lmdb_mend.h"

/* A gap with this as its table stands for lost blobs. */
static const char blobs[] = "blobs";

struct bound {
    uint8_t bytes[KV_KEY_BYTES_MAX];
    size_t size; /* 0: there is none */
};

/* The keys between two rows that verify. */
struct gap {
    const char *table;
    struct bound after, before;
    uint64_t taken; /* rows from elsewhere */
};

/* The repair of one table. */
struct repair {
    struct salvage *salvage;
    kv_group_id group;
    const char *scratch;
    uint32_t table;
    struct store_sum written, kept;
    struct bound last;     /* key that was kept */
    struct kv_buffer gaps; /* struct gap, ascending */
    bool is_in_gap;        /* the last one has no end yet */
    size_t next_gap;       /* the first one that is not below a donor's row */
    struct store *offered; /* one donor's rows in the gaps */
    struct store *taken;
    struct store_cursor cursor; /* over `taken`, while the new table is written */
    struct kv_map_row next_taken;
    bool has_taken;
    struct store_lmdb_write *write;
};

static kv_slice key_of(const struct bound *bound)
{
    return kv_slice_of(bound->bytes, bound->size);
}

static struct gap *gap_at(const struct kv_buffer *gaps, size_t i)
{
    return i < gaps->size / sizeof(struct gap) ? (struct gap *)(void *)gaps->data + i : NULL;
}

static enum status open_view(const struct salvage *salvage, kv_group_id group, const char *path,
                             kv_node_id node, bool headless, struct store_lmdb **ret_lmdb,
                             struct store_lmdb_view **ret)
{
    struct store_lmdb_options options = check_options(path, salvage->identity.cluster, group, node);
    options.lenient = true;
    options.headless = headless;
    const enum status status = store_lmdb_open(&options, ret_lmdb);
    return status != STATUS_OK ? status : store_lmdb_view_new(*ret_lmdb, ret);
}

/* ---- Finding the gaps, and rows for them ---- */

static void survey_row(void *context, const struct kv_map_row *row)
{
    struct repair *repair = context;
    if (row == NULL && !repair->is_in_gap) {
        kv_buffer_append(&repair->gaps, &(struct gap){.after = repair->last}, sizeof(struct gap));
    }
    if (row != NULL) {
        memcpy(repair->last.bytes, row->key.data, row->key.size);
        repair->last.size = row->key.size;
        repair->kept.count++;
        repair->kept.digest += row->hash;
        kv_clock *cut = &repair->salvage->cut.clock; /* The mark, which bounds it, may be lost. */
        cut->value = MAX(cut->value, row->version.clock.value + 1);
    }
    if (row != NULL && repair->is_in_gap) {
        gap_at(&repair->gaps, repair->gaps.size / sizeof(struct gap) - 1)->before = repair->last;
    }
    repair->is_in_gap = row == NULL;
}

/* Return the gap that has a key, or NULL. Keys ascend since next_gap was 0. */
static struct gap *gap_of(struct repair *repair, kv_slice key)
{
    struct gap *gap;
    while ((gap = gap_at(&repair->gaps, repair->next_gap)) != NULL && gap->before.size > 0 &&
           kv_slice_compare(key, key_of(&gap->before)) >= 0) {
        repair->next_gap++;
    }
    return gap != NULL && kv_slice_compare(key, key_of(&gap->after)) > 0 ? gap : NULL;
}

static void offer_row(void *context, const struct kv_map_row *row)
{
    struct repair *repair = context;
    if (row != NULL && gap_of(repair, row->key) != NULL) {
        store_put(repair->offered, row->key, row->value, row->version);
    }
}

/* [SR2] A table is complete only with its written count and digest. */
static bool completes(const struct repair *repair, const struct store *rows)
{
    return repair->kept.count + store_count(rows) == repair->written.count &&
           repair->kept.digest + store_digest(rows) == repair->written.digest;
}

static void ask_donor(struct repair *repair, const char *path, kv_node_id node)
{
    struct store_lmdb *lmdb = NULL;
    struct store_lmdb_view *view = NULL;
    struct store_cursor cursor;
    struct kv_map_row row;
    if (completes(repair, repair->taken)) {
        return;
    }
    store_clear(repair->offered, NULL);
    repair->next_gap = 0;
    if (open_view(repair->salvage, repair->group, path, node, /* headless */ false, &lmdb, &view) ==
        STATUS_OK) {
        (void)store_lmdb_rescue(view, repair->table, offer_row, repair);
    }
    store_lmdb_view_destroy(&view);
    store_lmdb_close(&lmdb);
    if (completes(repair, repair->offered)) {
        store_clear(repair->taken, NULL);
    }
    for (store_seek(repair->offered, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        if (!store_get(repair->taken, row.key, &(struct kv_map_row){0})) {
            store_put(repair->taken, row.key, row.value, row.version);
        }
    }
}

static void ask_backup(void *context, struct salvage_member *snapshot)
{
    ask_donor(context, snapshot->directory, SALVAGE_NODE);
}

/* [SR1] Checkpoints in use come first, and then quarantined ones from the newest on. */
static enum status ask_donors(struct repair *repair)
{
    struct salvage *salvage = repair->salvage;
    struct file_path path;
    for (uint32_t round = 0; round <= CHECK_QUARANTINED_MAX; round++) {
        for (uint32_t i = 0; i < salvage->directory_count; i++) {
            if (check_find_state(salvage->directories[i], repair->group, salvage_newest(round),
                                 &path)) {
                ask_donor(repair, path.text, salvage->nodes[i]);
            }
        }
    }
    if (completes(repair, repair->taken) || salvage->fill.path == NULL ||
        repair->group.value > salvage->fill.head.partitions) {
        return STATUS_OK;
    }
    return salvage_fill_visit(salvage, repair->group.value, repair->scratch, ask_backup, repair);
}

/* ---- Writing ---- */

/* Write the taken rows below a key, or all that are left if it is NULL. */
static void write_taken(struct repair *repair, const kv_slice *below)
{
    const struct kv_map_row *row = &repair->next_taken;
    while (repair->has_taken && (below == NULL || kv_slice_compare(row->key, *below) < 0)) {
        store_lmdb_write_row(repair->write, repair->table, row);
        gap_of(repair, row->key)->taken++;
        repair->has_taken = store_next(&repair->cursor, &repair->next_taken);
    }
}

static void write_row(void *context, const struct kv_map_row *row)
{
    struct repair *repair = context;
    if (row != NULL) {
        write_taken(repair, &row->key);
        store_lmdb_write_row(repair->write, repair->table, row);
    }
}

/* Append the gaps to *ret_gaps unless the table is complete. `name` is a fixed string. */
static enum status repair_table(struct repair *repair, struct store_lmdb_view *view,
                                const char *name, struct kv_buffer *ret_gaps)
{
    repair->offered = store_new();
    repair->taken = store_new();
    repair->written = store_lmdb_rescue(view, repair->table, survey_row, repair);
    const enum status status = ask_donors(repair);
    repair->next_gap = 0;
    store_seek(repair->taken, (kv_slice){0}, &repair->cursor);
    repair->has_taken = store_next(&repair->cursor, &repair->next_taken);
    const bool is_complete = completes(repair, repair->taken);
    if (is_complete || name != blobs) { /* Pieces of different moments make no blob. */
        (void)store_lmdb_rescue(view, repair->table, write_row, repair);
        write_taken(repair, NULL);
    }
    if (!is_complete && name != blobs) {
        if (repair->gaps.size == 0) { /* only the digest shows it, as after a lost write */
            kv_buffer_append(&repair->gaps, &(struct gap){0}, sizeof(struct gap));
        }
        for (size_t i = 0; gap_at(&repair->gaps, i) != NULL; i++) {
            gap_at(&repair->gaps, i)->table = name;
        }
        kv_buffer_append(ret_gaps, repair->gaps.data, repair->gaps.size);
    }
    store_destroy(&repair->offered);
    store_destroy(&repair->taken);
    kv_buffer_close(&repair->gaps);
    return status;
}

static enum status repair_tables(struct repair start, struct store_lmdb_view *view,
                                 const struct store_lmdb_options *options,
                                 struct kv_buffer *ret_gaps)
{
    enum status status = STATUS_OK;
    for (uint32_t t = 0; t <= options->table_count && status == STATUS_OK; t++) {
        struct repair repair = start;
        repair.table = t;
        status = repair_table(&repair, view, t < options->table_count ? options->tables[t] : blobs,
                              ret_gaps);
    }
    return status;
}

static enum status copy_view(struct salvage *salvage, kv_group_id group,
                             const struct salvage_copying *copying, struct store_lmdb_view *view,
                             bool headless, struct kv_buffer *ret_gaps)
{
    struct store_lmdb_options options =
        check_options(copying->to, salvage->identity.cluster, group, copying->to_node);
    struct repair repair = {.salvage = salvage, .group = group, .scratch = salvage->scratch};
    struct store_lmdb *lmdb = NULL;
    bool is_made_up = false;
    options.read_only = false;
    options.map_bytes = APPLICATION_STATE_BYTES;
    file_remove_tree(copying->to);
    kv_buffer_clear(ret_gaps);
    enum status status = store_lmdb_open(&options, &lmdb);
    status = status != STATUS_OK ? status : store_lmdb_write_new(lmdb, &repair.write);
    if (status == STATUS_OK && store_lmdb_view_is_padded(view)) {
        store_lmdb_write_pad(repair.write);
    }
    if (status == STATUS_OK && store_lmdb_view_is_checked(view)) {
        store_lmdb_write_check(repair.write);
    }
    status = status != STATUS_OK ? status : repair_tables(repair, view, &options, ret_gaps);
    status = status != STATUS_OK ? status : store_lmdb_write_commit(&repair.write, &(uint64_t){0});
    if (status == STATUS_OK) {
        status = salvage_blobs(salvage, group, copying->source, view, lmdb, &is_made_up);
    }
    if (is_made_up) {
        kv_buffer_append(ret_gaps, &(struct gap){.table = blobs}, sizeof(struct gap));
    }
    if (is_made_up && headless) { /* No sum is left that could show a missing row. */
        kv_buffer_append(ret_gaps, &(struct gap){.table = options.tables[0]}, sizeof(struct gap));
    }
    store_lmdb_write_abort(&repair.write);
    store_lmdb_close(&lmdb);
    return status;
}

/* These are the ways to read a damaged file, the best one first. */
static const struct way {
    bool mends, headless, older;
} ways[] = {{.mends = false},
            {.mends = true},
            {.mends = true, .headless = true},
            {.mends = true, .older = true}};

enum status salvage_rows(struct salvage *salvage, kv_group_id group,
                         const struct salvage_copying *copying, struct kv_buffer *ret_gaps)
{
    char mended[SALVAGE_PATH_BYTES];
    enum status status = STATUS_CORRUPT;
    (void)snprintf(mended, sizeof mended, "%.4000s/mended", salvage->scratch);
    for (size_t i = 0; i < sizeof ways / sizeof ways[0] && status == STATUS_CORRUPT; i++) {
        const struct way *way = &ways[i];
        struct store_lmdb *damaged = NULL;
        struct store_lmdb_view *view = NULL;
        status = way->mends ? store_lmdb_mend(copying->from, mended, way->older) : STATUS_OK;
        if (status == STATUS_OK) {
            status = open_view(salvage, group, way->mends ? mended : copying->from,
                               copying->from_node, way->headless, &damaged, &view);
        }
        if (status == STATUS_OK && store_lmdb_view_generation(view) == 0) {
            status = way->older ? STATUS_CORRUPT : STATUS_NOT_FOUND;
        }
        if (status == STATUS_OK) {
            status = copy_view(salvage, group, copying, view, way->headless, ret_gaps);
        }
        store_lmdb_view_destroy(&view);
        store_lmdb_close(&damaged);
        file_remove_tree(mended);
    }
    return status;
}

/* ---- What the gaps leave behind ---- */

static void print_bound(const char *word, const struct bound *bound)
{
    if (bound->size > 0) {
        printf(" %s '", word);
        salvage_print_key(key_of(bound));
        putchar('\'');
    }
}

void salvage_rows_tell(kv_group_id group, const struct kv_buffer *gaps)
{
    const struct gap *gap;
    for (size_t i = 0; (gap = gap_at(gaps, i)) != NULL; i++) {
        if (gap->table == blobs) {
            printf(
                "group %u: the checkpoint's bookkeeping is lost, but not its rows. COMMANDS THAT "
                "WERE UNDER WAY THEN MAY BE LOST OR REPEATED, and later procedure calls may be "
                "lost. After the restore, set TTLs again and repeat 'kvctl procedures use'.\n",
                (unsigned)group.value);
            continue;
        }
        printf("group %u: gap in table %s: all keys", (unsigned)group.value, gap->table);
        print_bound("after", &gap->after);
        print_bound("before", &gap->before);
        printf(" MAY BE MISSING OR WRONG; rows taken there from other checkpoints or the backup: "
               "%" PRIu64 "\n",
               gap->taken);
    }
}

void salvage_rows_rebind(struct salvage *salvage, uint32_t group)
{
    struct kv_machine *machine = salvage_partition(salvage, group);
    struct store *bound = store_new(); /* a store must not change under its cursor */
    struct store_cursor cursor;
    struct kv_map_row row;
    for (store_seek(machine->bonds.of_keys, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        store_put(bound, row.key, row.value, row.version);
    }
    for (store_seek(bound, (kv_slice){0}, &cursor); store_next(&cursor, &row);) {
        const struct kv_bond bond = store_stat(machine->rows, row.key, &(struct kv_map_row){0})
                                        ? kv_bond_of(&machine->bonds, row.key)
                                        : KV_BOND_NONE;
        kv_bind(machine, row.key, row.version, &bond);
    }
    store_destroy(&bound);
}
