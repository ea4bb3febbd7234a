/* SPDX-License-Identifier: Apache-2.0 */
/* check: reads all data in one snapshot, and checks them by double-entry bookkeeping.
 *
 * Every rule says that two sums are equal for some subject, such as a district. Each row posts its
 * part of one side as positive, and of the other as negative. A sum that does not end as zero is a
 * violation. The numbered conditions are those of clause 3.3.2 of TPC-C.
 *
 * A request in doubt may commit at any time, but the snapshot has all of its writes or none. */
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "bench/tpcc/tpcc.h"
#include "multicast/base/assert.h"

/* Entries are added up when their size has doubled, and grown by this much. */
#define ENTRIES_BYTES_MIN (1 << 20)

#define RULE_MAP(X)                                                                                \
    X(DISTRICT_TOTALS, "differs from the sum of its districts (condition 1)")                      \
    X(ORDER_IDS, "breaks the sequence of order ids (condition 2)")                                 \
    X(OLDEST_FIRST, "was delivered before an older order (condition 3)")                           \
    X(QUEUE, "must be either delivered or queued (condition 5)")                                   \
    X(LINE_COUNT, "has a wrong number of lines (conditions 4 and 6)")                              \
    X(LINES_DELIVERED, "was not delivered together with its lines (condition 7)")                  \
    X(HISTORY, "differs from the history of payments (conditions 8 to 10)")                        \
    X(DELIVERIES, "has a wrong number of deliveries (condition 11)")                               \
    X(BALANCE, "has a balance other than deliveries less payments (conditions 10 and 12)")         \
    X(AMOUNT, "has an amount other than the sum of its lines")                                     \
    X(PAYMENTS, "has a wrong number of payments")                                                  \
    X(SOLD, "has sold another quantity than was ordered")                                          \
    X(EXISTS, "is missing, or should not exist")

enum rule {
#define X(name, text) name,
    RULE_MAP(X)
#undef X
};

static const char *const RULE_TEXTS[] = {
#define X(name, text) text,
    RULE_MAP(X)
#undef X
};

struct entry {
    enum rule rule;
    struct tpcc_key subject;
    uint64_t sum; /* may wrap, because a damaged row can have any number */
};

struct checker {
    struct tpcc_run *run;
    struct kv_buffer entries;
    size_t added_up_size;
    struct kv_buffer stored[TPCC_TERMINALS_MAX]; /* a count of rows for each receipt */
    bool follows_undelivered;
    struct tpcc_row page[TPCC_ROWS_MAX];
};

void tpcc_note_violation(struct tpcc_run *run, const char *text)
{
    if (run->violation_count < TPCC_VIOLATIONS_SHOWN) {
        char *kept = run->violations[run->violation_count];
        snprintf(kept, TPCC_ERROR_BYTES, "%s", text);
        kv_text_tame(kept);
    }
    run->violation_count++;
}

static int compare_entries(const void *left, const void *right)
{
    const struct entry *a = left, *b = right;
    if (a->rule != b->rule) {
        return a->rule < b->rule ? -1 : 1;
    }
    if (a->subject.table != b->subject.table) {
        return a->subject.table < b->subject.table ? -1 : 1;
    }
    if (a->subject.warehouse != b->subject.warehouse) {
        return a->subject.warehouse < b->subject.warehouse ? -1 : 1;
    }
    return memcmp(a->subject.ids, b->subject.ids, sizeof a->subject.ids);
}

/* Leave one entry for each sum that is not zero, and return their number. */
static size_t add_up(struct checker *checker)
{
    struct entry *entries = (void *)checker->entries.data;
    const size_t count = checker->entries.size / sizeof *entries;
    size_t kept = 0;
    KV_ASSERT(entries != NULL);
    qsort(entries, count, sizeof *entries, compare_entries);
    for (size_t i = 0; i < count; i++) {
        if (i + 1 < count && compare_entries(&entries[i], &entries[i + 1]) == 0) {
            entries[i + 1].sum += entries[i].sum;
        } else if (entries[i].sum != 0) {
            entries[kept++] = entries[i];
        }
    }
    checker->entries.size = kept * sizeof *entries;
    checker->added_up_size = checker->entries.size;
    return kept;
}

