/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_samples: the last minute's samples of all partitions, and what they say about a choice of
 * homes. [docs/internals/protocol/planner.md, PB2] Pure; not replicated.
 *
 * A sample names buckets and no partitions, so it stays true when buckets move. An operation is
 * *wide* if it has several buckets. It *visits* each partition that has one of them, and a
 * partition's *load* is the work of its visits, as 'kvctl partition even' weighs it. The unit of a
 * load is the mean operation of its period. */
#ifndef ORACLE_CORE_ORACLE_SAMPLES_H
#define ORACLE_CORE_ORACLE_SAMPLES_H

#include "partition/placement/placement_report.h"

#define ORACLE_PERIOD_US 4000000
#define ORACLE_PERIODS   15

/* A period with more samples of wide operations keeps an even share of them. */
#define ORACLE_PERIOD_SAMPLES_MAX 4096

struct oracle_period {
    double seconds;              /* the period's length, once it has ended */
    double all, wide;            /* operations */
    double work;                 /* Until the period has ended, loads have the unit of this sum. */
    float lone[KV_BUCKETS];      /* the load of operations on that bucket alone */
    float placed[KV_GROUPS_MAX]; /* the load of that partition that no bucket would take along */
    uint32_t offered, halvings;  /* One in 2^halvings of the samples that are offered is kept. */
    uint32_t count;
    struct oracle_sample {
        uint64_t buckets; /* placement_sample.h; at least two */
        float operations, load;
    } samples[ORACLE_PERIOD_SAMPLES_MAX];
};

/* Zero-initialise it. It is too large for a stack. */
struct oracle_samples {
    uint32_t count; /* periods that have ended, at most ORACLE_PERIODS */
    uint32_t open;  /* the place of the period that takes new samples */
    struct oracle_period ring[ORACLE_PERIODS + 1];
};

/* Add to the open period. The periods that have ended do not change. */
void oracle_samples_add(struct oracle_samples *samples, kv_group_id group,
                        struct placement_weighted weighted);

/* End the open period, which has lasted this long, and forget the oldest. */
void oracle_samples_end_period(struct oracle_samples *samples, uint64_t us);

/* Age 0 is the period that has ended last. */
const struct oracle_period *oracle_samples_period(const struct oracle_samples *samples,
                                                  uint32_t age);

/* These are the periods with the ages from `first` on, which have all ended. */
struct oracle_span {
    uint32_t first, count;
};

/* A partition for each bucket, as it is and as it would be. */
struct oracle_choice {
    const uint8_t *homes, *targets;
};

/* The sums over a span. All but the loads count only wide operations. */
struct oracle_tally {
    double seconds, operations;
    double spanning, spanning_after; /* operations that visit several partitions */
    double visits, visits_after;
    double squares; /* the sum of the squared savings of the samples */
    double load[KV_GROUPS_MAX], load_after[KV_GROUPS_MAX];
};

/* The moving buckets of an operation share it, and the visits that it saves, evenly. So the credits
 * add up to the whole saving. */
struct oracle_credit {
    double operations, saved, squares;
};

/* `ret_credits` has KV_BUCKETS entries, or is NULL. */
struct oracle_tally oracle_samples_tally(const struct oracle_samples *samples,
                                         struct oracle_span span, struct oracle_choice choice,
                                         struct oracle_credit *ret_credits);

/* Return the mean of these partitions' loads, and the highest one divided by that, or 0. */
double oracle_mean_load(const double loads[KV_GROUPS_MAX], kv_group_set partitions);
double oracle_peak_load(const double loads[KV_GROUPS_MAX], kv_group_set partitions);

#endif
