/* SPDX-License-Identifier: Apache-2.0 */
/* budgets: see the header. */
#include "tests/sim/bounds/budgets.h"

#include <sys/param.h>

#include "multicast/base/assert.h"

/* These limits are those of docs/limits.md. They are repeated here, so that a change of the product
 * cannot raise its own budget. */
#define QUEUE_MIB   (BUDGET_BUFFER_MIB / 4 > 16 ? BUDGET_BUFFER_MIB / 4.0 : 16)
#define HISTORY_MIB 16 /* for each partition's watches */
#define VIEWS_MIB   64 /* for each partition's snapshots */
#define RESULTS_MIB 32 /* for each group's results, of which a checkpoint has a copy */

/* A locked key has a queue and a place in it, at its partition and at the oracle. */
#define LOCKED_KEY_BYTES 500

/* Answers that are kept for resends, and a few of the largest commands on their way. */
#define SPARE_MIB 32

/* The stores are small, so a pass over all their values would fit into the time of an iteration. */
#define TOUCHED_MIB 128

#define SAVED_MIB   8

/* A write travels three times, to its leader and two followers. */
#define LINK_BYTES 8
#define REPLICAS   3

const struct gauge_words GAUGE_WORDS[GAUGES] = {
#define X(NAME, name, unit, meaning) {#name, unit, meaning},
    GAUGE_MAP(X)
#undef X
};

double budget_of(enum gauge gauge, struct budget_terms terms)
{
    const double at_rest = HISTORY_MIB * terms.partitions + SPARE_MIB;
    const double views = terms.has_snapshot ? VIEWS_MIB * terms.partitions : 0;
    const double results = MIN((double)terms.granted.result_bytes / MIB, RESULTS_MIB);
    /* The oracle and every partition keep the whole request of a lock while it is held. */
    const uint64_t lock_bytes = (terms.partitions + 1) * terms.granted.locked_bytes +
                                LOCKED_KEY_BYTES * terms.granted.locked_keys;
    const double locks = (double)lock_bytes / MIB;
    switch (gauge) {
    case GAUGE_MEMORY:
        return 2 * BUDGET_BUFFER_MIB + QUEUE_MIB + at_rest + views + results + locks;
    case GAUGE_KEPT:
        return at_rest;
    case GAUGE_SAVED:
        return SAVED_MIB + results;
    case GAUGE_STEP:
        return BUDGET_ELECTION_MS / 10.0;
    case GAUGE_TOUCHED:
        return TOUCHED_MIB + (double)terms.granted.compared_bytes / MIB;
    case GAUGE_LINKS:
        return LINK_BYTES + REPLICAS * terms.granted.further_names;
    case GAUGE_UNANSWERED:
        return 0;
    case GAUGES:
        break;
    }
    KV_UNREACHABLE();
}
