/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_bucket_plan: decides from samples which buckets should move. It is pure, and works in
 * slices of about a millisecond. [docs/internals/protocol/planner.md, PB3]
 *
 * A plan either gathers buckets that are used together, or relieves busy partitions. A bad plan
 * costs speed, and never changes an answer.
 *
 * Invariants. The last slice asserts them of the result.
 *   BP1 A bucket either stays, or is not fixed and moves between two partitions of `alike`.
 *   BP2 No partition grows beyond its room.
 *
 * Tests. tests/unit/oracle/test_buckets.c */
#ifndef ORACLE_CORE_ORACLE_BUCKET_PLAN_H
#define ORACLE_CORE_ORACLE_BUCKET_PLAN_H

#include "multicast/wire/planning.h"
#include "oracle/core/oracle_partitioner.h"
#include "oracle/core/oracle_samples.h"

/* A load is expected to go on for this multiple of the time that it has lasted. The samples cover a
 * minute, so a move must pay within ten minutes at most. */
#define ORACLE_HORIZON_TIMES 10

/* A move costs as much as one visit for each row and KiB of its bucket, and this many more. */
#define ORACLE_MOVE_VISITS 32

struct oracle_bucket_facts {
    const struct oracle_samples *samples; /* borrowed; no period may end before the plan is done */
    kv_group_set alike;                   /* the partitions among which buckets may move */
    uint8_t homes[KV_BUCKETS];
    struct placement_size sizes[KV_BUCKETS]; /* `must_stay` fixes a bucket, for whatever reason */
};

/* Allocate it zeroed, fill in `facts`, and call oracle_bucket_plan_work until that returns true. */
struct oracle_bucket_plan {
    struct oracle_bucket_facts facts;

    /* The result. Unless `reason` is NONE, the verdict is GAINS, or WATCHING if the load has not
     * lasted long enough. */
    enum wire_plan_verdict verdict;
    enum wire_plan_reason reason;
    uint8_t targets[KV_BUCKETS];
    struct oracle_credit credits[KV_BUCKETS]; /* `saved` is what each move gains */
    struct oracle_tally tally;                /* no operations: the load is too short for any */

    /* The rest is private. */
    enum oracle_bucket_phase {
        ORACLE_BUCKETS_BEGIN,
        ORACLE_BUCKETS_PAIR,
        ORACLE_BUCKETS_PARTITION,
        ORACLE_BUCKETS_PRUNE,
        ORACLE_BUCKETS_JUDGE,
        ORACLE_BUCKETS_RELIEVE,
        ORACLE_BUCKETS_DONE
    } phase;
    struct oracle_span check, trial, training;
    kv_group_set busy;              /* the partitions that need relief */
    double room_kib[KV_GROUPS_MAX]; /* by how much each partition may grow */
    bool is_unbounded;              /* The partitioner ignores the load in its second run. */
    bool is_held;                   /* Fixed or costly buckets have kept much from being gained. */
    uint32_t rounds;                /* pruning passes */
    struct oracle_pair *pairs;
    uint32_t pair_count;
    struct oracle_vertex vertices[KV_BUCKETS];
    uint16_t communities[KV_BUCKETS];
    struct oracle_partitioner *partitioner;
};

bool oracle_bucket_plan_work(struct oracle_bucket_plan *plan);

/* Free a plan in any phase. */
void oracle_bucket_plan_destroy(struct oracle_bucket_plan **plan);

/* ---- For the plan's own files ---- */

static inline double oracle_move_cost(struct placement_size size)
{
    return ORACLE_MOVE_VISITS + (double)size.rows + (double)size.kib;
}

/* oracle_bucket_relief.c: return the partitions that have been too busy for long. *ret_is_busy says
 * whether any is now. */
kv_group_set oracle_bucket_find_busy(const struct oracle_bucket_facts *facts, bool *ret_is_busy);

/* Replace the result by a plan that relieves plan->busy. False: there is none, and nothing has
 * changed. */
bool oracle_bucket_relieve(struct oracle_bucket_plan *plan);

#endif
