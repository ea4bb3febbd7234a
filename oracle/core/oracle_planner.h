/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_planner: counts which keys are used together, and plans where they should be. It is pure,
 * and not part of the replicated state: a wrong plan costs speed, but never changes an answer.
 * [docs/internals/protocol/elastic.md, W1-W4; after DynaStar]
 *
 * The caller repeats a cycle: it begins a plan, calls oracle_planner_work until the plan is
 * complete, reports samples for the length of a trial, and moves the keys if the plan is ready. */
#ifndef ORACLE_ORACLE_PLANNER_H
#define ORACLE_ORACLE_PLANNER_H

#include "multicast/base/bytes.h"
#include "multicast/base/hash_table.h"
#include "multicast/base/ids.h"
#include "oracle/core/oracle_partitioner.h"

/* The most keys and pairs that are counted. They bound the planner's memory and the work of a
 * plan. */
#define ORACLE_PLANNER_KEYS_MAX  524288
#define ORACLE_PLANNER_PAIRS_MAX 4194304

/* The first sizes of the tables. Each plan doubles a table that is more than half full. */
#define ORACLE_PLANNER_KEYS_MIN  (ORACLE_PLANNER_KEYS_MAX / 4)
#define ORACLE_PLANNER_PAIRS_MIN (ORACLE_PLANNER_PAIRS_MAX / 8)

/* [W3] A plan's trial lasts this long. */
#define ORACLE_TRIAL_US 5000000

struct oracle_planned {
    UT_hash_handle hh;
    uint32_t number;
    uint32_t samples; /* This and the loads are those of oracle_vertex. */
    uint64_t load, truncated_load;
    uint8_t owner;          /* as it was last seen */
    uint8_t target;         /* 0: the plan leaves it where it is */
    bool fixed;             /* the planner must not move it */
    bool moved;             /* the planner has moved it before */
    uint8_t rest_doublings; /* times that the key's last rest was doubled */
    kv_instant rests_until;
    uint8_t key[];
};

/* The effect that the plan would have had on the commands since it was made, as estimated from
 * their samples. */
struct oracle_trial {
    uint64_t samples;
    uint64_t retries; /* The caller counts these, and only reports them. */
    double commands;
    double affected;                 /* commands with a key that would move */
    double crossing, crossing_after; /* commands on several partitions */
    double visits;                   /* to partitions, with the present placement */
    double saved;                    /* visits to partitions */
    double squares; /* the sum of the squares of what each sample adds to `saved` */
};

enum oracle_plan_verdict {
    ORACLE_PLAN_USELESS,   /* the plan gains too little, or only by chance */
    ORACLE_PLAN_IMPROVING, /* the plan gains, but the next is likely to be better */
    ORACLE_PLAN_READY,     /* the plan's keys should move */
};

enum oracle_planner_phase {
    ORACLE_PLANNER_SAMPLING, /* no plan is being made */
    ORACLE_PLANNER_AGING_KEYS,
    ORACLE_PLANNER_AGING_PAIRS,
    ORACLE_PLANNER_DESCRIBING, /* the keys to the partitioner */
    ORACLE_PLANNER_PARTITIONING,
    ORACLE_PLANNER_TARGETING,
};

/* Zero-initialise it, and release it with oracle_planner_clear. */
struct oracle_planner {
    struct oracle_planned *by_key; /* uthash */
    struct oracle_planned **keys;  /* by number, the oldest first */
    uint32_t key_count, key_capacity;
    struct oracle_pair *pairs; /* the oldest first */
    uint32_t pair_count, pair_capacity;
    uint32_t *slots; /* a hash table of the pairs: their index plus 1, or 0 */

    enum oracle_planner_phase phase;
    kv_group_set serving; /* the partitions of the latest plan */
    kv_instant begun;     /* the time of the latest plan */
    uint64_t unplanned;   /* samples since the latest plan */
    uint64_t unaged;      /* samples since counts were last forgotten */
    bool forgets;         /* The latest plan forgets a part of all counts. */
    bool purges;          /* The table that is being aged is full, and cannot grow. */
    uint32_t position;    /* in the loop of the phase */
    uint32_t aged_count;  /* the size of the table that is being aged, before that began */
    uint32_t *renumbered; /* while aging: the new number of each key */
    struct oracle_partitioner *partitioner;

    uint32_t target_count;    /* keys that the latest plan moves */
    uint32_t relieving_plans; /* the latest plans in a row that would end an overload */
    struct oracle_trial trial;
    double previous_gain; /* visits per command that the previous plan saved; 0 if it was applied */
    double promised_visits; /* per command, by the last plan that was applied; 0: none is watched */
    bool is_spent;          /* The latest plan was ready, so it is not tried again. */
    bool outdated;          /* the last trial showed that the workload has changed */
    bool decisive;          /* the plan of the last trial gained much for each key that it moves */
};

static inline kv_slice oracle_planned_key(const struct oracle_planned *planned)
{
    return kv_slice_of(planned->key, planned->hh.keylen);
}

/* Returns the entry of a key, which the planner owns and may free during the next plan. The caller
 * keeps `owner` and `fixed` up to date. Returns NULL if the table is full, or during a plan. */
struct oracle_planned *oracle_planner_key(struct oracle_planner *planner, kv_slice key);

/* Counts a sample that stands for `weight` commands, at least 1. It is `truncated` if its command
 * may have had more keys. */
void oracle_planner_see(struct oracle_planner *planner, struct oracle_planned *const *keys,
                        uint32_t count, double weight, bool truncated);

/* Begins a plan for the partitions in `serving`, at least one. No plan may be under way. If
 * there are too few new samples for a different plan, only a new trial of the latest one begins. */
void oracle_planner_begin(struct oracle_planner *planner, kv_group_set serving, kv_instant now);

/* Does one slice of the plan. Returns true once the keys have targets and the trial begins. */
bool oracle_planner_work(struct oracle_planner *planner);

/* [W3] Judges the plan by its trial. Call it once for each plan. */
enum oracle_plan_verdict oracle_planner_end_trial(struct oracle_planner *planner);

/* [W2] Notes that a ready plan is not carried out, so that later trials are not held to it. */
void oracle_planner_drop_plan(struct oracle_planner *planner);

/* [W3] Notes that a key has moved, and begins its rest. */
void oracle_planner_moved(const struct oracle_planner *planner, struct oracle_planned *planned,
                          kv_group_id to, kv_instant now);

/* Frees everything, in any phase, and leaves the planner as if zero-initialised. */
void oracle_planner_clear(struct oracle_planner *planner);

#endif
