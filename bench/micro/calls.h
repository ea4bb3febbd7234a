/* SPDX-License-Identifier: Apache-2.0 */
/* calls: what the files of kvcalls share (docs/bench/procedures.md). */
#ifndef BENCH_CALLS_H
#define BENCH_CALLS_H

#include <stdbool.h>
#include <stdint.h>

#include "multicast/base/prng.h"

#define CALLS_ROWS_MAX   4
#define CALLS_ROUNDS_MAX 99

struct calls_load {
    const char *name;
    uint32_t us, rows;
    uint32_t taken; /* rows of one call */
    bool sleeps;    /* in place of computing: then the number of cores does not matter */
    bool looks;     /* at one more row, as all do */
    bool uneven;    /* one call in five takes nine times as long as the others */
};

/* The argument of the procedure "work". */
struct calls_order {
    uint32_t us;
    uint8_t taken, sleeps, looks;
    char rows[CALLS_ROWS_MAX][6];
};

struct calls_order calls_draw(const struct calls_load *load, struct kv_prng *prng);
/* Sorts them. */
double calls_median(double *values, uint32_t count);

/* calls_store.c: against the cluster at these endpoints. Returns the exit status. */
int calls_store(const char *endpoints, uint32_t rounds);

#endif
