/* SPDX-License-Identifier: Apache-2.0 */
/* page: results as one HTML page that needs nothing else: a table, plots, and what was measured on what.
 *
 * Input are results of `kvbench run -o json`. Runs are repetitions of each other if they have the
 * same file name and measured the same: settings, cluster, faults, version and processor. Of those,
 * the one with the median throughput is shown; the table has the range of all. */
#ifndef KV_BENCH_PAGE_H
#define KV_BENCH_PAGE_H

#include <jansson.h>
#include <stdio.h>

#define PAGE_RESULTS_MAX 1000

/* results: objects, borrowed; names: of the files, for those that have no other. count >= 1. */
void page_write(FILE *out, json_t *const *results, const char *const *names, size_t count);

/* Writes the page of one result of an application, such as kvbench chirper, and releases it. */
void page_write_application(FILE *out, json_t *result);

/* kvbench report FILE...: read them and write the page to stdout. Exit status of kvbench. */
int page_main(int argc, char **argv);

#endif