static void post(struct checker *checker, enum rule rule, struct tpcc_key subject, int64_t amount)
{
    const struct entry entry = {rule, subject, (uint64_t)amount};
    if (amount != 0) {
        kv_buffer_append(&checker->entries, &entry, sizeof entry);
    }
    if (checker->entries.size > 2 * checker->added_up_size + ENTRIES_BYTES_MIN) {
        add_up(checker);
    }
}

static void count_request(struct checker *checker, struct tpcc_key key, int64_t id)
{
    if (id <= 0 || id / TPCC_IDS_PER_RUN != checker->run->number) {
        return;
    }
    const struct kv_buffer *stored = &checker->stored[id % TPCC_TERMINALS_MAX];
    const size_t sequence = (size_t)(id % TPCC_IDS_PER_RUN / TPCC_TERMINALS_MAX);
    if (sequence >= stored->size) {
        post(checker, EXISTS, key, 1);
    } else if (stored->data[sequence] < UINT8_MAX) {
        stored->data[sequence]++;
    }
}

/* A warehouse's row calls for all its rows whose number never changes. */
static void post_warehouse(struct checker *checker, int64_t w)
{
    const struct tpcc_sizes *sizes = &checker->run->settings.sizes;
    for (int64_t item = 1; item <= sizes->items; item++) {
        post(checker, EXISTS, TPCC_KEY(TPCC_ITEM, w, item), -1);
        post(checker, EXISTS, TPCC_KEY(TPCC_STOCK, w, item), -1);
    }
    for (int64_t d = 1; d <= TPCC_DISTRICTS; d++) {
        post(checker, EXISTS, TPCC_KEY(TPCC_DISTRICT, w, d), -1);
        post(checker, DELIVERIES, TPCC_KEY(TPCC_DISTRICT, w, d), tpcc_delivered_at_first(sizes));
        for (int64_t c = 1; c <= sizes->customers; c++) {
            post(checker, EXISTS, TPCC_KEY(TPCC_CUSTOMER, w, d, c), -1);
        }
    }
}

static void post_order(struct checker *checker, const struct tpcc_row *row)
{
    const struct tpcc_key key = row->key;
    const int64_t w = key.warehouse, d = key.ids[0], o = key.ids[1], c = row->order.customer;
    count_request(checker, key, row->order.request);

    /* Each order calls for the next. The district's counter ends this chain, and begins it. */
    post(checker, ORDER_IDS, key, 1);
    post(checker, ORDER_IDS, TPCC_KEY(TPCC_ORDER, w, d, o + 1), -1);
    post(checker, LINE_COUNT, key, row->order.lines);
    post(checker, AMOUNT, key, row->order.amount);
    post(checker, EXISTS, TPCC_KEY(TPCC_BY_CUSTOMER, w, d, c, o), -1);
    if (row->order.carrier == 0) {
        post(checker, QUEUE, key, 1);
    } else {
        post(checker, OLDEST_FIRST, key, o > 1 && checker->follows_undelivered);
        post(checker, LINES_DELIVERED, key, row->order.lines);
        post(checker, DELIVERIES, TPCC_KEY(TPCC_DISTRICT, w, d), -1);
        post(checker, BALANCE, TPCC_KEY(TPCC_ACCOUNT, w, d, c), -row->order.amount);
    }
    checker->follows_undelivered = row->order.carrier == 0;
}

static void post_line(struct checker *checker, const struct tpcc_row *row)
{
    const int64_t o = row->key.ids[1];
    const struct tpcc_key order = TPCC_KEY(TPCC_ORDER, row->key.warehouse, row->key.ids[0], o);
    const struct tpcc_key stock = TPCC_KEY(TPCC_STOCK, row->line.supplier, row->line.item);
    post(checker, LINE_COUNT, order, -1);
    post(checker, AMOUNT, order, -row->line.amount);
    if (row->line.delivery_time != 0) {
        post(checker, LINES_DELIVERED, order, -1);
    }
    if (o > checker->run->settings.sizes.customers) { /* Loaded orders took no stock. */
        post(checker, SOLD, stock, -row->line.quantity);
    }
}

