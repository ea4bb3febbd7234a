/* SPDX-License-Identifier: Apache-2.0 */
/* planner_model: the real planner on the real graph of `kvbench chirper --scatter`, without a
 * cluster. Commands are sampled as by rule W1, time is counted, and moves take no time. The
 * commands that would run while a plan is made are left out. */
#ifndef TESTS_UNIT_ORACLE_PLANNER_MODEL_H
#define TESTS_UNIT_ORACLE_PLANNER_MODEL_H

#include "bench/apps/chirper_graph.h"

struct model_settings {
    struct chirper_shape shape;
    uint32_t partitions;
    uint32_t commands_per_second; /* with several keys: half are posts, half follow or unfollow */
    bool has_busy_communities;    /* The Nth community has about 1/N of the first one's commands. */
    uint64_t seed;
};

/* The measurements of one period. */
struct model_figures {
    double per_post;       /* partitions per post */
    double ideal_per_post; /* per_post under the placement of chirper_graph_place */
    double load; /* key accesses of the busiest partition, at the end, relative to the mean */
    double ideal_load;
    /* The commands and key accesses that the busiest partition has had, relative to the mean.
     * Unlike `load`, these do not assume that all users are equally active. */
    double visit_peak, access_peak;
    double spanning; /* the share of the commands with several keys that span partitions */
    double ideal_spanning;
    uint32_t moves;
    uint32_t repeated_moves; /* the moves of keys that had moved before */
};

struct model;

struct model *model_new(const struct model_settings *settings);
void model_destroy(struct model **model);

/* Runs whole plans and trials, until a number of seconds have passed. */
struct model_figures model_run(struct model *model, uint32_t seconds);

/* Changes all communities. */
void model_regroup(struct model *model);

#endif
