/* SPDX-License-Identifier: Apache-2.0 */
/* ycsb: what the properties of YCSB's CoreWorkload and Client mean to kvbench. */
#ifndef KV_BENCH_YCSB_H
#define KV_BENCH_YCSB_H

#include "bench/load/options.h"
#include "bench/load/properties.h"

/* CoreWorkload's defaults. */
extern const struct bench_workload bench_ycsb_core;

/* Apply the properties to *settings, whose workload becomes settings->custom. `given` says which
 * options the command line has; these override properties, and a property that stands for an option
 * is marked in it. Each property without effect gets a line in settings->notes.
 *
 * False: a value is invalid or not supported, and `error` names it. */
bool bench_ycsb_apply(const struct bench_properties *properties, bool given[BENCH_OPTIONS],
                      struct bench_settings *settings, char error[BENCH_ERROR_BYTES]);

#endif
