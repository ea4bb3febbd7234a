/* SPDX-License-Identifier: Apache-2.0 */
/* transactions: the application's logic, after clauses 2.4 to 2.8 of TPC-C.
 *
 * Each read is a round trip, so rows whose keys are known are read together. Rows that others
 * change are read last, which leaves the least time for a conflict. As in the specification, `w`,
 * `d`, `c` and `o` are the ids of a warehouse, a district, a customer and an order. */
#include "bench/tpcc/transactions.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "multicast/base/assert.h"

#define RATE_ONE      10000
#define RECENT_ORDERS 20

/* ---- New-Order ---- */

static void take_from_stock(struct tpcc_tx *tx, struct tpcc_row *row, int64_t quantity,
                            bool is_remote)
{
    row->stock.quantity -= quantity;
    if (row->stock.quantity < 10) {
        row->stock.quantity += 91;
    }
    row->stock.sold += quantity;
    row->stock.orders++;
    row->stock.remote_orders += is_remote;
    tpcc_put(tx, row);
}

/* Write the order with its lines and index entries, and return its amount. */
static int64_t enter_order(struct tpcc_tx *tx, const struct tpcc_request *request, int64_t o,
                           const struct tpcc_row *items, struct tpcc_row *stocks)
{
    const int64_t w = request->warehouse, d = request->district, c = request->customer.id;
    const size_t note_size = tpcc_text_size(TPCC_LINE); /* A stock has a note for each district. */
    struct tpcc_row order = {.key = TPCC_KEY(TPCC_ORDER, w, d, o),
                             .order = {.request = request->id,
                                       .customer = c,
                                       .lines = request->line_count,
                                       .time = request->time}};
    for (uint32_t i = 0; i < request->line_count; i++) {
        const struct tpcc_line *wanted = &request->lines[i];
        struct tpcc_row line = {.key = TPCC_KEY(TPCC_LINE, w, d, o, i + 1),
                                .line = {.item = wanted->item,
                                         .supplier = wanted->supplier,
                                         .quantity = wanted->quantity,
                                         .amount = wanted->quantity * items[i].price}};
        memcpy(line.text, stocks[i].text + (size_t)(d - 1) * note_size, note_size);
        tpcc_put(tx, &line);
        take_from_stock(tx, &stocks[i], wanted->quantity, wanted->supplier != w);
        order.order.amount += line.line.amount;
    }
    tpcc_put(tx, &order);
    tpcc_put(tx, &(struct tpcc_row){.key = TPCC_KEY(TPCC_BY_CUSTOMER, w, d, c, o)});
    tpcc_put(tx, &(struct tpcc_row){.key = TPCC_KEY(TPCC_UNDELIVERED, w, d, o)});
    return order.order.amount;
}

