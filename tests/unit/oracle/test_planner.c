/* SPDX-License-Identifier: Apache-2.0 */
/* The planner on loads whose best placement is known. [W2-W4] */
/* Tests PG1 of oracle_partitioner.h. */
#include "multicast/base/prng.h"
#include "oracle/core/oracle_planner.h"
#include "tests/support/cases.h"

enum { PARTITIONS = 8, SHOP = 20, KEYS = 200 * SHOP, ROUNDS = 40, SEEN = 8000, ROUND_US = 5000000 };

struct world {
    uint32_t together;    /* keys among which a command chooses */
    uint32_t fixed_below; /* keys that a person has placed */
    struct oracle_planner planner;
    struct kv_prng prng;
    uint8_t owners[KEYS];
    uint32_t moves[KEYS], all_moves;
    uint64_t crossing; /* in the last round */
};

static struct oracle_planned *entry_of(struct world *world, uint32_t key)
{
    struct oracle_planned *planned =
        oracle_planner_key(&world->planner, kv_slice_of(&key, sizeof key));
    planned->owner = world->owners[key];
    planned->fixed = key < world->fixed_below;
    return planned;
}

static void see_a_pair(struct world *world)
{
    const uint32_t a = (uint32_t)kv_prng_below(&world->prng, KEYS);
    const uint32_t step = 1 + (uint32_t)kv_prng_below(&world->prng, world->together - 1);
    const uint32_t b = a - a % world->together + (a + step) % world->together;
    struct oracle_planned *keys[] = {entry_of(world, a), entry_of(world, b)};
    oracle_planner_see(&world->planner, keys, 2, 1, false);
}

static void run(struct world *world)
{
    const kv_group_set serving =
        kv_group_set_without(kv_group_set_up_to(PARTITIONS), KV_GROUP_ORACLE);
    kv_prng_init(&world->prng, 1);
    for (uint32_t key = 0; key < KEYS; key++) {
        world->owners[key] = (uint8_t)(1 + kv_prng_below(&world->prng, PARTITIONS));
    }
    for (uint64_t round = 1; round <= ROUNDS; round++) {
        const kv_instant now = {round * ROUND_US};
        oracle_planner_begin(&world->planner, serving, now);
        while (!oracle_planner_work(&world->planner)) {
        }
        for (uint32_t i = 0; i < SEEN; i++) {
            see_a_pair(world);
        }
        const bool ready = oracle_planner_end_trial(&world->planner) == ORACLE_PLAN_READY;
        for (uint32_t key = 0; key < KEYS && ready; key++) {
            struct oracle_planned *planned = entry_of(world, key);
            if (planned->target != 0) {
                world->owners[key] = planned->target;
                world->moves[key]++;
                world->all_moves++;
                oracle_planner_moved(&world->planner, planned, (kv_group_id){planned->target}, now);
            }
        }
    }
    world->crossing = (uint64_t)world->planner.trial.crossing;
    oracle_planner_clear(&world->planner);
}

CASE(shops_come_together_without_ping_pong_and_in_balance)
{
    static struct world world = {.together = SHOP};
    uint32_t keys[PARTITIONS + 1] = {0};
    run(&world);
    assert_in_range(world.crossing, 0, SEEN / 20);
    assert_in_range(world.all_moves, KEYS / 2, KEYS * 5 / 4);
    for (uint32_t key = 0; key < KEYS; key++) {
        keys[world.owners[key]]++;
        assert_in_range(keys[world.owners[key]], 0, KEYS / PARTITIONS * 5 / 4);
    }
}

CASE(random_pairs_are_never_moved)
{
    static struct world world = {.together = KEYS};
    run(&world);
    assert_int_equal(world.all_moves, 0);
}

CASE(what_a_person_has_placed_stays)
{
    static struct world world = {.together = SHOP, .fixed_below = KEYS / 2};
    run(&world);
    assert_in_range(world.all_moves, KEYS / 4, KEYS);
    for (uint32_t key = 0; key < world.fixed_below; key++) {
        assert_int_equal(world.moves[key], 0);
    }
}

