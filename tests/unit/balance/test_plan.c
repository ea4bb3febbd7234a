/* SPDX-License-Identifier: Apache-2.0 */
/* Properties of balance_plan, on seeded clusters of tenants whose sizes follow Zipf's law.
 * KV_SEEDS sets the number of clusters for each property. With KV_FIGURES, the first test prints
 * the peaks. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/support/cases.h"
#include "tests/unit/balance/tenants.h"

static struct balance_forecast sizes(void)
{
    struct balance_forecast forecast;
    balance_forecast(&facts, SPREAD_SIZE, &map, &next, &forecast);
    return forecast;
}

static double above_best(const struct balance_forecast *forecast)
{
    return forecast->peak_planned / MAX(1, forecast->heaviest_level);
}

static int smallest_first(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left;
    const uint64_t b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* [BA8] If all tenants are equally busy, a partition with more of them than any has now raises the
 * peak of the load. So the largest tenant keeps the neighbours for which the other partitions have
 * no place, at best the smallest ones. Return the planned peak, divided by that lower bound. */
static double above_best_allowed(const struct balance_forecast *forecast)
{
    uint64_t bytes[TENANTS];
    uint32_t counts[KV_GROUPS_MAX] = {0};
    uint32_t count = 0, most = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (facts.weights.of[bucket].bytes > 0) {
            bytes[count++] = facts.weights.of[bucket].bytes;
            counts[map.homes.of[bucket]]++;
            most = MAX(most, counts[map.homes.of[bucket]]);
        }
    }
    qsort(bytes, count, sizeof *bytes, smallest_first);
    const uint32_t places = (map.partitions - 1) * most;
    uint64_t kept = bytes[count - 1];
    for (uint32_t i = 0; places + 1 + i < count; i++) {
        kept += bytes[i];
    }
    return forecast->peak_planned / MAX(1, (double)kept * map.partitions / forecast->total);
}

/* The cap hardly binds in the default seeds, so those must meet the bound without it. */
static double above_bound(const struct balance_forecast *forecast)
{
    return getenv("KV_SEEDS") == NULL ? above_best(forecast) : above_best_allowed(forecast);
}

static double moved_share(const struct balance_forecast *forecast)
{
    double bytes = 0;
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        bytes += forecast->leaving[group];
    }
    return bytes / forecast->total;
}

static bool moves_data(uint32_t bucket)
{
    return facts.weights.of[bucket].bytes > 0 && next.homes.of[bucket] != map.homes.of[bucket];
}

CASE(a_plan_comes_within_five_percent_of_the_best_peak)
{
    for (uint32_t partitions = 4; partitions <= 16; partitions *= 2) {
        double before = 0, after = 0, moved = 0, worst = 0, acted = 0;
        for (uint64_t seed = 0; seed < seeds(); seed++) {
            begin(seed, partitions);
            if (plan(BALANCE_BY_DEFAULT) == BALANCE_PLANNED) {
                const struct balance_forecast size = sizes();
                const double above = above_bound(&size);
                check(above <= 1.05, "above the best", seed, above);
                check(moved_share(&size) <= 0.5, "moved", seed, moved_share(&size));
                before += size.peak_now;
                after += size.peak_planned;
                moved += moved_share(&size);
                worst = MAX(worst, above_best(&size));
                acted++;
            }
        }
        assert_true(acted > 0.8 * (double)seeds());
        if (getenv("KV_FIGURES") != NULL) {
            printf("%u partitions: acts on %.0f; mean peak %.2f, then %.2f; at most %.3f times the "
                   "best; moves %.0f %%\n",
                   partitions, acted, before / acted, after / acted, worst, 100 * moved / acted);
        }
    }
}

