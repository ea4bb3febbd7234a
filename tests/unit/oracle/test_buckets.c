/* SPDX-License-Identifier: Apache-2.0 */
/* The planner of buckets in simulated time. The oracle's machine and the partitions' pickers are
 * real. The loads, the sizes and the migration are models.
 * Tests PB1, PB3, PB4, PB5, PB6, PB8 and PB9 of planner.md.
 * Tests BP3 and BP4 of oracle_buckets.c. */
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "multicast/base/prng.h"
#include "multicast/wire/zones.h"
#include "oracle/core/oracle_bucket_plan.h"
#include "oracle/core/oracle_internal.h"
#include "partition/placement/placement_hint.h"
#include "tests/support/cases.h"
#include "tests/unit/oracle/bucket_loads.h"

/* ---- The cluster ---- */

static uint64_t cpu_us(void)
{
    struct timespec time;
    assert_int_equal(clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time), 0);
    return (uint64_t)time.tv_sec * 1000000 + (uint64_t)time.tv_nsec / 1000;
}

static void execute(struct cluster *cluster, kv_slice body)
{
    assert_int_equal(wire_command_decode(body, &cluster->oracle->command), STATUS_OK);
    cluster->oracle->context.level = WIRE_VERSION;
    cluster->oracle->context.timestamp.clock.value = cluster->now.us;
    assert_int_equal(oracle_directory_change(cluster->oracle), WIRE_VERDICT_OK);
}

/* An operator's command changes a copy of the map, and submits that. */
static struct wire_directory *begin_command(const struct cluster *cluster)
{
    struct wire_directory *next = memcpy(kv_alloc(sizeof *next), cluster->map, sizeof *next);
    next->wanted.version++;
    return next;
}

static void end_command(struct cluster *cluster, struct wire_directory *next)
{
    struct kv_buffer room = {0}, body = {0};
    wire_command_begin_directory(&cluster->oracle->dispatch, next, &room);
    wire_command_encode(&cluster->oracle->dispatch, &body);
    execute(cluster, kv_buffer_slice(&body));
    kv_buffer_close(&room);
    kv_buffer_close(&body);
    kv_free(next);
}

static void set_mode(struct cluster *cluster, enum wire_rebalance mode)
{
    struct wire_directory *next = begin_command(cluster);
    next->wanted.rebalance = mode;
    end_command(cluster, next);
}

static void tell_sizes(struct cluster *cluster, kv_group_id group)
{
    cluster->questions++;
    placement_report_begin(PLACEMENT_REPORT_SIZES, group, &cluster->report);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (cluster->map->homes.of[bucket] == group.value) {
            placement_report_add_size(bucket, cluster->sizes[bucket], &cluster->report);
        }
    }
    oracle_drive_hear(cluster->oracle, kv_buffer_slice(&cluster->report));
}

static void drive_until(struct cluster *cluster, kv_instant end)
{
    while (cluster->now.us < end.us) {
        struct machine_maintenance maintenance = {.number = 1};
        const uint64_t begun_us = cpu_us();
        const kv_instant next =
            oracle_drive(cluster->oracle, cluster->map, cluster->now, &maintenance);
        cluster->stall_us = MAX(cluster->stall_us, cpu_us() - begun_us);
        if (maintenance.hinted.value != 0) {
            tell_sizes(cluster, maintenance.hinted);
        } else if (maintenance.body.size > 0) {
            execute(cluster, maintenance.body);
        }
        assert_true(next.us > cluster->now.us || maintenance.body.size > 0);
        cluster->wants_time = next.us != KV_INSTANT_NEVER.us;
        cluster->now = kv_instant_min(next, end);
    }
}

