/* SPDX-License-Identifier: Apache-2.0 */
/* load: writes the initial data, after clause 4.3 of TPC-C.
 *
 * The setup row is written first, with the sizes, and counts the runs once the load is complete.
 * The data depend only on the sizes, so an interrupted load is repaired by repeating it. */
#include <inttypes.h>
#include <string.h>

#include "bench/tpcc/tpcc.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"

/* One transaction writes this many rows. */
#define BATCH_ROWS    1000

#define FIRST_PAYMENT 1000
#define LOAD_TIME     1700000000
#define HOW_TO_DELETE "delete them with: kvctl delete --prefix '" TPCC_PREFIX "'"

static const struct tpcc_sizes DEFAULT_SIZES = {.warehouses = 4, .customers = 300, .items = 10000};

struct loader {
    struct tpcc_run *run;
    struct tpcc_sizes sizes;
    struct kv_prng prng;
    bool has_failed;
    uint64_t progress_due_us;
    int64_t written;
    uint32_t count;
    struct tpcc_row rows[BATCH_ROWS];
};

static enum tpcc_outcome write_batch(struct tpcc_tx *tx, void *context)
{
    const struct loader *loader = context;
    for (uint32_t i = 0; i < loader->count; i++) {
        tpcc_put(tx, &loader->rows[i]);
    }
    return TPCC_COMMITTED;
}

static void flush(struct loader *loader)
{
    const struct tpcc_run *run = loader->run;
    if (!loader->has_failed &&
        run->store->transact(run->tx, TPCC_READ_WRITE, write_batch, loader) != TPCC_COMMITTED) {
        loader->has_failed = true;
    }
    loader->written += loader->count;
    loader->count = 0;
    if (!loader->has_failed && kv_monotonic_us() >= loader->progress_due_us) {
        fprintf(stderr,
                "kvbench: loading warehouse %" PRId64 " of %" PRId64 "; %" PRId64 " rows so far\n",
                loader->rows[0].key.warehouse, loader->sizes.warehouses, loader->written);
        loader->progress_due_us = kv_monotonic_us() + KV_US_PER_S;
    }
}

static int64_t draw(struct loader *loader, int64_t low, int64_t high)
{
    return tpcc_draw(&loader->prng, low, high);
}

/* Add a row with a random text. The caller may set its numbers until the next call. */
static struct tpcc_row *add(struct loader *loader, struct tpcc_key key)
{
    if (loader->count == BATCH_ROWS) {
        flush(loader);
    }
    struct tpcc_row *row = &loader->rows[loader->count++];
    const size_t size = tpcc_text_size(key.table);
    *row = (struct tpcc_row){.key = key};
    for (size_t i = 0; i < size; i++) {
        row->text[i] = (char)('a' + kv_prng_next(&loader->prng) % 26);
    }
    return row;
}

static void add_random(struct loader *loader, struct tpcc_key key, int64_t low, int64_t high)
{
    struct tpcc_row *row = add(loader, key);
    row->numbers[0] = draw(loader, low, high);
}

static void load_customer(struct loader *loader, int64_t w, int64_t d, int64_t c)
{
    const int64_t last_name =
        c <= tpcc_last_names(&loader->sizes)
            ? c
            : tpcc_draw_last_name(&loader->prng, &loader->sizes, /* is_loading */ true);
    add(loader, TPCC_KEY(TPCC_BY_NAME, w, d, last_name, c));

    struct tpcc_row *row = add(loader, TPCC_KEY(TPCC_CUSTOMER, w, d, c));
    row->customer.last_name = last_name;
    row->customer.discount = draw(loader, 0, 5000);
    row->customer.has_bad_credit = draw(loader, 1, 10) == 1;

    row = add(loader, TPCC_KEY(TPCC_ACCOUNT, w, d, c));
    row->account.balance = -FIRST_PAYMENT;
    row->account.paid = FIRST_PAYMENT;
    row->account.payments = 1;

    row = add(loader, TPCC_KEY(TPCC_HISTORY, w, d, c, 1));
    row->history.warehouse = w;
    row->history.district = d;
    row->history.amount = FIRST_PAYMENT;
    row->history.time = LOAD_TIME;
}