static void post_payment(struct checker *checker, const struct tpcc_row *row)
{
    const struct tpcc_key key = row->key;
    const struct tpcc_key account = TPCC_KEY(TPCC_ACCOUNT, key.warehouse, key.ids[0], key.ids[1]);
    const int64_t w = row->history.warehouse, d = row->history.district;
    count_request(checker, key, row->history.request);
    post(checker, HISTORY, TPCC_KEY(TPCC_WAREHOUSE_PAID, w), -row->history.amount);
    post(checker, HISTORY, TPCC_KEY(TPCC_DISTRICT_PAID, w, d), -row->history.amount);
    post(checker, HISTORY, account, -row->history.amount);
    post(checker, PAYMENTS, account, -1);
}

static void post_row(struct checker *checker, const struct tpcc_row *row)
{
    const struct tpcc_key key = row->key;
    const int64_t w = key.warehouse, d = key.ids[0], id = key.ids[1];
    switch (key.table) {
    case TPCC_WAREHOUSE:
        post(checker, EXISTS, key, 1);
        post_warehouse(checker, w);
        break;
    case TPCC_WAREHOUSE_PAID:
        post(checker, DISTRICT_TOTALS, key, row->paid);
        post(checker, HISTORY, key, row->paid);
        break;
    case TPCC_DISTRICT_PAID:
        post(checker, DISTRICT_TOTALS, TPCC_KEY(TPCC_WAREHOUSE_PAID, w), -row->paid);
        post(checker, HISTORY, key, row->paid);
        break;
    case TPCC_NEXT_ORDER:
        post(checker, ORDER_IDS, TPCC_KEY(TPCC_ORDER, w, d, row->next_order), 1);
        post(checker, ORDER_IDS, TPCC_KEY(TPCC_ORDER, w, d, 1), -1);
        break;
    case TPCC_CUSTOMER:
        post(checker, EXISTS, key, 1);
        post(checker, EXISTS, TPCC_KEY(TPCC_BY_NAME, w, d, row->customer.last_name, id), -1);
        break;
    case TPCC_ACCOUNT:
        post(checker, HISTORY, key, row->account.paid);
        post(checker, PAYMENTS, key, row->account.payments);
        post(checker, BALANCE, key, row->account.balance + row->account.paid);
        post(checker, DELIVERIES, TPCC_KEY(TPCC_DISTRICT, w, d), row->account.deliveries);
        break;
    case TPCC_HISTORY:
        post_payment(checker, row);
        break;
    case TPCC_ORDER:
        post_order(checker, row);
        break;
    case TPCC_UNDELIVERED:
        post(checker, QUEUE, TPCC_KEY(TPCC_ORDER, w, d, id), -1);
        break;
    case TPCC_LINE:
        post_line(checker, row);
        break;
    case TPCC_STOCK:
        post(checker, EXISTS, key, 1);
        post(checker, SOLD, key, row->stock.sold);
        break;
    case TPCC_SETUP:
    case TPCC_DISTRICT:
    case TPCC_BY_NAME:
    case TPCC_BY_CUSTOMER:
    case TPCC_ITEM:
        post(checker, EXISTS, key, 1);
        break;
    case TPCC_TABLES:
        KV_UNREACHABLE();
    }
}

/* The store may lose its snapshot, and then reads everything again. */
static void begin_attempt(struct checker *checker)
{
    const struct tpcc_run *run = checker->run;
    kv_buffer_clear(&checker->entries);
    for (int i = 0; i < TPCC_TERMINALS_MAX; i++) {
        kv_buffer_clear(&checker->stored[i]);
        while (checker->stored[i].size < run->receipts[i].size / sizeof(struct tpcc_receipt)) {
            kv_buffer_append(&checker->stored[i], &(uint8_t){0}, 1);
        }
    }
    post(checker, EXISTS, TPCC_KEY(TPCC_SETUP, 0), -1);
    for (int64_t w = 1; w <= run->settings.sizes.warehouses; w++) {
        post(checker, EXISTS, TPCC_KEY(TPCC_WAREHOUSE, w), -1);
    }
}

