/* SPDX-License-Identifier: Apache-2.0 */
/* planner_model: the commands of chirper.c, the sampling of kv_drive.c and the cycle of
 * oracle_drive.c. */
#include "tests/unit/oracle/planner_model.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/base/limits.h"
#include "oracle/core/oracle_planner.h"
#include "partition/placement/placement_hint.h"

enum { HINTS_PER_SECOND = 1000000 / PLACEMENT_HINT_US, TRIAL_SECONDS = ORACLE_TRIAL_US / 1000000 };

/* The work of a slice, and the pause after it. */
enum { SLICE_US = 2000 };

enum { DRAWS_MAX = 20 };

/* The three keys of a user, in the order of their names. */
enum kind { FOLLOWING, FOLLOWERS, TIMELINE, KINDS };

struct name {
    char text[16];
    uint32_t user;
};

/* The totals of one period under one placement. */
struct tally {
    uint64_t post_visits;
    uint64_t spanning;
    double accesses[KV_GROUPS_MAX];
};

/* Keys are numbered in the order of their names, because a command has its keys in that order. */
struct model {
    struct model_settings settings;
    struct kv_prng prng;
    struct chirper_graph graph;
    struct bench_zipfian activity; /* draws a community */
    struct oracle_planner planner;
    kv_instant now;
    struct name *names;        /* sorted */
    uint32_t *rank_of;         /* by user: the position in `names` */
    uint8_t *owners;           /* by key */
    uint32_t *follow_accesses; /* by key, in this period */
    uint8_t *ideal;            /* by user */
    struct placement_sampler samplers[KV_GROUPS_MAX];
    struct kv_buffer hint;
    double visits[KV_GROUPS_MAX], accesses[KV_GROUPS_MAX]; /* as counted in this period */
    uint64_t commands;                                     /* with several keys */
    uint64_t posts;
    uint32_t repeated_moves;
    struct tally planned_tally;
    struct tally ideal_tally;
};

static int compare_names(const void *left, const void *right)
{
    return strcmp(((const struct name *)left)->text, ((const struct name *)right)->text);
}

struct model *model_new(const struct model_settings *settings)
{
    const uint32_t users = settings->shape.users;
    struct model *model = kv_alloc_zero(1, sizeof *model);
    model->settings = *settings;
    model->names = kv_alloc_zero(users, sizeof *model->names);
    model->rank_of = kv_alloc_zero(users, sizeof *model->rank_of);
    model->owners = kv_alloc_zero(users, KINDS);
    model->follow_accesses = kv_alloc_zero((size_t)users * KINDS, sizeof(uint32_t));
    model->ideal = kv_alloc_zero(users, 1);
    kv_prng_init(&model->prng, settings->seed);
    chirper_graph_init_shape(&model->graph, &settings->shape, &model->prng);
    chirper_graph_place(&model->graph, settings->partitions, model->ideal);
    bench_zipfian_init(&model->activity, model->graph.communities);
    for (uint32_t user = 0; user < users; user++) {
        snprintf(model->names[user].text, sizeof model->names[user].text, "%u~", user);
        model->names[user].user = user;
    }
    qsort(model->names, users, sizeof *model->names, compare_names);
    for (uint32_t rank = 0; rank < users; rank++) {
        model->rank_of[model->names[rank].user] = rank;
    }
    for (uint32_t key = 0; key < users * KINDS; key++) {
        model->owners[key] = (uint8_t)kv_prng_between(&model->prng, 1, settings->partitions);
    }
    for (uint32_t group = 1; group <= settings->partitions; group++) {
        placement_sampler_take(&model->samplers[group], &model->hint);
    }
    return model;
}

void model_destroy(struct model **model)
{
    oracle_planner_clear(&(*model)->planner);
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        placement_sampler_close(&(*model)->samplers[group]);
    }
    kv_buffer_close(&(*model)->hint);
    chirper_graph_close(&(*model)->graph);
    kv_free((*model)->names);
    kv_free((*model)->rank_of);
    kv_free((*model)->owners);
    kv_free((*model)->follow_accesses);
    kv_free((*model)->ideal);
    kv_free(*model);
    *model = NULL;
}

void model_regroup(struct model *model)
{
    chirper_graph_regroup(&model->graph, &model->prng);
    chirper_graph_place(&model->graph, model->settings.partitions, model->ideal);
}

static uint32_t key_of(const struct model *model, enum kind kind, uint32_t user)
{
    return (uint32_t)kind * model->graph.users + model->rank_of[user];
}

