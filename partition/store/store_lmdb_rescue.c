/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_rescue: reads whatever rows of a damaged table still verify.
 *
 * It believes a page's header as little as it can, because the rows have their own checksums. It
 * first ignores the separators too: if the table's sum then comes out right, only they were
 * damaged. Otherwise they keep out the rows of pages to which a damaged pointer leads. */
#include "partition/store/store_lmdb_page.h"

struct rescue {
    struct store_lmdb_table *table;
    store_lmdb_rescuer *visit; /* NULL: only the sum is wanted */
    void *context;
    bool has_gaps;
    uint64_t pages_left; /* ends a cycle */
    uint8_t last[KV_KEY_BYTES_MAX];
    size_t last_size;
    struct store_sum sum;
};

/* The arguments of a read of the map. */
struct reading {
    const struct store_lmdb_table *table;
    uint64_t number;
    uint8_t *page; /* a copy */
    struct store_lmdb_step step;
    struct kv_map_row row;
};

static void note_gap(const struct rescue *rescue)
{
    if (rescue->has_gaps && rescue->visit != NULL) {
        rescue->visit(rescue->context, NULL);
    }
}

static enum status copy_page(void *context)
{
    const struct reading *reading = context;
    const struct store_lmdb_view *view = reading->table->view;
    memcpy(reading->page, store_lmdb_page_at(view, reading->number), view->page_bytes);
    return STATUS_OK;
}

static enum status read_row(void *context)
{
    struct reading *reading = context;
    const enum status status = store_lmdb_row_at(reading->table, &reading->step, &reading->row);
    return status != STATUS_OK || reading->row.unread == NULL
               ? status
               : store_lmdb_record_read(&reading->row);
}

/* Set the number of nodes with which a page is whole, or else the one that its header names.
 * Returns whether it is whole. */
static bool count_nodes(const struct store_lmdb_table *table, struct store_lmdb_step *step,
                        bool leaf)
{
    const struct store_lmdb_page header = store_lmdb_page_header(step->page);
    const uint32_t most = (uint32_t)((table->view->page_bytes - sizeof header) /
                                     (sizeof(uint16_t) + sizeof(struct store_lmdb_node)));
    const uint32_t named = (uint32_t)((header.gap_from - sizeof header) / sizeof(uint16_t));
    for (uint32_t tried = 0; tried <= most; tried++) {
        step->count = tried == 0 ? named : tried;
        if (step->count <= most && store_lmdb_page_is_whole(table, step, leaf)) {
            return true;
        }
    }
    step->count = named <= most ? named : 0;
    return false;
}

static void rescue_row(struct rescue *rescue, struct reading *reading, kv_slice low, kv_slice high)
{
    const struct kv_map_row *row = &reading->row;
    if (store_lmdb_call(read_row, reading) != STATUS_OK ||
        kv_slice_compare(row->key, kv_slice_of(rescue->last, rescue->last_size)) <= 0 ||
        (rescue->has_gaps && (kv_slice_compare(row->key, low) < 0 ||
                              (high.size > 0 && kv_slice_compare(row->key, high) >= 0)))) {
        note_gap(rescue);
        return;
    }
    memcpy(rescue->last, row->key.data, row->key.size);
    rescue->last_size = row->key.size;
    rescue->sum.count++;
    rescue->sum.digest += row->hash;
    if (rescue->visit != NULL) {
        rescue->visit(rescue->context, row);
    }
}

/* The page's keys should lie in [low, high). An empty bound is none. */
// NOLINTNEXTLINE(misc-no-recursion): STORE_LMDB_LEVELS_MAX bounds it.
static void rescue_page(struct rescue *rescue, uint64_t number, uint32_t level, kv_slice low,
                        kv_slice high)
{
    const struct store_lmdb_table *table = rescue->table;
    struct reading reading = {
        .table = table, .number = number, .page = kv_alloc_zero(1, table->view->page_bytes)};
    struct store_lmdb_step *step = &reading.step;
    step->page = reading.page;
    const bool is_read = level < STORE_LMDB_LEVELS_MAX && rescue->pages_left > 0 &&
                         store_lmdb_page_is_used(table->view, number) &&
                         store_lmdb_call(copy_page, &reading) == STATUS_OK;
    struct store_lmdb_page header = store_lmdb_page_header(reading.page);
    const bool leaf = header.flags == STORE_LMDB_LEAF ||
                      (header.flags != STORE_LMDB_BRANCH && level + 1 >= table->levels);
    const bool is_whole = is_read && count_nodes(table, step, leaf);
    rescue->pages_left -= is_read ? 1 : 0;
    header.gap_to = 0; /* so that it excludes no node */
    memcpy(reading.page, &header, sizeof header);
    for (step->at = 0; step->at < step->count; step->at++) {
        if (leaf) {
            rescue_row(rescue, &reading, low, high);
        } else {
            const bool is_last = step->at + 1 == step->count;
            rescue_page(rescue, store_lmdb_child(table->view, step), level + 1,
                        step->at == 0 ? low : store_lmdb_key_at(table, step, step->at),
                        is_last ? high : store_lmdb_key_at(table, step, step->at + 1));
        }
    }
    if (!is_whole) {
        note_gap(rescue);
    }
    kv_free(reading.page);
}

static struct store_sum rescue_table(struct rescue rescue)
{
    rescue.pages_left = rescue.table->view->pages;
    rescue_page(&rescue, rescue.table->root, 0, (kv_slice){0}, (kv_slice){0});
    return rescue.sum;
}

struct store_sum store_lmdb_rescue(struct store_lmdb_view *view, uint32_t table,
                                   store_lmdb_rescuer *visit, void *context)
{
    KV_ASSERT(table <= view->lmdb->options.table_count);
    struct rescue rescue = {.table = &view->tables[table], .context = context};
    const struct store_sum written = view->head.sums[table];
    if (written.count > 0) {
        rescue.has_gaps = !store_sum_equal(rescue_table(rescue), written);
        rescue.visit = visit;
        (void)rescue_table(rescue);
    }
    return written;
}

/* A row's hash covers its key, so it verifies only with the right padding. */
enum status store_lmdb_rescue_head(struct store_lmdb_view *view)
{
    uint64_t rows = 0;
    for (uint32_t padded = 0; padded <= 1 && rows == 0; padded++) {
        view->head = (struct store_lmdb_head){.generation = 1, .padded = padded == 1};
        for (uint32_t t = 0; t <= view->lmdb->options.table_count; t++) {
            view->tables[t].padding = padded * STORE_LMDB_PADDING_BYTES;
            view->head.sums[t] =
                rescue_table((struct rescue){.table = &view->tables[t], .has_gaps = true});
            rows += view->head.sums[t].count;
        }
    }
    return rows > 0 ? STATUS_OK : STATUS_CORRUPT;
}