static enum tpcc_outcome new_order(struct tpcc_tx *tx, const struct tpcc_request *request,
                                   int64_t *ret)
{
    const int64_t w = request->warehouse, d = request->district;
    const uint32_t count = request->line_count;
    KV_ASSERT(count >= 1 && count <= TPCC_LINES_MAX);

    enum { WAREHOUSE, DISTRICT, CUSTOMER, ITEMS };
    struct tpcc_row fixed[ITEMS + TPCC_LINES_MAX];
    fixed[WAREHOUSE].key = TPCC_KEY(TPCC_WAREHOUSE, w);
    fixed[DISTRICT].key = TPCC_KEY(TPCC_DISTRICT, w, d);
    fixed[CUSTOMER].key = TPCC_KEY(TPCC_CUSTOMER, w, d, request->customer.id);
    for (uint32_t i = 0; i < count; i++) {
        fixed[ITEMS + i].key = TPCC_KEY(TPCC_ITEM, w, request->lines[i].item);
    }
    if (!tpcc_get(tx, fixed, ITEMS + count, TPCC_FOR_READING)) {
        return TPCC_FAILED;
    }

    enum { COUNTER, STOCKS };
    struct tpcc_row changing[STOCKS + TPCC_LINES_MAX];
    changing[COUNTER].key = TPCC_KEY(TPCC_NEXT_ORDER, w, d);
    for (uint32_t i = 0; i < count; i++) {
        const struct tpcc_line *line = &request->lines[i];
        if (fixed[ITEMS + i].state == TPCC_ABSENT) {
            return TPCC_ROLLED_BACK;
        }
        changing[STOCKS + i].key = TPCC_KEY(TPCC_STOCK, line->supplier, line->item);
    }
    if (!tpcc_get(tx, changing, STOCKS + count, TPCC_FOR_UPDATE)) {
        return TPCC_FAILED;
    }

    const int64_t o = changing[COUNTER].next_order;
    changing[COUNTER].next_order = o + 1;
    tpcc_put(tx, &changing[COUNTER]);
    const int64_t amount = enter_order(tx, request, o, &fixed[ITEMS], &changing[STOCKS]);
    const int64_t net = amount * (RATE_ONE - fixed[CUSTOMER].customer.discount) / RATE_ONE;
    *ret = net * (RATE_ONE + fixed[WAREHOUSE].tax + fixed[DISTRICT].tax) / RATE_ONE;
    return TPCC_COMMITTED;
}

/* ---- Payment ---- */

bool tpcc_find_customer(struct tpcc_tx *tx, const struct tpcc_customer *customer, int64_t *ret)
{
    if (customer->id != 0) {
        *ret = customer->id;
        return true;
    }
    const int64_t w = customer->warehouse, d = customer->district;
    const struct tpcc_scan namesakes = {.from = TPCC_KEY(TPCC_BY_NAME, w, d, customer->last_name),
                                        .to = TPCC_KEY(TPCC_BY_NAME, w, d, customer->last_name + 1),
                                        .limit = TPCC_ROWS_MAX};
    struct tpcc_row rows[TPCC_ROWS_MAX];
    uint32_t count = 0;
    if (!tpcc_scan(tx, namesakes, rows, &count)) {
        return false;
    }
    if (count == 0) {
        return tpcc_note_damage(tx, namesakes.from, "is followed by no customer of that name");
    }
    *ret = rows[(count - 1) / 2].key.ids[2];
    return true;
}

static void prepend_remark(struct tpcc_row *account, const struct tpcc_request *request)
{
    char remark[64];
    const size_t size =
        (size_t)snprintf(remark, sizeof remark, "%" PRId64 "/%" PRId64 "/%" PRId64 ";",
                         request->warehouse, request->district, request->amount);
    memmove(account->text + size, account->text, tpcc_text_size(TPCC_ACCOUNT) - size);
    memcpy(account->text, remark, size);
}

static enum tpcc_outcome payment(struct tpcc_tx *tx, const struct tpcc_request *request,
                                 int64_t *ret)
{
    const int64_t w = request->warehouse, d = request->district;
    const struct tpcc_customer *payer = &request->customer;
    int64_t c = 0;
    if (!tpcc_find_customer(tx, payer, &c)) {
        return TPCC_FAILED;
    }

    enum { WAREHOUSE, DISTRICT, CUSTOMER, COUNT };
    struct tpcc_row fixed[COUNT];
    fixed[WAREHOUSE].key = TPCC_KEY(TPCC_WAREHOUSE, w);
    fixed[DISTRICT].key = TPCC_KEY(TPCC_DISTRICT, w, d);
    fixed[CUSTOMER].key = TPCC_KEY(TPCC_CUSTOMER, payer->warehouse, payer->district, c);
    struct tpcc_row row = {.key = TPCC_KEY(TPCC_ACCOUNT, payer->warehouse, payer->district, c)};
    if (!tpcc_get(tx, fixed, COUNT, TPCC_FOR_READING) || !tpcc_get(tx, &row, 1, TPCC_FOR_UPDATE)) {
        return TPCC_FAILED;
    }

    row.account.balance -= request->amount;
    row.account.paid += request->amount;
    row.account.payments++;
    if (fixed[CUSTOMER].customer.has_bad_credit) {
        prepend_remark(&row, request);
    }
    tpcc_put(tx, &row);

    struct tpcc_row history = {
        .key = TPCC_KEY(TPCC_HISTORY, payer->warehouse, payer->district, c, request->id),
        .history = {request->id, w, d, request->amount, request->time}};
    const size_t name_size = tpcc_text_size(TPCC_HISTORY) / 2;
    memcpy(history.text, fixed[WAREHOUSE].text, name_size);
    memcpy(history.text + name_size, fixed[DISTRICT].text, name_size);
    tpcc_put(tx, &history);

    /* Reading these totals would make all payments of a warehouse conflict. */
    tpcc_add(tx, TPCC_KEY(TPCC_DISTRICT_PAID, w, d), request->amount);
    tpcc_add(tx, TPCC_KEY(TPCC_WAREHOUSE_PAID, w), request->amount);
    *ret = row.account.balance;
    return TPCC_COMMITTED;
}