static enum tpcc_outcome post_all_rows(struct tpcc_tx *tx, void *context)
{
    struct checker *checker = context;
    const struct tpcc_scan scan = {.limit = TPCC_ROWS_MAX};
    char from[TPCC_KEY_BYTES] = TPCC_PREFIX;
    begin_attempt(checker);
    for (;;) {
        uint32_t count = 0;
        if (!tx->store->scan(tx, from, TPCC_PREFIX_END, &scan, checker->page, &count)) {
            return TPCC_FAILED;
        }
        /* The last row of a full page is left to the next page, which begins with it. */
        for (uint32_t i = 0; i < count && i < scan.limit - 1; i++) {
            post_row(checker, &checker->page[i]);
        }
        if (count < scan.limit) {
            return TPCC_COMMITTED;
        }
        tpcc_encode_key(checker->page[count - 1].key, from);
    }
}

/* Return what is wrong with a request that is in this many rows, or NULL. */
static const char *judge_request(struct tpcc_receipt receipt, uint8_t rows)
{
    const bool has_row = receipt.kind == TPCC_NEW_ORDER || receipt.kind == TPCC_PAYMENT;
    if (rows > 1) {
        return "took effect more than once";
    }
    if (receipt.outcome == TPCC_COMMITTED) {
        return has_row && rows == 0 ? "was acknowledged, but is lost" : NULL;
    }
    return receipt.outcome != TPCC_IN_DOUBT && rows > 0 ? "did not commit, but took effect" : NULL;
}

static void judge(struct checker *checker)
{
    struct tpcc_run *run = checker->run;
    char text[TPCC_ERROR_BYTES], name[TPCC_KEY_BYTES];
    for (int terminal = 0; terminal < TPCC_TERMINALS_MAX; terminal++) {
        const struct tpcc_receipt *receipts = (void *)run->receipts[terminal].data;
        int64_t id = run->number * TPCC_IDS_PER_RUN + terminal;
        for (size_t i = 0; i < checker->stored[terminal].size; i++, id += TPCC_TERMINALS_MAX) {
            const char *fault = judge_request(receipts[i], checker->stored[terminal].data[i]);
            if (fault != NULL) {
                snprintf(text, sizeof text, "%s %" PRId64 " %s", tpcc_kind_names[receipts[i].kind],
                         id, fault);
                tpcc_note_violation(run, text);
            }
        }
    }
    const size_t count = add_up(checker);
    const struct entry *entries = (void *)checker->entries.data;
    for (size_t i = 0; i < count; i++) {
        tpcc_encode_key(entries[i].subject, name);
        snprintf(text, sizeof text, "%s %s", name, RULE_TEXTS[entries[i].rule]);
        tpcc_note_violation(run, text);
    }
}

enum bench_end tpcc_check(struct tpcc_run *run)
{
    struct checker *checker = kv_alloc_zero(1, sizeof *checker);
    checker->run = run;
    fputs("kvbench: checking the data\n", stderr);
    run->is_checked = true;
    if (run->store->transact(run->tx, TPCC_SNAPSHOT, post_all_rows, checker) == TPCC_COMMITTED) {
        judge(checker);
    } else if (run->tx->met_damage) {
        tpcc_note_violation(run, run->tx->error);
    } else {
        fprintf(stderr, "kvbench: cannot check the data: %s; check them later with --seconds 0\n",
                run->tx->error);
        run->is_checked = false;
    }
    for (int i = 0; i < TPCC_TERMINALS_MAX; i++) {
        kv_buffer_close(&checker->stored[i]);
    }
    kv_buffer_close(&checker->entries);
    kv_free(checker);
    return run->is_checked ? BENCH_END_OK : BENCH_END_UNAVAILABLE;
}
