/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_planner: which keys are used together, and where they had better be. Pure, and no part of the state: a wrong plan costs speed,
 * never an answer. [docs/protocol/elastic.md, W1-W4; after DynaStar] */
#ifndef ORACLE_ORACLE_PLANNER_H
#define ORACLE_ORACLE_PLANNER_H

#include "multicast/base/bytes.h"
#include "multicast/base/hash_table.h"
#include "multicast/base/ids.h"

/* Keys and pairs that are counted: a plan for all of them takes some milliseconds. */
#define ORACLE_PLANNER_KEYS_MAX  131072
#define ORACLE_PLANNER_PAIRS_MAX 262144

struct oracle_planned {
    UT_hash_handle hh;
    uint32_t number;
    uint32_t load;  /* sightings */
    uint8_t owner;  /* as it was seen last */
    uint8_t target; /* 0: the plan leaves it where it is */
    bool fixed;     /* a person has placed it */
    uint8_t moves;
    kv_instant rests_until;
    uint8_t key[];
};

/* What the plan would have done to the commands that were seen since it was made. */
struct oracle_trial {
    uint64_t commands;
    uint64_t crossing, crossing_after; /* over several partitions */
    int64_t saved;                     /* visits to partitions */
    uint64_t squares;                  /* of what each command saves */
};

/* Zero-initialise. */
struct oracle_planner {
    struct oracle_planned *by_key; /* uthash */
    struct oracle_planned **keys;  /* by number */
    uint32_t key_count;
    struct oracle_pair *pairs;
    uint32_t pair_count;
    uint32_t *slots; /* a hash of the pairs */
    struct oracle_trial trial;
};

static inline kv_slice oracle_planned_key(const struct oracle_planned *planned)
{
    return kv_slice_of(planned->key, planned->hh.keylen);
}

/* The entry of a key, valid until the next plan; the caller keeps `owner` and `fixed` right. NULL: there is no room. */
struct oracle_planned *oracle_planner_key(struct oracle_planner *planner, kv_slice key);

/* One command has used these. */
void oracle_planner_see(struct oracle_planner *planner, struct oracle_planned *const *keys,
                        uint32_t count);

/* Give keys targets among the partitions that serve, forget a little, and begin a trial. Returns how many keys are to move. */
uint32_t oracle_planner_plan(struct oracle_planner *planner, kv_group_set serving, kv_instant now);

/* [W3] Whether a plan has stood its trial: it gains, and not by chance. */
bool oracle_trial_is_good(const struct oracle_trial *trial);

/* The key has moved, and rests. */
void oracle_planned_moved(struct oracle_planned *planned, kv_group_id to, kv_instant now);

void oracle_planner_clear(struct oracle_planner *planner);

#endif