static void serve(struct cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->rate / TICKS_PER_S; i++) {
        const uint64_t sample = cluster->draw(cluster);
        const uint8_t home = cluster->map->homes.of[placement_sample_bucket(sample, 0)];
        if (placement_picker_is_due(&cluster->pickers[home], 1)) {
            placement_picker_add(&cluster->pickers[home], &sample, 1,
                                 256 + cluster->extra_work[placement_sample_bucket(sample, 0)]);
        }
    }
    for (kv_group_id group = {1}; group.value <= cluster->map->partitions; group.value++) {
        placement_picker_take(&cluster->pickers[group.value], group, &cluster->report);
        oracle_drive_hear(cluster->oracle, kv_buffer_slice(&cluster->report));
    }
}

static void migrate(struct cluster *cluster)
{
    struct wire_directory *map = cluster->map;
    for (uint32_t bucket = 0, moved = 0; bucket < KV_BUCKETS && moved < MOVES_PER_TICK; bucket++) {
        if (map->homes.of[bucket] != map->wanted.homes.of[bucket] && !cluster->is_locked[bucket]) {
            map->homes.of[bucket] = map->wanted.homes.of[bucket];
            map->moves++;
            moved++;
            cluster->arrivals++;
            cluster->moved_rows += cluster->sizes[bucket].rows;
        }
    }
}

static void run(struct cluster *cluster, uint32_t seconds)
{
    for (uint32_t tick = 0; tick < seconds * TICKS_PER_S; tick++) {
        serve(cluster);
        drive_until(cluster, kv_instant_add(cluster->now, PLACEMENT_HINT_US));
        migrate(cluster);
    }
}

static void set_load(struct cluster *cluster, draw_operation *draw, uint32_t keys, uint32_t rate)
{
    cluster->draw = draw;
    cluster->keys = keys;
    cluster->rate = rate;
}

static void set_sizes(struct cluster *cluster, uint32_t rows)
{
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        cluster->sizes[bucket] = (struct placement_size){.rows = rows, .kib = rows / 8};
    }
}

static void replace_leader(struct cluster *cluster)
{
    (void)oracle_drive(cluster->oracle, NULL, cluster->now, &(struct machine_maintenance){0});
}

static kv_group_set serving_of(const struct cluster *cluster)
{
    return (kv_group_set){kv_group_set_up_to(cluster->map->partitions).bits &
                          ~cluster->map->wanted.retired.bits & ~UINT64_C(1)};
}

struct figures {
    double visits, peak;
};

/* This draws operations of its own, and so does not rely on the planner's samples. */
static struct figures measure(struct cluster *cluster)
{
    enum { DRAWS = 40000 };
    double loads[KV_GROUPS_MAX] = {0}, visits = 0, highest = 0;
    for (int i = 0; i < DRAWS; i++) {
        const uint64_t sample = cluster->draw(cluster);
        kv_group_set partitions = {0};
        for (uint32_t b = 0; b < placement_sample_count(sample); b++) {
            partitions.bits |= UINT64_C(1)
                               << cluster->map->homes.of[placement_sample_bucket(sample, b)];
        }
        for (; partitions.bits != 0; visits++) {
            const double load = ++loads[kv_group_set_take(&partitions).value];
            highest = MAX(highest, load);
        }
    }
    const struct figures figures = {visits / DRAWS,
                                    highest * kv_group_set_count(serving_of(cluster)) / visits};
    print_message("at %.0f s: %.3f visits, peak %.2f; %u buckets have moved in %u plans; "
                  "longest step %.1f ms\n",
                  (double)cluster->now.us / 1e6, figures.visits, figures.peak, cluster->arrivals,
                  (unsigned)cluster->map->wanted.planning.plans, (double)cluster->stall_us / 1000);
    return figures;
}

static enum wire_plan_verdict verdict_of(const struct cluster *cluster)
{
    return oracle_machine_rebalance(&cluster->machine).verdict;
}

