/* SPDX-License-Identifier: Apache-2.0 */
/* cases: a case is a store, a circumstance, a width and a row, and is named by these four, as in
 * large/locked/one/get. */
#ifndef KV_SIM_BOUNDS_CASES_H
#define KV_SIM_BOUNDS_CASES_H

#include "tests/sim/bounds/budgets.h"
#include "tests/sim/bounds/rows.h"

/* A cluster and its contents before a case. */
struct store {
    const char *name;
    uint32_t partitions;
    uint32_t keys, key_bytes;
    uint32_t value_bytes; /* 0: the keys are absent */
    uint32_t passes;      /* the callers together name each key so many times */
    bool is_one_bucket;
    bool is_led_apart; /* one node leads all partitions, and another the oracle */
};

/* X(NAME, name) */
#define CIRCUMSTANCE_MAP(X)                                                                        \
    X(PLAIN, plain)                                                                                \
    X(LOCKED, locked)     /* the commands wait for a lock, which then ends */                      \
    X(SNAPSHOT, snapshot) /* a snapshot of all keys is open */                                     \
    X(HISTORY, history)   /* the changes are recorded, and then discarded */                       \
    X(AWAY, away)         /* a follower is paused, and then catches up */                          \
    X(REPLAY, replay)     /* a follower restarts, with all commands in its log only */             \
    X(PIPELINE, pipeline) /* one busy caller sends all; transactions also raise a counter */

enum circumstance {
#define X(NAME, name) CIRCUMSTANCE_##NAME,
    CIRCUMSTANCE_MAP(X)
#undef X
};

struct bounds_case {
    char name[64];
    const struct store *store;
    enum circumstance circumstance;
    const struct row *row;
    enum width width;
};

/* Return all cases, in which those of one store follow each other. The array stays valid. */
const struct bounds_case *cases_all(uint32_t *ret_count);

struct budget_terms case_terms(const struct bounds_case *bounds_case, struct budget_grants granted);

#endif