/* This plan may gather tenants, so only the largest one bounds its peak. */
CASE(a_plan_comes_within_five_percent_of_any_peak_by_size_alone)
{
    for (uint32_t partitions = 4; partitions <= 16; partitions *= 2) {
        for (uint64_t seed = 0; seed < seeds(); seed++) {
            begin(seed, partitions);
            if (plan(BALANCE_BY_SIZE) == BALANCE_PLANNED) {
                const struct balance_forecast size = sizes();
                check(above_best(&size) <= 1.05, "above the best", seed, above_best(&size));
                check(moved_share(&size) <= 0.5, "moved", seed, moved_share(&size));
            }
        }
    }
}

/* Few tenants leave few ways to fill a gap, so that single moves get stuck. */
CASE(so_does_a_plan_for_few_tenants)
{
    for (uint64_t seed = 0; seed < 4 * seeds(); seed++) {
        begin(seed, 3 + (uint32_t)seed % 2);
        memset(&facts.weights, 0, sizeof facts.weights);
        for (uint32_t t = 0; t < 60; t++) {
            add_tenant(tenant_buckets[t], 100 * MIB / (t + 1));
        }
        if (plan(BALANCE_BY_DEFAULT) == BALANCE_PLANNED) {
            const struct balance_forecast size = sizes();
            const double above = above_bound(&size);
            check(above <= 1.05, "above the best", seed, above);
        }
    }
}

/* The load is known only by its samples, so each round sees other figures. */
CASE(under_a_steady_load_the_plans_end)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        uint32_t plans = 0;
        begin(seed, 4u << seed % 3);
        set_demand(seed % 2 == 0 ? 0 : TENANTS / 2);
        for (uint32_t round = 0; round < 20; round++) {
            watch();
            next = map.wanted;
            if (plan(BALANCE_BY_DEFAULT) == BALANCE_PLANNED) {
                plans++;
                check(plans <= 3, "plans", seed, plans);
                migrate();
            }
        }
    }
}

/* The tenants of the partition with the most of them get four times the load of the others. */
static void heat_one_partition(void)
{
    uint32_t counts[KV_GROUPS_MAX] = {0};
    uint8_t hot = 0;
    for (uint32_t t = 0; t < TENANTS; t++) {
        const uint8_t home = map.homes.of[tenant_buckets[t]];
        counts[home]++;
        hot = counts[home] > counts[hot] ? home : hot;
    }
    for (uint32_t t = 0; t < TENANTS; t++) {
        demand[tenant_buckets[t]] = map.homes.of[tenant_buckets[t]] == hot ? 4 : 1;
    }
}

CASE(a_hot_partition_is_relieved_although_the_sizes_are_even)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        struct balance_forecast load;
        begin(seed, 4);
        (void)plan(BALANCE_BY_SIZE);
        migrate();
        heat_one_partition();
        watch();
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
        balance_forecast(&facts, SPREAD_LOAD, &map, &next, &load);
        check(load.peak_planned < 1.3, "load", seed, load.peak_planned);
        check(sizes().peak_planned <= BALANCE_PEAK_EVEN, "size", seed, sizes().peak_planned);
    }
}

CASE(a_load_that_only_one_period_shows_moves_nothing)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        begin(seed, 4);
        heat_one_partition();
        sample(&facts.planned);
        /* No plan relieves a load that one tenant has alone. */
        memset(demand, 0, sizeof demand);
        demand[tenant_buckets[0]] = 1;
        sample(&facts.trial);
        assert_int_equal(plan(BALANCE_BY_LOAD), BALANCE_NO_GAIN);
        memset(seed % 2 == 0 ? &facts.planned : &facts.trial, 0, sizeof facts.trial);
        assert_int_equal(plan(BALANCE_BY_LOAD), BALANCE_LIGHT);
    }
}

CASE(spreading_by_number_leaves_a_plan_alone)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        begin(seed, 3 + (uint32_t)seed % 14);
        (void)plan(BALANCE_BY_DEFAULT);
        const struct wire_homes planned = next.homes;
        wire_wanted_even(&next);
        assert_memory_equal(planned.of, next.homes.of, KV_BUCKETS);
    }
}