/* Group g has node g + 1 as its only replica. One more group than serves is ready to be added. */
static void found(struct cluster *cluster, uint32_t partitions)
{
    cluster->machine = oracle_machine_new(partitions, 0);
    cluster->oracle = cluster->machine.state;
    cluster->map = &cluster->oracle->directory;
    cluster->now.us = 1;
    struct wire_directory *next = begin_command(cluster);
    for (uint16_t group = 0; group <= partitions + 1; group++) {
        const struct wire_config config = {.count = 1, .members = {{{group + 1}, .voter = true}}};
        next->wanted.nodes[group + 1].state = WIRE_NODE_IN;
        next->wanted.founders[group] = next->wanted.voters[group] = config;
    }
    next->wanted.rebalance = WIRE_REBALANCE_BUCKETS;
    end_command(cluster, next);
    set_sizes(cluster, 10);
    set_load(cluster, tenants, 3 * TENANTS, 2000);
}

static int setup(void **state)
{
    struct cluster *cluster = kv_alloc_zero(1, sizeof *cluster);
    kv_prng_init(&cluster->prng, 1);
    found(cluster, PARTITIONS);
    *state = cluster;
    return 0;
}

static void found_again(struct cluster *cluster, uint32_t partitions)
{
    cluster->machine.ops->destroy(cluster->machine.state);
    cluster->arrivals = cluster->questions = 0;
    cluster->moved_rows = 0;
    found(cluster, partitions);
}

static int teardown(void **state)
{
    struct cluster *cluster = *state;
    cluster->machine.ops->destroy(cluster->machine.state);
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        placement_picker_close(&cluster->pickers[group]);
    }
    kv_buffer_close(&cluster->report);
    kv_free(cluster);
    return 0;
}

/* ---- What it gains ---- */

CASE(main_tenants_gather_within_half_a_minute_and_the_map_says_so)
{
    struct cluster *cluster = *state;
    const struct wire_planning *planning = &cluster->map->wanted.planning;
    assert_true(measure(cluster).visits > 2.5);
    run(cluster, 30);
    const struct figures figures = measure(cluster);
    assert_true(figures.visits <= 1.1 && figures.peak <= 1.2);
    assert_in_range(cluster->arrivals, 1, 2 * TENANTS + TENANTS / 4);
    assert_true(planning->plans == 1 && planning->moved == cluster->arrivals);
    assert_int_equal(planning->last.reason, WIRE_PLAN_VISITS);
    assert_int_equal(planning->last.rows, cluster->moved_rows);
    assert_in_range(planning->last.effect.visits, 2500, 2800);
    assert_in_range(planning->last.effect.visits_after, 1000, 1100);
    const struct wire_plan_move named = planning->last.moves[0];
    assert_true(named.from != named.to && cluster->map->homes.of[named.bucket] == named.to);
}

CASE(slow_large_and_skewed_loads_gather_within_two_minutes)
{
    static const struct {
        draw_operation *draw;
        uint32_t keys, rate;
        double visits_max, peak_max;
    } loads[] = {{tenants, 3 * TENANTS, 100, 1.1, 1.3}, /* No partition is busy. */
                 {tenants, 3 * TENANTS, 50000, 1.1, 1.25},
                 {tenants, 900, 5000, 1.15, 1.25},
                 {shops, 800, 5000, 1.35, 1.25},
                 {shops, 2000, 5000, 1.45, 1.25}, /* A fifth of the keys share their bucket. */
                 {tenants, 3000, 50000, 1.1, 1.25},
                 {skewed_tenants, 0, 5000, 1.15, 1.75}};
    struct cluster *cluster = *state;
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        found_again(cluster, PARTITIONS);
        set_load(cluster, loads[i].draw, loads[i].keys, loads[i].rate);
        run(cluster, 120);
        const struct figures figures = measure(cluster);
        assert_true(figures.visits <= loads[i].visits_max && figures.peak <= loads[i].peak_max);
    }
}

CASE(main_eight_hot_tags_part)
{
    struct cluster *cluster = *state;
    set_load(cluster, hot_tags, 8, 1000);
    run(cluster, 60);
    assert_true(measure(cluster).peak <= 1.2);
    assert_int_equal(cluster->arrivals, 7);
    assert_int_equal(cluster->map->wanted.planning.last.reason, WIRE_PLAN_LOAD);
    assert_int_equal(cluster->map->wanted.planning.last.effect.peak, 8000);
}

