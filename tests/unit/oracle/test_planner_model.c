/* SPDX-License-Identifier: Apache-2.0 */
/* The planner's targets on chirper's graphs, in the model of planner_model.h. [W2-W4] */
/* Tests PG2 of oracle_partitioner.h. */
#include "oracle/core/oracle_planner.h"
#include "tests/support/cases.h"
#include "tests/unit/oracle/planner_model.h"

/* Partitions per post, relative to the ideal placement: a minute after the start or a change. */
#define STEADY_RATIO_MAX  1.15
#define CHANGED_RATIO_MAX 1.20

/* [W4] The true load of the busiest partition, relative to the mean. */
#define LOAD_MAX 1.15

static struct model_settings chirper(uint32_t users, uint32_t communities, uint32_t partitions)
{
    const struct chirper_shape shape = {
        .users = users, .communities = communities, .skew = 1, .follows = 8, .locality = 0.9};
    return (struct model_settings){
        .shape = shape, .partitions = partitions, .commands_per_second = 1000, .seed = 1};
}

/* Runs for a minute, and judges the posts of the following ten seconds. Returns the load. */
static double check_posts(struct model *model, double ratio_max)
{
    const uint32_t moves = model_run(model, 60).moves;
    const struct model_figures figures = model_run(model, 10);
    print_message("partitions per post %.2f (ideal %.2f), load %.2f (ideal %.2f), %u moves\n",
                  figures.per_post, figures.ideal_per_post, figures.load, figures.ideal_load,
                  moves);
    assert_true(figures.per_post <= figures.ideal_per_post * ratio_max);
    return figures.load;
}

static void check_minute(struct model *model, double ratio_max)
{
    assert_true(check_posts(model, ratio_max) <= LOAD_MAX);
}

/* If the first plan misjudges the load, the planner can correct it only after the keys' rest. */
static void check_corrected(struct model_settings settings)
{
    struct model *model = model_new(&settings);
    (void)check_posts(model, STEADY_RATIO_MAX);
    check_minute(model, STEADY_RATIO_MAX);
    model_destroy(&model);
}

static void check_steady(struct model_settings settings)
{
    struct model *model = model_new(&settings);
    check_minute(model, STEADY_RATIO_MAX);
    model_destroy(&model);
}

CASE(separate_communities_are_found_and_then_left_alone)
{
    struct model_settings settings = chirper(1000, 8, 8);
    settings.shape.locality = 1;
    struct model *model = model_new(&settings);
    check_minute(model, STEADY_RATIO_MAX);
    assert_int_equal(model_run(model, 60).moves, 0);
    model_destroy(&model);
}

CASE(communities_of_ten_thousand_users_are_found)
{
    struct model_settings settings = chirper(10000, 8, 8);
    settings.commands_per_second = 1500;
    check_steady(settings);
}

/* Each partition has more commands than it samples, and most keys are rarely used. */
CASE(a_busy_cluster_is_planned_within_two_minutes_and_then_left_alone)
{
    struct model_settings settings = chirper(10000, 8, 8);
    settings.commands_per_second = 6000;
    struct model *model = model_new(&settings);
    const struct model_figures first = model_run(model, 120);
    const struct model_figures later = model_run(model, 60);
    print_message("%u moves, %u repeated, %u later; %.3f span (ideal %.3f)\n", first.moves,
                  first.repeated_moves, later.moves, later.spanning, later.ideal_spanning);
    assert_true(later.spanning <= later.ideal_spanning * STEADY_RATIO_MAX);
    assert_in_range(first.repeated_moves, 0, first.moves / 20);
    assert_in_range(later.moves, 0, first.moves / 100);
    model_destroy(&model);
}

CASE(a_quiet_cluster_is_planned_from_a_long_memory)
{
    struct model_settings settings = chirper(10000, 8, 8);
    settings.commands_per_second = 400;
    struct model *model = model_new(&settings);
    (void)model_run(model, 260);
    const struct model_figures later = model_run(model, 10);
    print_message("%.3f span (ideal %.3f)\n", later.spanning, later.ideal_spanning);
    assert_true(later.spanning <= 0.40);
    model_destroy(&model);
}

