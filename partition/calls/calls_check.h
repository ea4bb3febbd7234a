/* SPDX-License-Identifier: Apache-2.0 */
/* calls_check: the invariants of a table of calls. Pure and slow, for simulators and fuzzers. */
#ifndef PARTITION_CALLS_CALLS_CHECK_H
#define PARTITION_CALLS_CALLS_CHECK_H

#include "partition/calls/calls_table.h"

/* Assert the order of each tag's calls, and that the table's running sums are right. */
void calls_table_check(const struct calls_table *table);

#endif