/* ---- Order-Status ---- */

static bool find_last_order(struct tpcc_tx *tx, int64_t w, int64_t d, int64_t c, int64_t *ret)
{
    const struct tpcc_scan newest = {.from = TPCC_KEY(TPCC_BY_CUSTOMER, w, d, c),
                                     .to = TPCC_KEY(TPCC_BY_CUSTOMER, w, d, c + 1),
                                     .limit = 1,
                                     .reverse = true};
    struct tpcc_row row;
    uint32_t count = 0;
    if (!tpcc_scan(tx, newest, &row, &count)) {
        return false;
    }
    if (count == 0) {
        return tpcc_note_damage(tx, TPCC_KEY(TPCC_CUSTOMER, w, d, c), "has no order");
    }
    *ret = row.key.ids[2];
    return true;
}

static enum tpcc_outcome order_status(struct tpcc_tx *tx, const struct tpcc_request *request,
                                      int64_t *ret)
{
    const int64_t w = request->warehouse, d = request->district;
    int64_t c = 0, o = 0;
    if (!tpcc_find_customer(tx, &request->customer, &c) || !find_last_order(tx, w, d, c, &o)) {
        return TPCC_FAILED;
    }

    const struct tpcc_scan its_lines = {.from = TPCC_KEY(TPCC_LINE, w, d, o),
                                        .to = TPCC_KEY(TPCC_LINE, w, d, o + 1),
                                        .limit = TPCC_LINES_MAX};
    enum { CUSTOMER, ACCOUNT, ORDER, COUNT };
    struct tpcc_row lines[TPCC_LINES_MAX], rows[COUNT];
    uint32_t line_count = 0;
    rows[CUSTOMER].key = TPCC_KEY(TPCC_CUSTOMER, w, d, c);
    rows[ACCOUNT].key = TPCC_KEY(TPCC_ACCOUNT, w, d, c);
    rows[ORDER].key = TPCC_KEY(TPCC_ORDER, w, d, o);
    if (!tpcc_scan(tx, its_lines, lines, &line_count) ||
        !tpcc_get(tx, rows, COUNT, TPCC_FOR_READING)) {
        return TPCC_FAILED;
    }
    if (line_count == 0 || line_count != rows[ORDER].order.lines ||
        (lines[0].line.delivery_time == 0) != (rows[ORDER].order.carrier == 0)) {
        tpcc_note_damage(tx, rows[ORDER].key, "does not match its lines");
        return TPCC_FAILED;
    }
    *ret = rows[ORDER].order.amount;
    return TPCC_COMMITTED;
}

/* ---- Delivery ---- */