CASE(placed_large_and_untagged_buckets_stay)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        bool stays[KV_BUCKETS];
        begin(seed, 8);
        add_untagged(10000);
        for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
            stays[bucket] = facts.weights.of[bucket].tag_size == 0;
        }
        for (uint32_t t = 0; t < TENANTS; t += 4) {
            const uint32_t placed = tenant_buckets[t];
            map.wanted.placed.of[map.wanted.placed.count++] =
                (struct wire_placed_tag){(uint16_t)placed, map.homes.of[placed], 0, {0}};
            facts.weights.of[tenant_buckets[t + 1]].name_bytes = KV_SIGNAL_BYTES_MAX;
            stays[placed] = stays[tenant_buckets[t + 1]] = true;
        }
        map.wanted.splits = WIRE_SPLITS_ON;
        next = map.wanted;
        assert_true(balance_plan(&facts, BALANCE_BY_DEFAULT, &map, &next).large_tags > 0);
        for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
            check(!stays[bucket] || !moves_data(bucket), "bucket", seed, bucket);
        }
    }
}

CASE(untagged_keys_are_weighed_only_on_request_and_not_beside_the_planner)
{
    begin(0, 4);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        facts.weights.of[bucket].tag_size = 0;
    }
    assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_UNTAGGED);
    next.rebalance = WIRE_REBALANCE_KEYS;
    assert_int_equal(plan(BALANCE_BY_SIZE), BALANCE_NO_GAIN);
    next.rebalance = WIRE_REBALANCE_OFF;
    assert_int_equal(plan(BALANCE_BY_SIZE), BALANCE_PLANNED);
    facts.weights.of[tenant_buckets[0]].name_bytes = KV_SIGNAL_BYTES_MAX;
    assert_int_equal(balance_plan(&facts, BALANCE_BY_DEFAULT, &map, &next).large_tags, 0);
}

enum difference { OTHER_ZONE, FURTHER_ZONE, OTHER_PREFERENCE, DIFFERENCES };

/* Odd partitions differ from even ones in this way. */
static void set_zones(enum difference difference)
{
    (void)snprintf(map.wanted.nodes[1].zone, sizeof map.wanted.nodes[1].zone, "east");
    (void)snprintf(map.wanted.nodes[2].zone, sizeof map.wanted.nodes[2].zone, "west");
    for (uint16_t group = 0; group < KV_GROUPS_MAX; group++) {
        struct wire_config *voters = &map.wanted.voters[group];
        *voters = (struct wire_config){2, {{{1}, true}, {{2}, true}}};
        if (difference == OTHER_ZONE) {
            *voters = (struct wire_config){1, {voters->members[group % 2]}};
        } else if (difference == FURTHER_ZONE) {
            voters->count = group % 2 == 0 ? 1 : 2;
        } else {
            memcpy(map.wanted.preferences.of[group], group % 2 == 0 ? "east" : "west",
                   sizeof "east");
        }
    }
    next = map.wanted;
}

static uint32_t count_zone_changes(void)
{
    uint32_t count = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        count += moves_data(bucket) && next.homes.of[bucket] % 2 != map.homes.of[bucket] % 2;
    }
    return count;
}

CASE(a_tenant_changes_its_zones_or_leaders_only_on_request)
{
    uint32_t on_request = 0;
    (void)state;
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        begin(seed, 8);
        set_zones((enum difference)(seed % DIFFERENCES));
        (void)plan(BALANCE_BY_DEFAULT);
        assert_int_equal(count_zone_changes(), 0);
        next = map.wanted;
        (void)plan(BALANCE_BY_BOTH);
        on_request += count_zone_changes();
        next = map.wanted;
        next.group_count++;
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_ZONES);
    }
    assert_true(on_request > 0);
}

