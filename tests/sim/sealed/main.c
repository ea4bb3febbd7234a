/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim-sealed: runs seeds of world.h until one fails. */
#include <inttypes.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/sealed/world.h"

/* Memory that stays with the process between seeds: getting it anew would cost more than the runs. */
#define KEPT_BYTES (32 * 1024 * 1024)

int main(int argc, char **argv)
{
    struct world_totals totals = {0};
    if (argc != 4 || (strcmp(argv[1], "process") != 0 && strcmp(argv[1], "machine") != 0)) {
        fputs("usage: kvsim-sealed process|machine FIRST_SEED SEEDS     one seed is traced\n",
              stderr);
        return 2;
    }
    const uint64_t first = strtoull(argv[2], NULL, 10), count = strtoull(argv[3], NULL, 10);
    (void)mallopt(M_TOP_PAD, KEPT_BYTES);
    for (uint64_t seed = first; seed < first + count; seed++) {
        const char *failure = world_run(seed, strcmp(argv[1], "machine") == 0, count == 1, &totals);
        if (failure != NULL) {
            printf("%s; again: kvsim-sealed %s %" PRIu64 " 1\n", failure, argv[1], seed);
            return 1;
        }
    }
    printf("%s: %" PRIu64 " seeds from %" PRIu64 " are clean: %" PRIu64 " entries, %" PRIu64
           " eras, %" PRIu64 " starts of terms\n",
           argv[1], count, first, totals.entries, totals.eras, totals.terms);
    return 0;
}