/* Moves the key `idle_minutes` after the end of its rest, and returns its next rest in minutes. */
static uint64_t rest_after(const struct oracle_planner *planner, struct oracle_planned *planned,
                           uint64_t idle_minutes)
{
    const kv_instant now = kv_instant_add(planned->rests_until, idle_minutes * 60000000);
    oracle_planner_moved(planner, planned, (kv_group_id){1}, now);
    return (planned->rests_until.us - now.us) / 60000000;
}

CASE(a_rest_grows_with_marginal_moves_and_shrinks_again)
{
    struct oracle_planner planner = {0};
    struct oracle_planned *planned = oracle_planner_key(&planner, kv_slice_of_text("key"));
    for (uint64_t minutes = 1; minutes <= 16; minutes *= 2) {
        assert_int_equal(rest_after(&planner, planned, 0), minutes);
    }
    assert_int_equal(rest_after(&planner, planned, 0), 16);
    assert_int_equal(rest_after(&planner, planned, 3), 4);
    planner.decisive = true;
    assert_int_equal(rest_after(&planner, planned, 0), 1);
    oracle_planner_clear(&planner);
}

/* Sixteen shops come together, and then one of them gets six times the sales of the others. */
CASE(an_overload_that_the_planner_has_caused_is_ended_by_few_moves)
{
    enum { USED = 16 * SHOP };
    static struct world world = {.together = SHOP};
    const kv_group_set serving = kv_group_set_without(kv_group_set_up_to(2), KV_GROUP_ORACLE);
    uint32_t loads[3] = {0};
    for (uint32_t key = 0; key < USED; key++) {
        world.owners[key] = (uint8_t)(1 + key % 2);
    }
    for (uint64_t round = 1; round <= ROUNDS; round++) {
        const kv_instant now = {round * ROUND_US};
        oracle_planner_begin(&world.planner, serving, now);
        while (!oracle_planner_work(&world.planner)) {
        }
        for (uint32_t i = 0; i < USED * 10; i++) {
            const uint32_t key = i % USED;
            const uint32_t other = key - key % SHOP + (key + 1 + i / USED) % SHOP;
            struct oracle_planned *keys[] = {entry_of(&world, key), entry_of(&world, other)};
            for (int k = round > ROUNDS / 2 && key < SHOP ? 6 : 1; k > 0; k--) {
                oracle_planner_see(&world.planner, keys, 2, 1, false);
                loads[world.owners[key]] += round == ROUNDS;
            }
        }
        const bool ready = oracle_planner_end_trial(&world.planner) == ORACLE_PLAN_READY;
        for (uint32_t key = 0; key < USED && ready; key++) {
            struct oracle_planned *planned = entry_of(&world, key);
            if (planned->target != 0) {
                world.owners[key] = planned->target;
                world.all_moves += round > ROUNDS / 2;
                oracle_planner_moved(&world.planner, planned, (kv_group_id){planned->target}, now);
            }
        }
    }
    assert_in_range(200 * loads[1] / (loads[1] + loads[2]), 85, 115);
    assert_in_range(world.all_moves, 1, USED / 4);
    oracle_planner_clear(&world.planner);
}

CASE(commands_that_come_in_bursts_are_planned_for)
{
    static struct world world = {.together = SHOP};
    const kv_group_set serving = kv_group_set_without(kv_group_set_up_to(2), KV_GROUP_ORACLE);
    bool ready = false;
    kv_prng_init(&world.prng, 1);
    for (uint32_t key = 0; key < KEYS; key++) {
        world.owners[key] = (uint8_t)(1 + key % 2);
    }
    for (uint64_t round = 1; round <= ROUNDS && !ready; round++) {
        oracle_planner_begin(&world.planner, serving, (kv_instant){round * ROUND_US});
        while (!oracle_planner_work(&world.planner)) {
        }
        for (uint32_t i = 0; i < (round % 2 == 0 ? SEEN : 0); i++) {
            see_a_pair(&world);
        }
        ready = oracle_planner_end_trial(&world.planner) == ORACLE_PLAN_READY;
    }
    assert_true(ready);
    oracle_planner_clear(&world.planner);
}

CASES_MAIN(NULL, NULL)
