/* SPDX-License-Identifier: Apache-2.0 */
/* Two lists per user; the lists are short but for the popular ones. */
#include "bench/apps/chirper_graph.h"

#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/bytes.h"
#include "multicast/base/limits.h"

/* Draws for one user to follow: popular ones are drawn again and again. */
#define DRAWS_MAX 100

/* The users of a partition in chirper_graph_place, in percent of the mean. */
#define PARTITION_PERCENT_MAX 110

static bool list_has(const struct chirper_list *list, uint32_t user)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->users[i] == user) {
            return true;
        }
    }
    return false;
}

static void list_add(struct chirper_list *list, uint32_t user)
{
    if (list->count == list->capacity) {
        const uint32_t capacity = 2 * list->capacity + 8;
        uint32_t *grown = kv_alloc_zero(capacity, sizeof *grown);

        if (list->count > 0) {
            memcpy(grown, list->users, list->count * sizeof *grown);
        }
        kv_free(list->users);
        list->users = grown;
        list->capacity = capacity;
    }
    list->users[list->count++] = user;
}

static void list_remove(struct chirper_list *list, uint32_t user)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (list->users[i] == user) {
            list->users[i] = list->users[--list->count];
            return;
        }
    }
    KV_UNREACHABLE();
}

/* The user with this rank of popularity in a community: the hash keeps the popular ones from being the first ones. */
static uint32_t ranked(const struct chirper_graph *graph, uint32_t community, uint64_t rank)
{
    const struct chirper_community *part = &graph->by_community[community];

    return graph->members[part->first + (rank + bench_hash(community)) % part->size];
}

bool chirper_graph_draw(struct chirper_graph *graph, uint32_t user, struct kv_prng *prng,
                        uint32_t *ret)
{
    const uint32_t community = graph->community_of[user];

    for (uint32_t i = 0; i < DRAWS_MAX; i++) {
        const bool local = graph->communities == 1 || kv_prng_unit(prng) < graph->shape.locality;
        const double uniform = kv_prng_unit(prng);
        uint32_t where = community, other;

        if (!local) {
            where = (community + 1 + (uint32_t)kv_prng_below(prng, graph->communities - 1)) %
                    graph->communities;
        }
        struct bench_zipfian *popularity = &graph->by_community[where].popularity;
        other = ranked(graph, where, bench_zipfian_at(popularity, popularity->items, uniform));
        if (other != user && graph->followers[other].count < CHIRPER_FOLLOWERS_MAX &&
            !list_has(&graph->following[user], other)) {
            *ret = other;
            return true;
        }
    }
    return false;
}

/* Sizes fall linearly from the first community to the last, and each has at least one user. */
static void size_communities(struct chirper_graph *graph)
{
    const uint64_t count = graph->communities;
    const uint64_t skew = graph->shape.skew;
    const uint64_t steps = count > 1 ? count - 1 : 1;
    const uint64_t weights = count * steps + (skew - 1) * count * (count - 1) / 2;
    uint32_t left = graph->users;

    for (uint32_t i = 0; i < count; i++) {
        const uint64_t weight = steps + (skew - 1) * (count - 1 - i);

        graph->by_community[i].size = 1 + (uint32_t)((graph->users - count) * weight / weights);
        left -= graph->by_community[i].size;
    }
    KV_ASSERT(left < count);
    for (uint32_t i = 0; i < left; i++) {
        graph->by_community[i].size++;
    }
}

/* Deals the users out in turn to the communities that still have room. */
static void fill_communities(struct chirper_graph *graph)
{
    const uint32_t smallest = graph->by_community[graph->communities - 1].size;
    uint32_t first = 0;
    uint32_t user = 0;

    for (uint32_t i = 0; i < graph->communities; i++) {
        struct chirper_community *part = &graph->by_community[i];

        part->first = first;
        first += part->size;
        bench_zipfian_init(&part->popularity, graph->shape.skew == 1 ? smallest : part->size);
    }
    for (uint32_t seat = 0; user < graph->users; seat++) {
        for (uint32_t i = 0; i < graph->communities && seat < graph->by_community[i].size; i++) {
            graph->members[graph->by_community[i].first + seat] = user;
            graph->community_of[user] = i;
            user++;
        }
    }
}

static void draw_follows(struct chirper_graph *graph, struct kv_prng *prng)
{
    for (uint32_t user = 0; user < graph->users; user++) {
        for (uint32_t i = 0; i < graph->shape.follows; i++) {
            uint32_t other;

            if (chirper_graph_draw(graph, user, prng, &other)) {
                chirper_graph_follow(graph, user, other);
            }
        }
    }
    for (uint32_t other = 1; other < graph->users && graph->shape.bot_share > 0; other++) {
        if (kv_prng_unit(prng) < graph->shape.bot_share &&
            !chirper_graph_follows(graph, 0, other)) {
            chirper_graph_follow(graph, 0, other);
        }
    }
}

