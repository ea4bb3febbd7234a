/* SPDX-License-Identifier: Apache-2.0 */
/* budgets: what is measured in a case, and how much of it is allowed (docs/internals/bounds.md).
 * A budget grows with an operation only where docs/limits.md allows more. */
#ifndef KV_SIM_BOUNDS_BUDGETS_H
#define KV_SIM_BOUNDS_BUDGETS_H

#include <stdint.h>

#define MIB (1024 * 1024)

/* The nodes run with these settings. The buffer is small, so that small stores exceed it. */
#define BUDGET_BUFFER_MIB  16
#define BUDGET_ELECTION_MS 1000

/* X(NAME, name, "unit", "meaning") */
#define GAUGE_MAP(X)                                                                               \
    X(MEMORY, memory, "MiB", "the growth of a node's memory")                                      \
    X(KEPT, kept, "MiB", "the memory that a node keeps when all callers are gone")                 \
    X(STEP, step, "ms", "the computing time of one iteration of the loop")                         \
    X(TOUCHED, touched, "MiB", "the data that one iteration of the loop copies or hashes")         \
    X(SAVED, saved, "MiB", "the size of a node's checkpoints after a few small puts")              \
    X(LINKS, links, "bytes", "the traffic on all links for each answered byte")                    \
    X(UNANSWERED, unanswered, "commands", "the loss of answers to patient callers")

enum gauge {
#define X(NAME, ...) GAUGE_##NAME,
    GAUGE_MAP(X)
#undef X
        GAUGES
};

extern const struct gauge_words {
    const char *name, *unit, *meaning;
} GAUGE_WORDS[GAUGES];

/* The callers of a case have used so much of what docs/limits.md grants them. */
struct budget_grants {
    uint64_t result_bytes;              /* values that ordered commands have returned */
    uint64_t locked_keys, locked_bytes; /* the keys of locks, and their names */
    uint64_t compared_bytes;            /* stored values whose order one transaction compares */
    double further_names; /* key names for a command's further groups, per answered byte */
};

/* The terms of the formulas that differ between cases. */
struct budget_terms {
    uint32_t partitions; /* on each node */
    bool has_snapshot;
    struct budget_grants granted;
};

/* Return the highest figure that is allowed, in the gauge's unit. */
double budget_of(enum gauge gauge, struct budget_terms terms);

#endif
