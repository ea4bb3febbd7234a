/* SPDX-License-Identifier: Apache-2.0 */
/* parse: arguments of options. */
#ifndef KV_BENCH_PARSE_H
#define KV_BENCH_PARSE_H

#include <stdbool.h>
#include <stdint.h>

#include "bench/load/option_table.h"
#include "client/format/parse.h"

/* A decimal number in low .. high, without sign. */
bool bench_parse_number(const char *text, uint64_t low, uint64_t high, uint64_t *ret);

/* "p99=5ms": of 9900 in 10000, 5000 us. Quantiles have two decimals, and a time may be in us. */
bool bench_parse_bound(const char *text, uint32_t *ret_per_myriad, uint64_t *ret_us);

/* A decimal number, perhaps with a fraction, in 0 .. 100. */
bool bench_parse_percent(const char *text, double *ret);

/* Give the default of --seed: $KVBENCH_SEED, or else a new number, because a second run with the
 * same keys would measure the cache. False: `error` says why the variable is invalid. */
bool bench_default_seed(uint64_t *ret, char error[BENCH_ERROR_BYTES]);

#endif
