/* SPDX-License-Identifier: Apache-2.0 */
/* calls: what kvcalls shares with its procedure (docs/bench/procedures.md). */
#ifndef BENCH_CALLS_H
#define BENCH_CALLS_H

#include <stdint.h>

#define CALLS_ROWS_MAX 4

/* The row that numbers the orders of all carts. */
#define CALLS_COUNTER "orders"

enum calls_shape {
    CALLS_TRANSFER, /* gets its rows, takes its time, and puts them */
    CALLS_UPGRADE,  /* a transfer that only looks at its rows first */
    CALLS_CART      /* a transfer that then raises the counter, and puts a row with that number */
};

/* The argument of the procedure "work". */
struct calls_order {
    uint32_t us;
    uint8_t shape, taken;
    uint8_t sleeps; /* The call sleeps, so it needs no real core. */
    char rows[CALLS_ROWS_MAX][6];
};

#endif