/* Read the oldest undelivered order of each district that has one. */
static bool read_oldest_orders(struct tpcc_tx *tx, const struct tpcc_request *request,
                               struct tpcc_row ret[TPCC_DISTRICTS], uint32_t *ret_count)
{
    uint32_t count = 0;
    const int64_t w = request->warehouse;
    const int64_t first = request->is_by_district ? request->district : 1;
    const int64_t last = request->is_by_district ? request->district : TPCC_DISTRICTS;
    for (int64_t d = first; d <= last; d++) {
        const struct tpcc_scan oldest = {.from = TPCC_KEY(TPCC_UNDELIVERED, w, d),
                                         .to = TPCC_KEY(TPCC_UNDELIVERED, w, d + 1),
                                         .limit = 1,
                                         .intent = TPCC_FOR_UPDATE};
        struct tpcc_row row;
        uint32_t found = 0;
        if (!tpcc_scan(tx, oldest, &row, &found)) {
            return false;
        }
        if (found > 0) {
            ret[count++].key = TPCC_KEY(TPCC_ORDER, w, d, row.key.ids[1]);
        }
    }
    *ret_count = count;
    return tpcc_get(tx, ret, count, TPCC_FOR_UPDATE);
}

static void deliver(struct tpcc_tx *tx, const struct tpcc_request *request, struct tpcc_row *order,
                    struct tpcc_row *account, struct tpcc_row *lines)
{
    const int64_t d = order->key.ids[0], o = order->key.ids[1];
    tpcc_delete(tx, TPCC_KEY(TPCC_UNDELIVERED, request->warehouse, d, o));
    order->order.carrier = request->carrier;
    tpcc_put(tx, order);
    for (int64_t i = 0; i < order->order.lines; i++) {
        lines[i].line.delivery_time = request->time;
        tpcc_put(tx, &lines[i]);
        account->account.balance += lines[i].line.amount;
    }
    account->account.deliveries++;
    tpcc_put(tx, account);
}

static enum tpcc_outcome delivery(struct tpcc_tx *tx, const struct tpcc_request *request,
                                  int64_t *ret)
{
    const int64_t w = request->warehouse;
    struct tpcc_row orders[TPCC_DISTRICTS];
    uint32_t order_count = 0;
    if (!read_oldest_orders(tx, request, orders, &order_count)) {
        return TPCC_FAILED;
    }

    /* The accounts come first, and then the lines of one order after the other. */
    struct tpcc_row rows[TPCC_DISTRICTS * (1 + TPCC_LINES_MAX)];
    uint32_t count = order_count;
    for (uint32_t i = 0; i < order_count; i++) {
        const int64_t d = orders[i].key.ids[0], o = orders[i].key.ids[1];
        if (orders[i].order.lines < 1 || orders[i].order.lines > TPCC_LINES_MAX) {
            tpcc_note_damage(tx, orders[i].key, "has an impossible number of lines");
            return TPCC_FAILED;
        }
        rows[i].key = TPCC_KEY(TPCC_ACCOUNT, w, d, orders[i].order.customer);
        for (int64_t line = 1; line <= orders[i].order.lines; line++) {
            rows[count++].key = TPCC_KEY(TPCC_LINE, w, d, o, line);
        }
    }
    if (!tpcc_get(tx, rows, count, TPCC_FOR_UPDATE)) {
        return TPCC_FAILED;
    }

    struct tpcc_row *lines = &rows[order_count];
    for (uint32_t i = 0; i < order_count; i++) {
        deliver(tx, request, &orders[i], &rows[i], lines);
        lines += orders[i].order.lines;
    }
    *ret = order_count;
    return TPCC_COMMITTED;
}

/* ---- Stock-Level ---- */

static bool has_item(const struct tpcc_row *stocks, uint32_t count, int64_t item)
{
    for (uint32_t i = 0; i < count; i++) {
        if (stocks[i].key.ids[0] == item) {
            return true;
        }
    }
    return false;
}

