/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_partitioner: divides a graph of keys among partitions, so that few pairs are cut, few keys
 * move and the load stays balanced. It is pure, and works in slices of bounded length.
 * [docs/internals/protocol/elastic.md, W2 and W4]
 *
 * Invariants. The last slice asserts them of the result.
 *   PG1 A key either stays with its owner, or is movable and goes to a serving partition.
 *   PG2 No partition's load rises above ORACLE_LOAD_PERCENT_MAX percent of the mean. */
#ifndef ORACLE_ORACLE_PARTITIONER_H
#define ORACLE_ORACLE_PARTITIONER_H

#include "multicast/base/ids.h"

/* Loads and counts are in fractions of a sample, so that they can decay: this is one sample. */
#define ORACLE_SAMPLE           256u

#define ORACLE_LOAD_PERCENT_MAX 115

/* This load stands for 134 million commands. No percentage of a sum of loads overflows. */
#define ORACLE_LOAD_MAX (UINT64_C(1) << 35)

/* Two keys that commands have used together. */
struct oracle_pair {
    uint32_t keys[2]; /* the keys' numbers, ascending */
    uint32_t count;   /* not 0 */
};

struct oracle_vertex {
    uint32_t samples;        /* that have the key; the counts of its pairs come from these */
    uint64_t load;           /* the commands that those stand for; at most ORACLE_LOAD_MAX */
    uint64_t truncated_load; /* the part of `load` from samples that may lack keys */
    uint8_t owner;           /* a partition, which need not be serving */
    bool movable;
    bool moved; /* an earlier plan has put it where it is */
};

enum oracle_goal {
    ORACLE_GOAL_COMMUNITIES, /* find the best placement */
    ORACLE_GOAL_BALANCE,     /* keep the present one, but unload the partitions that are too full */
};

struct oracle_partitioner;

/* Keys are numbered from 0. `pairs` is borrowed, and must not change until the work is done.
 * `serving` has at least one partition, and not the oracle. */
struct oracle_partitioner *oracle_partitioner_new(uint32_t key_count,
                                                  const struct oracle_pair *pairs,
                                                  uint32_t pair_count, kv_group_set serving,
                                                  enum oracle_goal goal);
void oracle_partitioner_destroy(struct oracle_partitioner **partitioner);

/* Describes a key. Call it once for each key, before the first slice. */
void oracle_partitioner_set_key(struct oracle_partitioner *partitioner, uint32_t key,
                                struct oracle_vertex vertex);

/* Works until it is done (true) or *budget is used up (false). A visit to a key or a pair costs 1.
 * The budget may become negative, because a community is always handled as a whole. */
bool oracle_partitioner_work(struct oracle_partitioner *partitioner, int64_t *budget);

/* Returns the partition to which a key should move, or 0 if it stays. The work must be done. */
uint8_t oracle_partitioner_target(const struct oracle_partitioner *partitioner, uint32_t key);

/* Returns a number below the count of keys that all keys of one community share. The work must be
 * done. */
uint32_t oracle_partitioner_community(const struct oracle_partitioner *partitioner, uint32_t key);

/* Returns whether the result ends an overload that earlier plans caused. It must be done. */
bool oracle_partitioner_relieves(const struct oracle_partitioner *partitioner);

#endif