CASE(hot_tags_part_beside_an_even_load_and_take_their_partners_along)
{
    struct cluster *cluster = *state;
    set_load(cluster, hot_tags_and_puts, 8, 20000);
    run(cluster, 120);
    assert_true(measure(cluster).peak <= 1.2);
    assert_int_equal(cluster->arrivals, 7);
    found_again(cluster, PARTITIONS);
    set_load(cluster, hot_pairs, 8, 2000);
    run(cluster, 60);
    const struct figures figures = measure(cluster);
    assert_true(figures.peak <= 1.2 && figures.visits == 1);
}

CASE(one_hot_key_does_not_cost_its_partition_the_other_buckets)
{
    struct cluster *cluster = *state;
    set_load(cluster, hot_tags_and_puts, 1, 20000);
    run(cluster, 120);
    assert_int_equal(cluster->arrivals, 0);
    assert_int_equal(verdict_of(cluster), WIRE_PLAN_HOT_BUCKET);
}

/* ---- Moves pay for their rows ---- */

/* Each tenant has 20 operations a second, so a move saves at most 12,000 visits in ten minutes. */
CASE(main_no_bucket_moves_that_has_more_rows_than_it_saves_visits)
{
    struct cluster *cluster = *state;
    set_sizes(cluster, 12000);
    run(cluster, 80);
    assert_int_equal(cluster->arrivals, 0);
    assert_int_equal(verdict_of(cluster), WIRE_PLAN_HELD);
    assert_int_equal(cluster->questions, PARTITIONS);
}

CASE(the_small_buckets_of_a_tenant_come_to_its_large_one)
{
    struct cluster *cluster = *state;
    for (uint64_t tenant = 0; tenant < TENANTS; tenant++) {
        cluster->sizes[bucket_of(3 * tenant + tenant % 3)].rows = 30000;
    }
    run(cluster, 120);
    assert_true(measure(cluster).visits <= 1.2);
    assert_int_equal(cluster->moved_rows, 10 * cluster->arrivals);
}

CASE(the_rows_that_move_are_fewer_than_the_visits_of_ten_minutes)
{
    struct cluster *cluster = *state;
    set_sizes(cluster, 1000);
    set_load(cluster, skewed_tenants, 0, 500);
    const double before = measure(cluster).visits;
    run(cluster, 300);
    const double saved = (before - measure(cluster).visits) * cluster->rate * 600;
    assert_in_range(cluster->moved_rows, 1, (uint64_t)saved);
    for (uint64_t key = 3 * 80; key < 3 * TENANTS; key++) { /* 1.2 operations a second at most */
        const uint32_t bucket = bucket_of(key);
        bool is_shared = false;
        for (uint64_t other = 0; other < 3 * 80; other++) {
            is_shared = is_shared || bucket_of(other) == bucket;
        }
        assert_true(is_shared || cluster->map->homes.of[bucket] == 1 + bucket % PARTITIONS);
    }
}

CASE(a_hot_tag_stays_if_it_has_more_rows_than_operations_in_ten_minutes)
{
    struct cluster *cluster = *state;
    set_load(cluster, hot_tags, 8, 200);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        cluster->sizes[bucket] = (struct placement_size){.rows = 16000, .kib = 1};
    }
    run(cluster, 120);
    assert_int_equal(cluster->arrivals, 0);
}

/* ---- Nothing moves without a lasting reason ---- */

CASE(nothing_moves_under_random_transfers)
{
    static const struct {
        uint32_t partitions, keys, rate;
    } loads[] = {{8, 2000, 20000}, {8, 1000000, 20000}, {8, 2000, 100},    {2, 200, 5000},
                 {2, 10000, 300},  {3, 1000, 5000},     {16, 20000, 20000}};
    struct cluster *cluster = *state;
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        found_again(cluster, loads[i].partitions);
        set_load(cluster, transfers, loads[i].keys, loads[i].rate);
        run(cluster, 300);
        assert_true(measure(cluster).peak < 1.2);
        assert_int_equal(cluster->arrivals + cluster->questions, 0);
    }
    assert_int_equal(verdict_of(cluster), WIRE_PLAN_NO_PATTERN);
}