static enum tpcc_outcome stock_level(struct tpcc_tx *tx, const struct tpcc_request *request,
                                     int64_t *ret)
{
    const int64_t w = request->warehouse, d = request->district;
    struct tpcc_row counter = {.key = TPCC_KEY(TPCC_NEXT_ORDER, w, d)};
    if (!tpcc_get(tx, &counter, 1, TPCC_FOR_READING)) {
        return TPCC_FAILED;
    }

    const struct tpcc_scan recent = {
        .from = TPCC_KEY(TPCC_LINE, w, d, counter.next_order - RECENT_ORDERS),
        .to = TPCC_KEY(TPCC_LINE, w, d, counter.next_order),
        .limit = RECENT_ORDERS * TPCC_LINES_MAX};
    struct tpcc_row rows[RECENT_ORDERS * TPCC_LINES_MAX];
    uint32_t line_count = 0, stock_count = 0;
    if (!tpcc_scan(tx, recent, rows, &line_count)) {
        return TPCC_FAILED;
    }

    /* The stocks of the distinct items replace the lines in `rows`. */
    for (uint32_t i = 0; i < line_count; i++) {
        const int64_t item = rows[i].line.item;
        if (!has_item(rows, stock_count, item)) {
            rows[stock_count++].key = TPCC_KEY(TPCC_STOCK, w, item);
        }
    }
    if (!tpcc_get(tx, rows, stock_count, TPCC_FOR_READING)) {
        return TPCC_FAILED;
    }
    *ret = 0;
    for (uint32_t i = 0; i < stock_count; i++) {
        *ret += rows[i].stock.quantity < request->threshold;
    }
    return TPCC_COMMITTED;
}

/* ---- For a store that runs the transactions itself ---- */

uint32_t tpcc_foreign_keys(const struct tpcc_request *request,
                           struct tpcc_foreign_key ret[TPCC_LINES_MAX])
{
    const struct tpcc_customer *payer = &request->customer;
    const int64_t w = payer->warehouse, d = payer->district, c = payer->id;
    uint32_t count = 0;
    if (w != request->warehouse) {
        KV_ASSERT(request->kind == TPCC_PAYMENT && c != 0);
        ret[count++] =
            (struct tpcc_foreign_key){TPCC_KEY(TPCC_CUSTOMER, w, d, c), TPCC_FOR_READING};
        ret[count++] = (struct tpcc_foreign_key){TPCC_KEY(TPCC_ACCOUNT, w, d, c), TPCC_FOR_UPDATE};
        ret[count++] = (struct tpcc_foreign_key){TPCC_KEY(TPCC_HISTORY, w, d, c, request->id),
                                                 TPCC_FOR_UPDATE};
    }
    for (uint32_t i = 0; i < request->line_count; i++) {
        const struct tpcc_line *line = &request->lines[i];
        if (line->supplier != request->warehouse) {
            ret[count++] = (struct tpcc_foreign_key){
                TPCC_KEY(TPCC_STOCK, line->supplier, line->item), TPCC_FOR_UPDATE};
        }
    }
    return count;
}

size_t tpcc_request_size(const struct tpcc_request *request)
{
    return offsetof(struct tpcc_request, lines) + request->line_count * sizeof request->lines[0];
}

enum tpcc_outcome tpcc_execute(struct tpcc_tx *tx, const struct tpcc_request *request, int64_t *ret)
{
    KV_ASSERT(request->district >= 1 && request->district <= TPCC_DISTRICTS);
    switch (request->kind) {
    case TPCC_NEW_ORDER:
        return new_order(tx, request, ret);
    case TPCC_PAYMENT:
        return payment(tx, request, ret);
    case TPCC_ORDER_STATUS:
        return order_status(tx, request, ret);
    case TPCC_DELIVERY:
        return delivery(tx, request, ret);
    case TPCC_STOCK_LEVEL:
        return stock_level(tx, request, ret);
    case TPCC_KINDS:
        break;
    }
    KV_UNREACHABLE();
}