CASE(a_new_partition_gets_its_share_and_without_load_nothing_else_moves)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        const uint32_t added = 2 + (uint32_t)(seed * 17 % (KV_GROUPS_MAX - 2));
        begin(seed, added - 1);
        add_untagged(4 * MIB);
        next.group_count++;
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
        const struct balance_forecast size = sizes();
        const double level = size.planned[added] * added / size.total;
        check(level > 0.85 && level < 1.15, "its level", seed, level);
        for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
            assert_true(!moves_data(bucket) || next.homes.of[bucket] == added);
        }
    }
}

CASE(a_retired_partition_keeps_nothing_and_without_load_nothing_else_moves)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        begin(seed, 2 + (uint32_t)seed % 15);
        const uint8_t retired = map.homes.of[tenant_buckets[seed % 2]];
        facts.weights.of[tenant_buckets[seed % 2]].name_bytes = KV_SIGNAL_BYTES_MAX;
        next.retired = kv_group_set_of((kv_group_id){retired});
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
        for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
            assert_int_not_equal(next.homes.of[bucket], retired);
            assert_true(!moves_data(bucket) || map.homes.of[bucket] == retired);
        }
    }
}

CASE(the_scans_of_a_resting_partition_hide_no_peak)
{
    struct balance_forecast load;
    (void)state;
    begin(0, 3);
    next.retired = kv_group_set_of((kv_group_id){3});
    (void)plan(BALANCE_BY_DEFAULT);
    migrate();
    heat_one_partition();
    watch();
    facts.trial.work[KV_BUCKETS + 3] = facts.planned.work[KV_BUCKETS + 3] = 2 * SAMPLES;
    assert_int_equal(plan(BALANCE_BY_LOAD), BALANCE_PLANNED);
    balance_forecast(&facts, SPREAD_LOAD, &map, &next, &load);
    assert_true(load.peak_now > 1.5 && load.peak_planned >= 1);
}

CASE(a_plan_fills_no_partition_beyond_its_room)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        begin(seed, 4);
        const struct balance_forecast before = sizes();
        for (uint32_t group = 1; group <= 4; group++) {
            facts.sizes[group].limit_bytes = (uint64_t)(before.now[group] * 1.2);
        }
        (void)plan(BALANCE_BY_DEFAULT);
        const double share = balance_fullest(&facts, &map, &next).share;
        check(share <= BALANCE_FULL_SHARE, "filled", seed, share);
    }
}

CASE(a_bucket_takes_its_share_of_the_checkpoint_to_its_target)
{
    begin(0, 2);
    memset(&facts.weights, 0, sizeof facts.weights);
    add_tenant(0, 400 * MIB); /* in partition 1 */
    add_tenant(1, 500 * MIB); /* in partition 2, whose last checkpoint lacks it */
    facts.sizes[1] = (struct balance_size){600 * MIB, 1000 * MIB};
    facts.sizes[2] = (struct balance_size){0, 1000 * MIB};
    assert_false(balance_may_fill(facts.sizes, &map, &next.homes));
    next.homes.of[0] = 2;
    assert_true(balance_may_fill(facts.sizes, &map, &next.homes));
    const struct balance_fill fill = balance_fullest(&facts, &map, &next);
    assert_int_equal(fill.partition, 2);
    assert_int_equal((uint64_t)fill.bytes, 1100 * MIB);
    facts.sizes[1].limit_bytes = facts.sizes[2].limit_bytes = 10000 * MIB;
    assert_false(balance_may_fill(facts.sizes, &map, &next.homes));
    facts.sizes[1].limit_bytes = facts.sizes[2].limit_bytes = 0; /* unknown */
    assert_false(balance_may_fill(facts.sizes, &map, &next.homes));
    assert_int_equal(balance_fullest(&facts, &map, &next).partition, 0);
}