static void sample(struct model *model, const uint32_t *keys, uint32_t count)
{
    kv_slice slices[CHIRPER_FOLLOWERS_MAX + 1];
    for (uint32_t i = 0; i < count; i++) {
        slices[i] = kv_slice_of(&keys[i], sizeof keys[i]);
    }
    if (count >= 2) {
        placement_sampler_see(&model->samplers[model->owners[keys[0]]], slices, count);
    }
}

static void send_hint(struct model *model, uint32_t group)
{
    struct placement_sample sample;
    placement_sampler_take(&model->samplers[group], &model->hint);
    struct placement_hint hint = placement_hint_open(kv_buffer_slice(&model->hint));
    while (placement_hint_next(&hint, &sample)) {
        struct oracle_planned *entries[PLACEMENT_HINT_KEYS_MAX];
        uint32_t count = 0;
        for (uint32_t i = 0; i < sample.count; i++) {
            uint32_t key = 0;
            memcpy(&key, sample.keys[i].data, sizeof key);
            entries[count] = oracle_planner_key(&model->planner, sample.keys[i]);
            if (entries[count] != NULL) {
                entries[count++]->owner = model->owners[key];
            }
        }
        if (count > 1) {
            oracle_planner_see(&model->planner, entries, count, hint.weight,
                               sample.count == PLACEMENT_HINT_KEYS_MAX);
        }
    }
}

static void execute(struct model *model, const uint32_t *keys, uint32_t count, bool is_post)
{
    kv_group_set planned = {0};
    kv_group_set ideal = {0};
    for (uint32_t i = 0; i < count; i++) {
        const uint8_t owner = model->owners[keys[i]];
        const uint8_t ideal_owner = model->ideal[model->names[keys[i] % model->graph.users].user];
        planned.bits |= UINT64_C(1) << owner;
        ideal.bits |= UINT64_C(1) << ideal_owner;
        model->follow_accesses[keys[i]] += !is_post;
        model->accesses[owner]++;
    }
    for (kv_group_set left = planned; left.bits != 0;) {
        model->visits[kv_group_set_take(&left).value]++;
    }
    model->commands += count > 1;
    model->planned_tally.spanning += kv_group_set_count(planned) > 1;
    model->ideal_tally.spanning += kv_group_set_count(ideal) > 1;
    if (is_post) {
        model->posts++;
        model->planned_tally.post_visits += (uint64_t)kv_group_set_count(planned);
        model->ideal_tally.post_visits += (uint64_t)kv_group_set_count(ideal);
    }
    sample(model, keys, count);
}

static void post(struct model *model, uint32_t user)
{
    const struct chirper_list *followers = &model->graph.followers[user];
    uint32_t keys[CHIRPER_FOLLOWERS_MAX + 1];
    keys[0] = key_of(model, TIMELINE, user);
    for (uint32_t i = 0; i < followers->count; i++) {
        const uint32_t key = key_of(model, TIMELINE, followers->users[i]);
        uint32_t k = i + 1;
        for (; k > 0 && keys[k - 1] > key; k--) {
            keys[k] = keys[k - 1];
        }
        keys[k] = key;
    }
    execute(model, keys, followers->count + 1, true);
}

static void follow_or_unfollow(struct model *model, uint32_t user)
{
    const bool follows = kv_prng_chance(&model->prng, 1, 2);
    /* As in chirper.c, so that the number of all follows stays the same. */
    for (int i = 0; i < DRAWS_MAX && !follows && model->graph.following[user].count == 0; i++) {
        user = (uint32_t)kv_prng_below(&model->prng, model->graph.users);
    }
    const struct chirper_list *following = &model->graph.following[user];
    uint32_t other = 0;
    if (follows && chirper_graph_draw(&model->graph, user, &model->prng, &other)) {
        chirper_graph_follow(&model->graph, user, other);
    } else if (!follows && following->count > 0) {
        other = following->users[kv_prng_below(&model->prng, following->count)];
        chirper_graph_unfollow(&model->graph, user, other);
    } else {
        return;
    }
    const uint32_t keys[] = {key_of(model, FOLLOWING, user), key_of(model, FOLLOWERS, other)};
    execute(model, keys, 2, false);
}

