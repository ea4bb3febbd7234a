/* SPDX-License-Identifier: Apache-2.0 */
/* transactions: the five transactions of a wholesale supplier, derived from TPC-C.
 *
 * A transaction depends only on its request and on what it reads. It uses no clock, randomness,
 * heap or static data, so any thread may run it, and run it again. It needs 200 KiB of stack. The
 * units are those of tables.h. */
#ifndef BENCH_TPCC_TRANSACTIONS_H
#define BENCH_TPCC_TRANSACTIONS_H

#include "bench/tpcc/tx.h"

enum tpcc_kind {
    TPCC_NEW_ORDER,    /* answers the price with discount and taxes */
    TPCC_PAYMENT,      /* answers the customer's new balance */
    TPCC_ORDER_STATUS, /* answers the amount of the customer's last order */
    TPCC_DELIVERY,     /* answers the number of orders delivered */
    TPCC_STOCK_LEVEL,  /* answers the number of recently sold items that are low in stock */
    TPCC_KINDS
};

struct tpcc_request {
    enum tpcc_kind kind;
    int64_t id; /* stored with an order or a payment, for the final check */
    int64_t time;
    int64_t warehouse, district;
    struct tpcc_customer {
        int64_t warehouse, district; /* differ from the request's only in a remote payment */
        int64_t id;                  /* 0: search by last name */
        int64_t last_name;
    } customer;
    int64_t amount;         /* PAYMENT */
    int64_t carrier;        /* DELIVERY */
    uint8_t is_by_district; /* DELIVERY: only in `district`, instead of all */
    int64_t threshold;      /* STOCK_LEVEL */
    uint32_t line_count;    /* NEW_ORDER; the items are distinct */
    struct tpcc_line {
        int64_t item, supplier, quantity;
    } lines[TPCC_LINES_MAX];
};

/* Find the id of the middle one of the customers with a last name, unless the id is given. The
 * index of names never changes. */
bool tpcc_find_customer(struct tpcc_tx *tx, const struct tpcc_customer *customer, int64_t *ret);

/* List the rows of other warehouses that a request uses, and return their number. The customer of a
 * remote payment must have an id. */
struct tpcc_foreign_key {
    struct tpcc_key key;
    enum tpcc_intent intent;
};
uint32_t tpcc_foreign_keys(const struct tpcc_request *request,
                           struct tpcc_foreign_key ret[TPCC_LINES_MAX]);

/* Return the bytes of a request without its unused lines, which are a procedure's argument. */
size_t tpcc_request_size(const struct tpcc_request *request);

/* Run one attempt. TPCC_COMMITTED asks the store to commit, and only then is *ret the answer. */
enum tpcc_outcome tpcc_execute(struct tpcc_tx *tx, const struct tpcc_request *request,
                               int64_t *ret);

#endif