static void load_order(struct loader *loader, int64_t w, int64_t d, int64_t o)
{
    /* A prime factor above the number of customers gives each of them one order. */
    const int64_t c = o * 7919 % loader->sizes.customers + 1;
    const bool is_delivered = o <= tpcc_delivered_at_first(&loader->sizes);
    const int64_t lines = draw(loader, 5, TPCC_LINES_MAX);
    int64_t amount = 0;
    for (int64_t line = 1; line <= lines; line++) {
        struct tpcc_row *row = add(loader, TPCC_KEY(TPCC_LINE, w, d, o, line));
        row->line.item = draw(loader, 1, loader->sizes.items);
        row->line.supplier = w;
        row->line.quantity = 5;
        row->line.amount = is_delivered ? 0 : draw(loader, 1, 999999);
        row->line.delivery_time = is_delivered ? LOAD_TIME : 0;
        amount += row->line.amount;
    }
    struct tpcc_row *row = add(loader, TPCC_KEY(TPCC_ORDER, w, d, o));
    row->order.customer = c;
    row->order.lines = lines;
    row->order.amount = amount;
    row->order.time = LOAD_TIME;
    row->order.carrier = is_delivered ? draw(loader, 1, 10) : 0;
    add(loader, TPCC_KEY(TPCC_BY_CUSTOMER, w, d, c, o));
    if (!is_delivered) {
        add(loader, TPCC_KEY(TPCC_UNDELIVERED, w, d, o));
    }
}

static void load_warehouse(struct loader *loader, int64_t w)
{
    const int64_t customers = loader->sizes.customers;
    const int64_t district_paid = customers * FIRST_PAYMENT;
    KV_ASSERT(customers <= TPCC_CUSTOMERS_FULL);
    kv_prng_init(&loader->prng, 0); /* All warehouses have the same items. */
    for (int64_t item = 1; item <= loader->sizes.items; item++) {
        add_random(loader, TPCC_KEY(TPCC_ITEM, w, item), 100, 10000);
    }
    kv_prng_init(&loader->prng, (uint64_t)w);
    for (int64_t item = 1; item <= loader->sizes.items; item++) {
        add_random(loader, TPCC_KEY(TPCC_STOCK, w, item), 10, 100);
    }
    add_random(loader, TPCC_KEY(TPCC_WAREHOUSE, w), 0, 2000);
    add(loader, TPCC_KEY(TPCC_WAREHOUSE_PAID, w))->paid = TPCC_DISTRICTS * district_paid;
    for (int64_t d = 1; d <= TPCC_DISTRICTS; d++) {
        add_random(loader, TPCC_KEY(TPCC_DISTRICT, w, d), 0, 2000);
        add(loader, TPCC_KEY(TPCC_DISTRICT_PAID, w, d))->paid = district_paid;
        add(loader, TPCC_KEY(TPCC_NEXT_ORDER, w, d))->next_order = customers + 1;
        for (int64_t id = 1; id <= customers; id++) {
            load_customer(loader, w, d, id);
            load_order(loader, w, d, id);
        }
    }
    flush(loader);
}

static bool load_all(struct tpcc_run *run)
{
    struct loader *loader = kv_alloc_zero(1, sizeof *loader);
    loader->run = run;
    loader->sizes = run->settings.sizes;
    loader->progress_due_us = UINT64_MAX;
    add(loader, TPCC_KEY(TPCC_SETUP, 0))->setup.sizes = loader->sizes;
    flush(loader);
    loader->progress_due_us = 0;
    for (int64_t w = 1; w <= loader->sizes.warehouses && !loader->has_failed; w++) {
        load_warehouse(loader, w);
    }
    const bool is_loaded = !loader->has_failed;
    kv_free(loader);
    return is_loaded;
}