static uint32_t draw_user(struct model *model)
{
    const struct chirper_graph *graph = &model->graph;
    if (!model->settings.has_busy_communities) {
        return (uint32_t)kv_prng_below(&model->prng, graph->users);
    }
    const struct chirper_community *community = &graph->by_community[bench_zipfian_at(
        &model->activity, graph->communities, kv_prng_unit(&model->prng))];
    return graph->members[community->first + kv_prng_below(&model->prng, community->size)];
}

static void run_hint_period(struct model *model)
{
    for (uint32_t i = 0; i < model->settings.commands_per_second / HINTS_PER_SECOND; i++) {
        const uint32_t user = draw_user(model);
        if (kv_prng_chance(&model->prng, 1, 2)) {
            post(model, user);
        } else {
            follow_or_unfollow(model, user);
        }
    }
    for (uint32_t group = 1; group <= model->settings.partitions; group++) {
        send_hint(model, group);
    }
}

/* Returns the number of keys that moved. */
static uint32_t run_trial(struct model *model)
{
    struct oracle_planner *planner = &model->planner;
    const kv_group_set groups = kv_group_set_up_to(model->settings.partitions);
    oracle_planner_begin(planner, kv_group_set_without(groups, KV_GROUP_ORACLE), model->now);
    while (!oracle_planner_work(planner)) {
        model->now = kv_instant_add(model->now, SLICE_US);
    }
    for (uint32_t i = 0; i < TRIAL_SECONDS * HINTS_PER_SECOND; i++) {
        run_hint_period(model);
    }
    model->now = kv_instant_add(model->now, ORACLE_TRIAL_US);
    if (oracle_planner_end_trial(planner) != ORACLE_PLAN_READY) {
        return 0;
    }
    for (uint32_t i = 0; i < planner->key_count; i++) {
        struct oracle_planned *planned = planner->keys[i];
        uint32_t key = 0;
        memcpy(&key, planned->key, sizeof key);
        if (planned->target != 0) {
            model->owners[key] = planned->target;
            model->repeated_moves += planned->moved;
            oracle_planner_moved(planner, planned, (kv_group_id){planned->target}, model->now);
        }
    }
    return planner->target_count;
}

/* Charges the accesses of the period to the present owners. A few popular users make those of posts
 * noisy, so the expected number is used: a timeline is written by its user and those followed. */
static void tally_accesses(struct model *model)
{
    const double posts_per_user = (double)model->posts / model->graph.users;
    for (uint32_t user = 0; user < model->graph.users; user++) {
        const double posts = posts_per_user * (model->graph.following[user].count + 1);
        for (enum kind kind = FOLLOWING; kind < KINDS; kind++) {
            const uint32_t key = key_of(model, kind, user);
            const double accesses = kind == TIMELINE ? posts : model->follow_accesses[key];
            model->planned_tally.accesses[model->owners[key]] += accesses;
            model->ideal_tally.accesses[model->ideal[user]] += accesses;
            model->follow_accesses[key] = 0;
        }
    }
}

static double highest_load(const double *loads, uint32_t partitions)
{
    double sum = 0;
    double most = 0;
    for (uint32_t group = 1; group <= partitions; group++) {
        sum += loads[group];
        most = loads[group] > most ? loads[group] : most;
    }
    return most * partitions / sum;
}

struct model_figures model_run(struct model *model, uint32_t seconds)
{
    struct model_figures figures = {0};
    model->commands = 0;
    model->posts = 0;
    memset(model->visits, 0, sizeof model->visits);
    memset(model->accesses, 0, sizeof model->accesses);
    model->repeated_moves = 0;
    model->planned_tally = (struct tally){0};
    model->ideal_tally = (struct tally){0};
    const kv_instant end = kv_instant_add(model->now, seconds * UINT64_C(1000000));
    while (!kv_instant_reached(end, model->now)) {
        figures.moves += run_trial(model);
    }
    tally_accesses(model);
    figures.per_post = (double)model->planned_tally.post_visits / (double)model->posts;
    figures.ideal_per_post = (double)model->ideal_tally.post_visits / (double)model->posts;
    figures.spanning = (double)model->planned_tally.spanning / (double)model->commands;
    figures.ideal_spanning = (double)model->ideal_tally.spanning / (double)model->commands;
    figures.repeated_moves = model->repeated_moves;
    figures.load = highest_load(model->planned_tally.accesses, model->settings.partitions);
    figures.ideal_load = highest_load(model->ideal_tally.accesses, model->settings.partitions);
    figures.visit_peak = highest_load(model->visits, model->settings.partitions);
    figures.access_peak = highest_load(model->accesses, model->settings.partitions);
    return figures;
}
