/* SPDX-License-Identifier: Apache-2.0 */
/* chirper_graph: who follows whom: a synthetic graph with a few very popular users, and a dial for how much of it stays inside of
 * a community.
 *
 * Communities are equal parts of the users: user u belongs to u % communities. Whom one follows is drawn by Zipf, from the own
 * community with the probability `locality`, else from the others, so popularity follows a power law and the best cut of the graph is known.
 *
 * A shape can make the communities unequal, and add a hot key. Regrouping deals the users out to
 * communities of the same sizes at random.
 *
 * Invariants hold by construction: nobody follows himself or anyone twice, and nobody has more than CHIRPER_FOLLOWERS_MAX. */
#ifndef KV_BENCH_CHIRPER_GRAPH_H
#define KV_BENCH_CHIRPER_GRAPH_H

#include <stdbool.h>
#include <stdint.h>

#include "bench/load/generator.h"

/* A post is one command on the timelines of all followers. */
#define CHIRPER_FOLLOWERS_MAX 1000

struct chirper_list {
    uint32_t *users;
    uint32_t count, capacity;
};

struct chirper_shape {
    uint32_t users;       /* at least 2 */
    uint32_t communities; /* at least 1; more than `users` count as that many */
    uint32_t skew;        /* the largest community is about this many times the smallest; >= 1 */
    uint32_t follows;     /* users that each user follows at first, or as many as there are */
    double locality;      /* 0 .. 1 */
    double bot_share;     /* 0 .. 1: the share of all users whom user 0 follows in addition */
};

struct chirper_community {
    uint32_t first, size;            /* its part of `members` */
    struct bench_zipfian popularity; /* draws a rank */
};

struct chirper_graph {
    struct chirper_shape shape;
    uint32_t users, communities;
    struct chirper_community *by_community; /* the largest first */
    uint32_t *members;                      /* all users, community by community */
    uint32_t *community_of;                 /* by user */
    struct chirper_list *followers;         /* by user */
    struct chirper_list *following;         /* by user */
};

/* users >= 2, communities >= 1. Each user follows `follows` others, or as many as there are. */
void chirper_graph_init(struct chirper_graph *graph, uint32_t users, uint32_t communities,
                        double locality, uint32_t follows, struct kv_prng *prng);
void chirper_graph_init_shape(struct chirper_graph *graph, const struct chirper_shape *shape,
                              struct kv_prng *prng);
void chirper_graph_close(struct chirper_graph *graph);

/* Puts every user into a random community, and replaces all follows. */
void chirper_graph_regroup(struct chirper_graph *graph, struct kv_prng *prng);

/* Writes each user's partition, from 1 to `partitions`, to ret[user]. Communities stay whole if
 * they fit, and no partition gets more than 1.1 times the mean number of users, rounded up. */
void chirper_graph_place(const struct chirper_graph *graph, uint32_t partitions, uint8_t *ret);

/* Someone whom the user might follow next. False: nobody was found. */
bool chirper_graph_draw(struct chirper_graph *graph, uint32_t user, struct kv_prng *prng,
                        uint32_t *ret);

bool chirper_graph_follows(const struct chirper_graph *graph, uint32_t user, uint32_t other);

/* `user` must not follow `other` yet. Returns false, and changes nothing, if `other` has
 * CHIRPER_FOLLOWERS_MAX followers: more may have come since the draw. */
bool chirper_graph_follow(struct chirper_graph *graph, uint32_t user, uint32_t other);

/* `user` must follow `other`. */
void chirper_graph_unfollow(struct chirper_graph *graph, uint32_t user, uint32_t other);

#endif
