/* SPDX-License-Identifier: Apache-2.0 */
/* tx: the reads and writes that the application needs from a store, within one transaction.
 *
 * A transaction writes a key at most once, and does not read it afterwards. A store may therefore
 * keep the writes until the commit, which also reports their failures. A read returns false if the
 * attempt cannot go on; the caller then returns TPCC_FAILED, and the store may try again.
 *
 * One thread uses a transaction. All arguments are borrowed until the call returns. */
#ifndef BENCH_TPCC_TX_H
#define BENCH_TPCC_TX_H

#include "bench/tpcc/tables.h"

/* One read has at most this many rows: the lines of the 20 orders that Stock-Level examines. */
#define TPCC_ROWS_MAX    (20 * TPCC_LINES_MAX)

#define TPCC_ERROR_BYTES 512

enum tpcc_outcome {
    TPCC_COMMITTED,
    TPCC_ROLLED_BACK, /* by the application */
    TPCC_FAILED,      /* without any effect */
    TPCC_IN_DOUBT,    /* may have committed, or may still commit */
    TPCC_OUTCOMES
};

/* A store with row locks takes them FOR_UPDATE, in the order of the keys. Others ignore this. */
enum tpcc_intent { TPCC_FOR_READING, TPCC_FOR_UPDATE };

struct tpcc_scan {
    struct tpcc_key from, to; /* `to` is excluded */
    uint32_t limit;           /* 1 to TPCC_ROWS_MAX */
    bool reverse;             /* only FOR_READING */
    enum tpcc_intent intent;
};

struct tpcc_tx {
    const struct tpcc_tx_functions *store;
    bool met_damage;              /* a row was missing or malformed */
    char error[TPCC_ERROR_BYTES]; /* the reason for the last failure */
};

/* A store implements these. `get` calls tpcc_decode_value for each row that exists. `scan` takes
 * its bounds as strings, and calls tpcc_take_row for each row up to the limit. */
struct tpcc_tx_functions {
    bool (*get)(struct tpcc_tx *tx, struct tpcc_row *rows, uint32_t count, enum tpcc_intent intent);
    bool (*scan)(struct tpcc_tx *tx, const char *from, const char *to, const struct tpcc_scan *scan,
                 struct tpcc_row *ret, uint32_t *ret_count);
    void (*put)(struct tpcc_tx *tx, const char *key, const char *value);
    void (*remove)(struct tpcc_tx *tx, const char *key);
    void (*add)(struct tpcc_tx *tx, const char *key, int64_t amount);
};

/* Decode a scanned row. Return false, and note the damage, if it is no row of any table. */
bool tpcc_take_row(struct tpcc_tx *tx, const char *key, size_t key_size, const char *value,
                   size_t value_size, struct tpcc_row *ret);

/* Note that a row "is missing", or has another fault. Always returns false. */
bool tpcc_note_damage(struct tpcc_tx *tx, struct tpcc_key key, const char *fault);

/* Fill in rows that have distinct keys. Only an item may be absent. */
bool tpcc_get(struct tpcc_tx *tx, struct tpcc_row *rows, uint32_t count, enum tpcc_intent intent);

/* `ret` has room for scan.limit rows. */
bool tpcc_scan(struct tpcc_tx *tx, struct tpcc_scan scan, struct tpcc_row *ret,
               uint32_t *ret_count);

void tpcc_put(struct tpcc_tx *tx, const struct tpcc_row *row);
void tpcc_delete(struct tpcc_tx *tx, struct tpcc_key key);

/* Add to an existing total without reading it. */
void tpcc_add(struct tpcc_tx *tx, struct tpcc_key key, int64_t amount);

#endif