/* Partition 1 has `keys` of 200 accounts. A transfer uses its pair three times. */
static uint64_t uneven_transfers(struct cluster *cluster)
{
    static uint64_t sample;
    static uint32_t uses;
    for (uint32_t i = 0; uses % 3 == 0 && i < 2; i++) {
        const uint32_t account = (uint32_t)kv_prng_below(&cluster->prng, 200);
        sample = placement_sample_with(i == 0 ? PLACEMENT_SAMPLE_EMPTY : sample,
                                       2 * account + (account >= cluster->keys));
    }
    uses++;
    return sample;
}

/* Each account that joins the larger part saves a little, and makes the next one save more. */
CASE(main_random_transfers_do_not_crowd_into_the_partition_that_has_most_accounts)
{
    static const struct {
        uint32_t keys, rate;
    } loads[] = {{120, 100}, {120, 300}, {140, 200}, {140, 3000}};
    struct cluster *cluster = *state;
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        found_again(cluster, 2);
        set_sizes(cluster, 1);
        set_load(cluster, uneven_transfers, loads[i].keys, loads[i].rate);
        run(cluster, 200);
        (void)measure(cluster);
        for (uint32_t account = loads[i].keys; account < 200; account++) {
            assert_int_equal(cluster->map->homes.of[2 * account + 1], 2);
        }
    }
}

CASE(beside_random_transfers_only_the_buckets_of_tenants_move)
{
    struct cluster *cluster = *state;
    bool is_of_tenant[KV_BUCKETS] = {false};
    set_load(cluster, tenants_and_transfers, 3 * TENANTS, 10000);
    run(cluster, 180);
    for (uint64_t key = 0; key < cluster->keys; key++) {
        is_of_tenant[bucket_of(key)] = true;
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        assert_true(is_of_tenant[bucket] ||
                    cluster->map->homes.of[bucket] == 1 + bucket % PARTITIONS);
    }
    cluster->draw = tenants;
    assert_true(measure(cluster).visits <= 1.1);
}

CASE(main_bursts_move_nothing_and_an_idle_planner_asks_for_no_time)
{
    struct cluster *cluster = *state;
    for (uint32_t pause = 9; pause < 13; pause++) { /* Each burst meets the periods differently. */
        set_load(cluster, tenants, 3 * TENANTS, 1000);
        run(cluster, 19);
        cluster->rate = 20;
        run(cluster, pause);
    }
    set_load(cluster, hot_tags, 8, 5000);
    run(cluster, 30);
    cluster->rate = 0;
    run(cluster, 70);
    assert_int_equal(cluster->map->wanted.planning.plans, 0);
    assert_false(cluster->wants_time);
    assert_int_equal(verdict_of(cluster), WIRE_PLAN_IDLE);
}

CASE(a_partition_with_little_load_is_not_busy)
{
    struct cluster *cluster = *state;
    set_load(cluster, hot_tags, 8, 80);
    run(cluster, 180);
    assert_int_equal(cluster->arrivals + cluster->questions, 0);
}

CASE(a_dry_plan_is_told_and_moves_nothing)
{
    struct cluster *cluster = *state;
    set_mode(cluster, WIRE_REBALANCE_BUCKETS_DRY);
    run(cluster, 21);
    const struct oracle_rebalance told = oracle_machine_rebalance(&cluster->machine);
    assert_true(told.verdict == WIRE_PLAN_GAINS && told.planned > TENANTS);
    assert_true(told.crossing_after < told.crossing / 10);
    run(cluster, 60);
    assert_int_equal(cluster->arrivals, 0);
}

/* ---- Operators ---- */