CASE(the_placed_keys_of_a_retiring_partition_count_at_the_others)
{
    begin(0, 3);
    memset(&facts.weights, 0, sizeof facts.weights);
    add_tenant(0, 400 * MIB); /* in partition 1 */
    facts.weights.of[KV_BUCKETS + 3].bytes = 1400 * MIB;
    facts.sizes[1].limit_bytes = 1000 * MIB;
    next.retired = kv_group_set_of((kv_group_id){3});
    assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
    const struct balance_forecast size = sizes();
    assert_int_equal((uint64_t)size.planned[3], 0);
    assert_int_equal((uint64_t)size.leaving[3], 1400 * MIB);
    assert_int_equal((uint64_t)size.planned[2], 700 * MIB);
    assert_int_equal((uint64_t)balance_fullest(&facts, &map, &next).bytes, 1100 * MIB);
}

CASE(with_little_data_a_hot_key_does_not_decide_where_future_keys_go)
{
    for (uint32_t retires = 0; retires < 2; retires++) {
        begin(0, 4);
        memset(&facts.weights, 0, sizeof facts.weights);
        add_untagged(100);
        add_tenant(0, 100);
        demand[0] = 1;
        watch();
        next.group_count += !retires;
        next.retired.bits = retires << 4;
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_LIGHT);
        assert_int_equal(plan(BALANCE_BY_LOAD), BALANCE_PLANNED);
    }
}

CASE(a_new_partition_gets_large_tags_if_splits_are_on)
{
    for (uint32_t has_splits = 0; has_splits < 2; has_splits++) {
        begin(0, 2);
        memset(&facts.weights, 0, sizeof facts.weights);
        for (uint32_t bucket = 0; bucket < 6; bucket++) {
            add_tenant(bucket, 10 * MIB);
            facts.weights.of[bucket].name_bytes = KV_SIGNAL_BYTES_MAX;
        }
        next.splits = has_splits ? WIRE_SPLITS_ON : WIRE_SPLITS_UNSET;
        next.group_count++;
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
        assert_int_equal((uint64_t)sizes().planned[3], has_splits ? 20 * MIB : 0);
    }
}

/* Partition 1 has two busy tenants. Partition 2 is as large, and has nothing to give in return. */
CASE(a_plan_for_the_load_does_not_spoil_the_sizes)
{
    for (uint64_t share = 2; share <= 50; share += 4) {
        begin(share, 2);
        memset(&facts.weights, 0, sizeof facts.weights);
        add_tenant(0, share * MIB);
        add_tenant(2, (100 - share) * MIB);
        facts.weights.of[1].bytes = 100 * MIB;
        demand[0] = demand[2] = 1;
        watch();
        const bool stays_even = 1 + (double)share / 100 <= BALANCE_PEAK_EVEN;
        assert_int_equal(plan(BALANCE_BY_DEFAULT), stays_even ? BALANCE_PLANNED : BALANCE_NO_GAIN);
    }
}

/* [BA8] Only bucket 0 may move. That evens the load, but makes the sizes more uneven than the load
 * was. */
CASE(the_load_comes_before_the_sizes_within_their_slack)
{
    static struct spread spread = {
        .weights = {[SPREAD_SIZE] = {12, 88, 100}, [SPREAD_LOAD] = {10, 100, 90}},
        .counts = {true, true},
        .is_guarded = true,
        .stays = {false, true, true}};
    struct wire_homes homes = {.of = {1, 1, 2}};
    (void)state;
    memset(homes.of + 3, 1, KV_BUCKETS - 3);
    spread.serving = kv_group_set_without(kv_group_set_up_to(2), KV_GROUP_ORACLE);
    spread.targets[1] = spread.serving;
    spread_plan(&spread, &homes);
    assert_int_equal(homes.of[0], 2);
}

