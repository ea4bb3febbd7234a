/* SPDX-License-Identifier: Apache-2.0 */
/* tables: the rows of the order-entry application, and their form as keys and values.
 *
 * A key is its warehouse's tag, its table and up to three ids, which are padded so that keys sort
 * as their ids do. A value is the row's numbers, and then a text of a fixed size that stands for
 * its names, addresses and remarks:
 *
 *     {tpcc.1}stock/000042  ->  "57 12 3 0 qhzk..."
 *
 * The layout avoids needless conflicts. Columns that change are kept apart from those that do not.
 * A total is a row with one number, so that the store can add to it. Every warehouse has a copy of
 * the read-only items, so that a local order stays within one tag.
 *
 * Ids count from 1. Money is in cents, rates are in 1/10,000, and times are Unix seconds. The
 * functions keep no state and allocate nothing. */
#ifndef BENCH_TPCC_TABLES_H
#define BENCH_TPCC_TABLES_H

#include <stddef.h>
#include <stdint.h>

/* All keys lie between these two. */
#define TPCC_PREFIX         "{tpcc."
#define TPCC_PREFIX_END     "{tpcc/"

#define TPCC_DISTRICTS      10 /* in a warehouse */
#define TPCC_LINES_MAX      15 /* in an order */

#define TPCC_IDS_MAX        3
#define TPCC_NUMBERS_MAX    6
#define TPCC_TEXT_BYTES_MAX 400

/* Buffers of these sizes hold any key or value, and a NUL. */
#define TPCC_KEY_BYTES   112
#define TPCC_VALUE_BYTES (TPCC_NUMBERS_MAX * 21 + TPCC_TEXT_BYTES_MAX + 1)

/* Each comment names the ids of the table's keys. */
enum tpcc_table {
    TPCC_SETUP,          /* none; the only row is in warehouse 0 */
    TPCC_WAREHOUSE,      /* none */
    TPCC_WAREHOUSE_PAID, /* none */
    TPCC_DISTRICT,       /* district */
    TPCC_DISTRICT_PAID,  /* district */
    TPCC_NEXT_ORDER,     /* district */
    TPCC_CUSTOMER,       /* district, customer */
    TPCC_ACCOUNT,        /* district, customer */
    TPCC_BY_NAME,        /* district, last name, customer */
    TPCC_HISTORY,        /* district, customer, request */
    TPCC_ORDER,          /* district, order */
    TPCC_BY_CUSTOMER,    /* district, customer, order */
    TPCC_UNDELIVERED,    /* district, order; the specification's NEW-ORDER */
    TPCC_LINE,           /* district, order, line */
    TPCC_ITEM,           /* item */
    TPCC_STOCK,          /* item */
    TPCC_TABLES
};

struct tpcc_key {
    enum tpcc_table table;
    int64_t warehouse;
    int64_t ids[TPCC_IDS_MAX];
};

/* The arguments are the table, the warehouse and the ids. Ids that are left out are 0. */
#define TPCC_KEY(...)                 TPCC_KEY_(__VA_ARGS__, 0, 0, 0, 0)
#define TPCC_KEY_(t, w, a, b, c, ...) ((struct tpcc_key){t, w, {a, b, c}})

struct tpcc_sizes {
    int64_t warehouses;
    int64_t customers; /* in a district, which also begins with this many orders */
    int64_t items;
};

struct tpcc_row {
    struct tpcc_key key;
    enum { TPCC_ABSENT, TPCC_PRESENT, TPCC_MALFORMED } state; /* set by a read */
    union {
        int64_t numbers[TPCC_NUMBERS_MAX];
        int64_t tax;  /* WAREHOUSE, DISTRICT */
        int64_t paid; /* WAREHOUSE_PAID, DISTRICT_PAID */
        int64_t next_order;
        int64_t price; /* ITEM */
        struct {
            struct tpcc_sizes sizes;
            int64_t runs; /* 0 until the load is complete */
        } setup;
        struct {
            int64_t last_name, discount, has_bad_credit;
        } customer;
        struct {
            int64_t balance, paid, payments, deliveries;
        } account;
        struct {
            int64_t request, warehouse, district, amount, time;
        } history;
        struct {
            int64_t request, customer, lines, amount, time;
            int64_t carrier; /* 0 until it is delivered */
        } order;
        struct {
            int64_t item, supplier, quantity, amount, delivery_time;
        } line;
        struct {
            int64_t quantity, sold, orders, remote_orders;
        } stock;
    };
    char text[TPCC_TEXT_BYTES_MAX]; /* tpcc_text_size bytes, without a NUL */
};

size_t tpcc_text_size(enum tpcc_table table);

/* Both write a string, and return its length. */
size_t tpcc_encode_key(struct tpcc_key key, char ret[TPCC_KEY_BYTES]);
size_t tpcc_encode_value(const struct tpcc_row *row, char ret[TPCC_VALUE_BYTES]);

/* Return false if the bytes are no key of any table. */
bool tpcc_decode_key(const char *bytes, size_t size, struct tpcc_key *ret);

/* Fill in a row that has its key. The row's state becomes PRESENT or MALFORMED. */
void tpcc_decode_value(const char *bytes, size_t size, struct tpcc_row *row);

#endif