CASE(placed_tags_and_placed_keys_stay_and_their_partners_come_to_them)
{
    struct cluster *cluster = *state;
    struct wire_directory *next = begin_command(cluster);
    struct wire_placed_tags *placed = &next->wanted.placed;
    placed->present = true;
    for (uint64_t tenant = 0; tenant < TENANTS; tenant++) {
        const uint16_t bucket = (uint16_t)bucket_of(3 * tenant);
        cluster->sizes[bucket].must_stay = tenant % 2 == 0;
        if (tenant % 2 == 1) {
            placed->of[placed->count++] =
                (struct wire_placed_tag){bucket, next->homes.of[bucket], 3, "{a}"};
        }
    }
    end_command(cluster, next);
    run(cluster, 120);
    for (uint64_t tenant = 0; tenant < TENANTS; tenant++) {
        const uint32_t bucket = bucket_of(3 * tenant);
        assert_int_equal(cluster->map->homes.of[bucket], 1 + bucket % PARTITIONS);
        assert_false(wire_planning_has(&cluster->map->wanted.planning, bucket));
    }
    assert_true(measure(cluster).visits <= 1.2);
}

CASE(no_bucket_leaves_its_zone_or_its_leader_preference)
{
    struct cluster *cluster = *state;
    struct wire_directory *next = begin_command(cluster);
    for (uint32_t group = 1; group <= PARTITIONS; group++) {
        memcpy(next->wanted.nodes[group + 1].zone, group <= 4 ? "east" : "west", sizeof "east");
    }
    next->wanted.preferences.present = true;
    strcpy(next->wanted.preferences.of[8], "west");
    end_command(cluster, next);
    set_load(cluster, everything, 3 * TENANTS, 5000);
    run(cluster, 150);
    uint32_t moved[2] = {0};
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint32_t from = 1 + bucket % PARTITIONS, to = cluster->map->homes.of[bucket];
        assert_true((from <= 4) == (to <= 4) && (from == 8) == (to == 8));
        moved[from <= 4] += from != to;
    }
    assert_true(moved[0] > 10 && moved[1] > 10);
}

/* The hot tags have 2 MiB each, and an operator has given the others as much cold data. */
CASE(sizes_that_are_even_stay_even)
{
    struct cluster *cluster = *state;
    set_sizes(cluster, 0);
    for (uint32_t bucket = 0; bucket < 8 * PARTITIONS; bucket++) {
        cluster->sizes[bucket] = (struct placement_size){.rows = 1, .kib = 3 * 1024};
    }
    set_load(cluster, hot_tags, 8, 5000);
    run(cluster, 120);
    assert_int_equal(cluster->arrivals, 7);
    found_again(cluster, PARTITIONS);
    set_sizes(cluster, 0);
    for (uint32_t bucket = 0; bucket < 4 * PARTITIONS; bucket++) {
        cluster->sizes[bucket] = (struct placement_size){.rows = 1, .kib = 3 * 1024};
    }
    set_load(cluster, hot_tags, 4, 5000);
    run(cluster, 120);
    assert_int_equal(cluster->arrivals, 0); /* One more tag would be 1.25 times the mean. */
}

static void even_by_count(struct cluster *cluster)
{
    struct wire_directory *next = begin_command(cluster);
    wire_wanted_even(&next->wanted);
    end_command(cluster, next);
}

CASE(partition_even_and_the_planner_do_not_undo_each_other)
{
    struct cluster *cluster = *state;
    run(cluster, 120);
    const uint64_t plans = cluster->map->wanted.planning.plans;
    const uint32_t planned = cluster->arrivals;
    even_by_count(cluster);
    run(cluster, 5);
    assert_true(cluster->arrivals > planned);
    run(cluster, 180);
    assert_true(measure(cluster).visits <= 1.1);
    assert_in_range(cluster->map->wanted.planning.plans, plans, plans + 1);
    for (kv_group_id group = {1}; group.value <= PARTITIONS; group.value++) {
        assert_in_range(wire_homes_count(&cluster->map->homes, group), 509, 515);
    }
}