/* Two tenants in one of eight partitions have 30 % of the load each. */
CASE(two_hot_tenants_are_parted)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        struct balance_forecast load;
        begin(seed, 8);
        if (seed % 2 == 0) {
            set_equal_sizes();
        }
        (void)plan(BALANCE_BY_SIZE);
        migrate();
        const uint32_t first = tenant_buckets[100];
        uint32_t t = 101;
        while (map.homes.of[tenant_buckets[t]] != map.homes.of[first] ||
               tenant_buckets[t] == first) {
            t = (t + 1) % TENANTS;
        }
        set_equal_demand(0.4);
        demand[first] += 0.3;
        demand[tenant_buckets[t]] += 0.3;
        watch();
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
        balance_forecast(&facts, SPREAD_LOAD, &map, &next, &load);
        check(load.peak_now > 4.5 && load.peak_planned < 3, "load", seed, load.peak_planned);
    }
}

CASE(future_keys_stay_spread_beside_a_giant)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        const bool adds = seed % 2 == 0;
        const uint32_t partitions = 3 + (uint32_t)seed % 5;
        begin(seed, adds ? partitions - 1 : partitions + 1);
        add_tenant(tenant_buckets[0], 8000 * MIB);
        add_untagged(seed % 3 == 0 ? MIB / 2 : 1000);
        next.group_count += adds;
        next.retired.bits = adds ? 0 : UINT64_C(2) << partitions;
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
        for (uint16_t group = 1; group <= partitions; group++) {
            const double level =
                wire_homes_count(&next.homes, (kv_group_id){group}) * partitions / 4096.0;
            check(level < 1.15, "its level of buckets", seed, level);
        }
    }
}

static void fill_to(uint8_t partition, double share)
{
    const double used = sizes().now[partition];
    facts.sizes[partition] = (struct balance_size){(uint64_t)used, (uint64_t)(used / share)};
}

/* One tenant has two thirds of the bytes. */
CASE(only_a_size_limit_or_a_request_gathers_the_small_tenants)
{
    for (uint64_t seed = 0; seed < seeds(); seed++) {
        begin(seed, 2);
        set_equal_sizes();
        add_tenant(tenant_buckets[0], 2 * TENANTS * MIB);
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_NO_GAIN);
        assert_int_equal(plan(BALANCE_BY_SIZE), BALANCE_PLANNED);
        next = map.wanted;
        set_equal_demand(1);
        watch();
        const uint8_t home = map.homes.of[tenant_buckets[0]];
        const uint64_t used = (uint64_t)sizes().now[home];
        fill_to(home, 0.95);
        assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
        check(sizes().planned[home] < 0.85 * (double)used, "left", seed, sizes().planned[home]);
    }
}

CASE(a_small_gain_is_enough_for_a_nearly_full_partition)
{
    begin(0, 2);
    memset(&facts.weights, 0, sizeof facts.weights);
    for (uint32_t bucket = 0; bucket < 120; bucket++) {
        add_tenant(bucket, bucket == 0 ? 930 * MIB : MIB);
    }
    assert_int_equal(plan(BALANCE_BY_SIZE), BALANCE_PLANNED);
    next = map.wanted;
    fill_to(1, 0.93);
    assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
    assert_int_equal((uint64_t)sizes().planned[1], 930 * MIB);
}

CASE(a_full_partition_that_no_plan_relieves_stops_no_other_plan)
{
    begin(0, 3);
    memset(&facts.weights, 0, sizeof facts.weights);
    add_tenant(0, 900 * MIB); /* in partition 1 */
    for (uint32_t bucket = 1; bucket < 60; bucket += 3) {
        add_tenant(bucket, MIB); /* in partition 2 */
        demand[bucket] = 1;
    }
    watch();
    fill_to(1, 0.91);
    assert_int_equal(plan(BALANCE_BY_DEFAULT), BALANCE_PLANNED);
    assert_int_equal((uint64_t)sizes().planned[1], 900 * MIB);
    assert_true(sizes().planned[3] > 0);
}

CASES_MAIN(NULL, NULL)