/* The setup row has the lowest key, so any other first row means that the keys are not ours. */
static enum tpcc_outcome read_setup(struct tpcc_tx *tx, void *context)
{
    struct tpcc_row *row = context;
    const struct tpcc_sizes *sizes = &row->setup.sizes;
    const struct tpcc_scan first = {.limit = 1};
    uint32_t count = 0;
    if (!tx->store->scan(tx, TPCC_PREFIX, TPCC_PREFIX_END, &first, row, &count)) {
        return TPCC_FAILED;
    }
    if (count > 0 &&
        (row->key.table != TPCC_SETUP || sizes->warehouses < 1 ||
         sizes->warehouses > TPCC_TERMINALS_MAX || sizes->customers < TPCC_CUSTOMERS_MIN ||
         sizes->customers > TPCC_CUSTOMERS_FULL || sizes->items < TPCC_ITEMS_MIN ||
         sizes->items > TPCC_ITEMS_FULL)) {
        tpcc_note_damage(tx, TPCC_KEY(TPCC_SETUP, 0), "is missing or malformed");
        return TPCC_FAILED;
    }
    return TPCC_COMMITTED;
}

static enum tpcc_outcome number_run(struct tpcc_tx *tx, void *context)
{
    struct tpcc_run *run = context;
    struct tpcc_row row = {.key = TPCC_KEY(TPCC_SETUP, 0)};
    if (!tpcc_get(tx, &row, 1, TPCC_FOR_UPDATE)) {
        return TPCC_FAILED;
    }
    row.setup.runs++;
    run->number = row.setup.runs;
    tpcc_put(tx, &row);
    return TPCC_COMMITTED;
}

static bool settle_sizes(struct tpcc_settings *settings, const struct tpcc_row *setup)
{
    const bool has_data = setup->state == TPCC_PRESENT;
    const struct tpcc_sizes *given = has_data ? &setup->setup.sizes : &DEFAULT_SIZES;
    struct tpcc_sizes *sizes = &settings->sizes;
    sizes->warehouses = sizes->warehouses == 0 ? given->warehouses : sizes->warehouses;
    sizes->customers = sizes->customers == 0 ? given->customers : sizes->customers;
    sizes->items = sizes->items == 0 ? given->items : sizes->items;
    if (has_data && memcmp(sizes, given, sizeof *sizes) != 0) {
        fprintf(stderr,
                "kvbench: the store has data for --warehouses %" PRId64 " --customers %" PRId64
                " --items %" PRId64 "; use these data, or " HOW_TO_DELETE "\n",
                given->warehouses, given->customers, given->items);
        return false;
    }
    if (sizes->warehouses * settings->terminals > TPCC_TERMINALS_MAX) {
        fprintf(stderr,
                "kvbench: at most %d terminals can run in all; lower --terminals to %" PRId64 "\n",
                TPCC_TERMINALS_MAX, TPCC_TERMINALS_MAX / sizes->warehouses);
        return false;
    }
    return true;
}

static enum bench_end explain_failure(struct tpcc_tx *tx)
{
    kv_text_tame(tx->error);
    if (tx->met_damage) {
        fprintf(stderr,
                "kvbench: the keys that begin with " TPCC_PREFIX
                " are not this benchmark's data: %s; "
                "use another cluster, or " HOW_TO_DELETE "\n",
                tx->error);
    } else {
        fprintf(stderr, "kvbench: cannot load the data: %s; run this again to retry\n", tx->error);
    }
    return BENCH_END_UNAVAILABLE;
}

enum bench_end tpcc_load(struct tpcc_run *run)
{
    const struct tpcc_store *store = run->store;
    struct tpcc_row setup = {0};
    if (store->transact(run->tx, TPCC_SNAPSHOT, read_setup, &setup) != TPCC_COMMITTED) {
        return explain_failure(run->tx);
    }
    if (!settle_sizes(&run->settings, &setup)) {
        return BENCH_END_USAGE;
    }
    const bool will_load = setup.setup.runs == 0;
    if (store->prepare != NULL) {
        const enum bench_end end =
            store->prepare(run->tx, run->settings.sizes.warehouses, will_load);
        if (end != BENCH_END_OK) {
            return end;
        }
    }
    if (setup.state == TPCC_PRESENT) {
        fputs(will_load ? "kvbench: the last load did not finish; loading again\n"
                        : "kvbench: continuing with the data of an earlier run\n",
              stderr);
    }
    if (will_load && !load_all(run)) {
        return explain_failure(run->tx);
    }
    if (store->transact(run->tx, TPCC_READ_WRITE, number_run, run) != TPCC_COMMITTED) {
        return explain_failure(run->tx);
    }
    return BENCH_END_OK;
}