CASE(a_hundred_thousand_users_are_planned_within_five_minutes)
{
    struct model_settings settings = chirper(100000, 8, 8);
    settings.commands_per_second = 6000;
    struct model *model = model_new(&settings);
    const struct model_figures first = model_run(model, 300);
    const struct model_figures later = model_run(model, 5);
    print_message("%u moves, %u repeated; %.3f span (ideal %.3f)\n", first.moves,
                  first.repeated_moves, later.spanning, later.ideal_spanning);
    assert_true(later.spanning <= 0.35);
    model_destroy(&model);
}

CASE(communities_that_change_every_two_minutes_are_followed)
{
    const struct model_settings settings = chirper(1000, 8, 8);
    struct model *model = model_new(&settings);
    check_minute(model, STEADY_RATIO_MAX);
    for (int i = 0; i < 2; i++) {
        (void)model_run(model, 50);
        model_regroup(model);
        check_minute(model, CHANGED_RATIO_MAX);
    }
    model_destroy(&model);
}

CASE(unequal_communities_are_found)
{
    struct model_settings settings = chirper(1000, 8, 8);
    settings.shape.skew = 4;
    check_corrected(settings);
}

/* The busy partitions have far more commands than they sample. */
CASE(busy_communities_do_not_overload_a_partition)
{
    for (uint32_t communities = 8; communities <= 200; communities *= 5) {
        struct model_settings settings = chirper(4000, communities, 8);
        settings.has_busy_communities = true;
        settings.commands_per_second = 20000;
        struct model *model = model_new(&settings);
        const struct model_figures hashed = model_run(model, 5);
        (void)model_run(model, 115);
        const struct model_figures planned = model_run(model, 10);
        print_message("%u communities: peak %.2f in commands, %.2f in accesses; %.2f partitions "
                      "per post (hashed %.2f)\n",
                      communities, planned.visit_peak, planned.access_peak, planned.per_post,
                      hashed.per_post);
        assert_true(planned.visit_peak <= 2 && planned.access_peak <= 1.3);
        assert_true(planned.per_post <= 0.75 * hashed.per_post);
        model_destroy(&model);
    }
}

CASE(more_communities_than_partitions_are_found)
{
    check_steady(chirper(1000, 40, 8));
}

CASE(fewer_communities_than_partitions_are_split)
{
    check_steady(chirper(1000, 4, 8));
}

CASE(a_key_in_every_post_does_not_merge_communities)
{
    struct model_settings settings = chirper(1000, 8, 8);
    settings.shape.bot_share = 1;
    check_steady(settings);
}

CASE(communities_are_found_on_2_3_and_32_partitions)
{
    check_steady(chirper(500, 2, 2));
    check_steady(chirper(500, 3, 3));
    check_corrected(chirper(2000, 32, 32));
}

static void see_random_keys(struct oracle_planner *planner, struct kv_prng *prng)
{
    struct oracle_planned *keys[4];
    uint32_t count = 0;
    for (int i = 0; i < 4; i++) {
        const uint64_t key = kv_prng_below(prng, ORACLE_PLANNER_KEYS_MAX + 1000);
        keys[count] = oracle_planner_key(planner, kv_slice_of(&key, sizeof key));
        if (keys[count] != NULL) {
            keys[count++]->owner = (uint8_t)(1 + key % 2);
        }
    }
    oracle_planner_see(planner, keys, count, 1, false);
}

CASE(tables_that_cannot_grow_make_room)
{
    const kv_group_set serving = kv_group_set_without(kv_group_set_up_to(2), KV_GROUP_ORACLE);
    struct oracle_planner planner = {0};
    struct kv_prng prng;
    bool is_full = false;
    kv_prng_init(&prng, 1);
    while (!is_full) {
        do {
            see_random_keys(&planner, &prng);
        } while (planner.pair_count < planner.pair_capacity);
        is_full = planner.pair_count == ORACLE_PLANNER_PAIRS_MAX;
        oracle_planner_begin(&planner, serving, (kv_instant){0});
        while (!oracle_planner_work(&planner)) {
        }
    }
    assert_int_equal(planner.key_capacity, ORACLE_PLANNER_KEYS_MAX);
    assert_in_range(planner.pair_count, ORACLE_PLANNER_PAIRS_MAX / 3,
                    ORACLE_PLANNER_PAIRS_MAX * 2 / 3);
    oracle_planner_clear(&planner);
}

CASES_MAIN(NULL, NULL)