CASE(a_new_partition_keeps_its_share_and_a_retired_one_gets_nothing)
{
    struct cluster *cluster = *state;
    found_again(cluster, 3);
    run(cluster, 60);
    struct wire_directory *next = begin_command(cluster);
    next->wanted.founders[4] = next->wanted.voters[4] = next->wanted.voters[3];
    next->wanted.group_count++;
    wire_wanted_even(&next->wanted);
    const struct wire_homes chosen = next->wanted.homes;
    end_command(cluster, next);
    cluster->map->partitions++;
    run(cluster, 5);
    assert_int_equal(verdict_of(cluster), WIRE_PLAN_OPERATOR);
    run(cluster, 50);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) { /* The operator's buckets rest. */
        assert_true(chosen.of[bucket] != 4 || cluster->map->wanted.homes.of[bucket] == 4);
    }
    run(cluster, 180);
    struct figures figures = measure(cluster);
    assert_true(figures.visits <= 1.1 && figures.peak <= 1.2);
    assert_true(wire_homes_count(&cluster->map->homes, (kv_group_id){4}) > 950);

    next = begin_command(cluster);
    next->wanted.retired = kv_group_set_of((kv_group_id){1});
    wire_wanted_even(&next->wanted);
    end_command(cluster, next);
    run(cluster, 240);
    figures = measure(cluster);
    assert_true(figures.visits <= 1.1 && figures.peak <= 1.2);
    assert_int_equal(wire_homes_count(&cluster->map->wanted.homes, (kv_group_id){1}), 0);
}

CASE(an_operators_move_that_a_lock_holds_back_stays_wanted_and_does_not_stop_the_planner)
{
    struct cluster *cluster = *state;
    const uint32_t bucket = bucket_of(0);
    const uint8_t to = (uint8_t)(1 + (bucket + 1) % PARTITIONS);
    struct wire_directory *next = begin_command(cluster);
    next->wanted.homes.of[bucket] = to;
    cluster->is_locked[bucket] = true;
    end_command(cluster, next);
    run(cluster, 120);
    assert_true(measure(cluster).visits <= 1.1);
    assert_int_equal(cluster->map->wanted.homes.of[bucket], to);
}

/* ---- Waiting, and giving up ---- */

CASE(nothing_begins_while_a_node_reports_a_hindrance_or_just_after)
{
    static const enum wire_plan_verdict verdicts[] = {
        [WIRE_HINDRANCE_UNHEALTHY] = WIRE_PLAN_UNHEALTHY,
        [WIRE_HINDRANCE_LOW_SPACE] = WIRE_PLAN_LOW_SPACE,
        [WIRE_HINDRANCE_UPGRADE] = WIRE_PLAN_UPGRADE};
    struct cluster *cluster = *state;
    for (enum wire_hindrance kind = WIRE_HINDRANCE_UNHEALTHY; kind <= WIRE_HINDRANCE_UPGRADE;
         kind++) {
        oracle_machine_hinder(&cluster->machine, kind);
        run(cluster, 40);
        oracle_machine_hinder(&cluster->machine, WIRE_HINDRANCE_NONE);
        run(cluster, 9);
        assert_int_equal(verdict_of(cluster), verdicts[kind]);
    }
    assert_int_equal(cluster->map->wanted.planning.plans, 0);
    run(cluster, 20);
    assert_true(measure(cluster).visits <= 1.1);
}

static bool is_moving(const struct cluster *cluster)
{
    return memcmp(cluster->map->homes.of, cluster->map->wanted.homes.of, KV_BUCKETS) != 0;
}

CASE(moves_that_cannot_finish_are_withdrawn_also_by_a_new_leader_and_tried_ever_less)
{
    struct cluster *cluster = *state;
    const struct wire_planning *planning = &cluster->map->wanted.planning;
    memset(cluster->is_locked, true, sizeof cluster->is_locked);
    run(cluster, 30);
    assert_true(is_moving(cluster) && verdict_of(cluster) == WIRE_PLAN_MOVING);
    replace_leader(cluster);
    run(cluster, 16);
    assert_false(is_moving(cluster));
    assert_true(planning->moved == 0 && planning->last.withdrawn == planning->last.buckets);
    run(cluster, 1200);
    const uint64_t plans = planning->plans;
    run(cluster, 600);
    print_message("%u plans, and then %u\n", (unsigned)plans, (unsigned)(planning->plans - plans));
    assert_true(planning->plans - plans <= plans / 3);
}

