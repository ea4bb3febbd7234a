/* SPDX-License-Identifier: Apache-2.0 */
/* The planner on loads whose best placement is known. [W2-W4] */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "multicast/base/prng.h"
#include "oracle/core/oracle_planner.h"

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
    oracle_planner_see(&world->planner, keys, 2);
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
        (void)oracle_planner_plan(&world->planner, serving, now);
        for (uint32_t i = 0; i < SEEN; i++) {
            see_a_pair(world);
        }
        for (uint32_t key = 0; key < KEYS && oracle_trial_is_good(&world->planner.trial); key++) {
            struct oracle_planned *planned = entry_of(world, key);
            if (planned->target != 0) {
                world->owners[key] = planned->target;
                world->moves[key]++;
                world->all_moves++;
                oracle_planned_moved(planned, (kv_group_id){planned->target}, now);
            }
        }
    }
    world->crossing = world->planner.trial.crossing;
    oracle_planner_clear(&world->planner);
}

static void shops_come_together_without_ping_pong_and_in_balance(void **state)
{
    (void)state;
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

static void random_pairs_are_never_moved(void **state)
{
    (void)state;
    static struct world world = {.together = KEYS};
    run(&world);
    assert_int_equal(world.all_moves, 0);
}

static void what_a_person_has_placed_stays(void **state)
{
    (void)state;
    static struct world world = {.together = SHOP, .fixed_below = KEYS / 2};
    run(&world);
    assert_in_range(world.all_moves, KEYS / 4, KEYS);
    for (uint32_t key = 0; key < world.fixed_below; key++) {
        assert_int_equal(world.moves[key], 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(shops_come_together_without_ping_pong_and_in_balance),
        cmocka_unit_test(random_pairs_are_never_moved),
        cmocka_unit_test(what_a_person_has_placed_stays),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