void chirper_graph_init_shape(struct chirper_graph *graph, const struct chirper_shape *shape,
                              struct kv_prng *prng)
{
    const uint32_t users = shape->users;

    KV_ASSERT(users >= 2 && shape->communities >= 1 && shape->skew >= 1);
    *graph = (struct chirper_graph){.shape = *shape, .users = users};
    graph->communities = shape->communities < users ? shape->communities : users;
    graph->by_community = kv_alloc_zero(graph->communities, sizeof *graph->by_community);
    graph->members = kv_alloc_zero(users, sizeof *graph->members);
    graph->community_of = kv_alloc_zero(users, sizeof *graph->community_of);
    graph->followers = kv_alloc_zero(users, sizeof *graph->followers);
    graph->following = kv_alloc_zero(users, sizeof *graph->following);
    size_communities(graph);
    fill_communities(graph);
    draw_follows(graph, prng);
}

void chirper_graph_init(struct chirper_graph *graph, uint32_t users, uint32_t communities,
                        double locality, uint32_t follows, struct kv_prng *prng)
{
    const struct chirper_shape shape = {.users = users,
                                        .communities = communities,
                                        .skew = 1,
                                        .follows = follows,
                                        .locality = locality};

    chirper_graph_init_shape(graph, &shape, prng);
}

void chirper_graph_regroup(struct chirper_graph *graph, struct kv_prng *prng)
{
    for (uint32_t i = graph->users - 1; i > 0; i--) {
        const uint32_t k = (uint32_t)kv_prng_below(prng, i + 1);
        const uint32_t user = graph->members[i];
        const uint32_t other = graph->members[k];
        const uint32_t community = graph->community_of[user];

        graph->members[i] = other;
        graph->members[k] = user;
        graph->community_of[user] = graph->community_of[other];
        graph->community_of[other] = community;
    }
    for (uint32_t user = 0; user < graph->users; user++) {
        graph->followers[user].count = 0;
        graph->following[user].count = 0;
    }
    draw_follows(graph, prng);
}

static uint32_t emptiest_partition(const uint32_t *counts, uint32_t partitions)
{
    uint32_t best = 1;

    for (uint32_t partition = 2; partition <= partitions; partition++) {
        best = counts[partition] < counts[best] ? partition : best;
    }
    return best;
}

void chirper_graph_place(const struct chirper_graph *graph, uint32_t partitions, uint8_t *ret)
{
    KV_ASSERT(partitions >= 1 && partitions < KV_GROUPS_MAX);
    const uint32_t room =
        (graph->users * PARTITION_PERCENT_MAX + 100 * partitions - 1) / (100 * partitions);
    uint32_t counts[KV_GROUPS_MAX] = {0};

    for (uint32_t i = 0; i < graph->communities; i++) {
        const struct chirper_community *part = &graph->by_community[i];
        uint32_t partition = emptiest_partition(counts, partitions);

        for (uint32_t seat = 0; seat < part->size; seat++) {
            if (counts[partition] == room) {
                partition = emptiest_partition(counts, partitions);
            }
            ret[graph->members[part->first + seat]] = (uint8_t)partition;
            counts[partition]++;
        }
    }
}

void chirper_graph_close(struct chirper_graph *graph)
{
    for (uint32_t user = 0; user < graph->users; user++) {
        kv_free(graph->followers[user].users);
        kv_free(graph->following[user].users);
    }
    kv_free(graph->by_community);
    kv_free(graph->members);
    kv_free(graph->community_of);
    kv_free(graph->followers);
    kv_free(graph->following);
    *graph = (struct chirper_graph){0};
}

bool chirper_graph_follows(const struct chirper_graph *graph, uint32_t user, uint32_t other)
{
    return list_has(&graph->following[user], other);
}

bool chirper_graph_follow(struct chirper_graph *graph, uint32_t user, uint32_t other)
{
    KV_ASSERT(user != other && !chirper_graph_follows(graph, user, other));
    if (graph->followers[other].count == CHIRPER_FOLLOWERS_MAX) {
        return false;
    }
    list_add(&graph->following[user], other);
    list_add(&graph->followers[other], user);
    return true;
}

void chirper_graph_unfollow(struct chirper_graph *graph, uint32_t user, uint32_t other)
{
    list_remove(&graph->following[user], other);
    list_remove(&graph->followers[other], user);
}