CASE(rebalance_off_withdraws_at_once_but_a_retired_partition_is_still_emptied)
{
    struct cluster *cluster = *state;
    memset(cluster->is_locked, true, sizeof cluster->is_locked);
    run(cluster, 30);
    struct wire_directory *next = begin_command(cluster);
    next->wanted.retired = kv_group_set_of((kv_group_id){2});
    next->wanted.rebalance = WIRE_REBALANCE_OFF;
    wire_wanted_even(&next->wanted);
    end_command(cluster, next);
    run(cluster, 1);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint8_t wanted = cluster->map->wanted.homes.of[bucket];
        assert_int_not_equal(wanted, 2);
        assert_true(wanted == cluster->map->homes.of[bucket] ||
                    !wire_planning_has(&cluster->map->wanted.planning, bucket));
    }
    assert_true(cluster->map->wanted.planning.last.withdrawn > 0);
}

/* Every operation reads one shared key, and that of a user. */
static uint64_t users_and_a_shared_key(struct cluster *cluster)
{
    return with_key(with_key(PLACEMENT_SAMPLE_EMPTY, UINT64_MAX),
                    kv_prng_below(&cluster->prng, cluster->keys));
}

CASE(main_a_shared_key_does_not_draw_all_data_into_its_partition)
{
    enum { USER_KIB = 30 };
    struct cluster *cluster = *state;
    uint32_t kib = 0;
    set_sizes(cluster, 0);
    set_load(cluster, users_and_a_shared_key, 300, 1000);
    for (uint32_t user = 0; user < cluster->keys; user++) {
        cluster->sizes[bucket_of(user)].kib += USER_KIB;
    }
    run(cluster, 120);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint8_t *homes = cluster->map->homes.of;
        kib += homes[bucket] == homes[bucket_of(UINT64_MAX)] ? cluster->sizes[bucket].kib : 0;
    }
    assert_in_range(kib, 1, cluster->keys * USER_KIB / PARTITIONS + 1024);
}

/* Bucket 0 has a seventh of the operations, and the other partition has all the rest. */
static uint64_t a_writer_and_readers(struct cluster *cluster)
{
    const uint32_t tag = (uint32_t)kv_prng_below(&cluster->prng, 7);
    return placement_sample_with(PLACEMENT_SAMPLE_EMPTY, tag == 0 ? 0 : 2 * tag + 1);
}

/* [PB8] Otherwise the planner and 'partition even' would undo each other. */
CASE(main_partitions_with_equal_work_stay_although_their_commands_differ_in_number)
{
    struct cluster *cluster = *state;
    found_again(cluster, 2);
    set_load(cluster, a_writer_and_readers, 7, 1000);
    cluster->extra_work[0] = 5 * 256;
    run(cluster, 90);
    assert_int_equal(cluster->arrivals, 0);
    cluster->extra_work[0] = 0;
    run(cluster, 90);
    assert_true(cluster->arrivals > 0);
}

/* ---- Rest ---- */

CASE(a_steady_load_comes_to_rest_for_an_hour_although_the_leader_changes)
{
    static draw_operation *const loads[] = {tenants, skewed_tenants, shops, everything};
    struct cluster *cluster = *state;
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        found_again(cluster, PARTITIONS);
        set_load(cluster, loads[i], 3 * TENANTS, 1500);
        uint32_t settled = 0;
        for (uint32_t seconds = 0; seconds < 3600;) {
            const uint32_t term = (uint32_t)kv_prng_between(&cluster->prng, 20, 300);
            run(cluster, term);
            replace_leader(cluster);
            seconds += term;
            settled = seconds - term < 600 ? cluster->arrivals : settled;
        }
        (void)measure(cluster);
        assert_true(settled > 0);
        assert_int_equal(cluster->arrivals, settled);
    }
}

CASES_MAIN(setup, teardown)
