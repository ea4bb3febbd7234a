/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_buckets: the planner of buckets, as the oracle's leader drives it. It collects reports,
 * has a plan made after each period, and carries that out by one change of the cluster map.
 * [docs/internals/protocol/planner.md]
 *
 * This state is only in memory. A new leader finds unfinished moves in the map, and collects new
 * samples. Without samples and moves, the planner asks for no time.
 *
 * Invariants.
 *   BP3 A plan changes no wanted home of a bucket that is moving or resting.
 *   BP4 A plan is carried out only while the planner is on and has no unfinished move. */
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/wire/zones.h"
#include "oracle/core/oracle_bucket_plan.h"
#include "oracle/core/oracle_internal.h"

/* The slices of a plan are this far apart. */
#define SLICE_PAUSE_US 2000

/* After a plan that has found nothing, the planner lets this many periods pass. */
#define IDLE_PERIODS 2

/* [PB4] Buckets move only by sizes of at most this age. Older ones still rule plans out, until they
 * are forgotten. */
#define SIZES_FRESH_US UINT64_C(60000000)
#define SIZES_KEPT_US  UINT64_C(300000000)

/* [PB5] Moves are withdrawn when no bucket has arrived for this time, and this much more for each
 * row that a partition has to walk first. The change is repeated until the map has it. */
#define PATIENCE_US        15000000
#define PATIENCE_US_BY_ROW 20
#define REPEAT_US          1000000

/* [PB5] The planner looks at this many locked keys. The moves of others are withdrawn later. */
#define LOCKED_KEYS_MAX 4096

/* [PB6] A hindrance counts for this long after its end, because a rolling restart has pauses. */
#define CALM_US 10000000

/* [PB8] The planner waits for an operator's moves until none has arrived for this time. A lock may
 * hold one back for good. */
#define OPERATOR_US 30000000

/* [PB9] A bucket that has moved rests this long. Each further move of the planner doubles that,
 * unless the bucket has stayed for FORGOTTEN_US beyond its rest. */
#define REST_US            UINT64_C(60000000)
#define REST_DOUBLINGS_MAX 6
#define FORGOTTEN_US       UINT64_C(3600000000)

struct bucket {
    uint8_t home, wanted; /* as the planner last saw them */
    uint8_t doublings;    /* The next rest is doubled this often. */
    bool has_size;
    struct placement_size size;
    kv_instant rests_until;
};

struct oracle_buckets {
    uint64_t version, moves; /* These name the map that `of` has followed. */
    enum wire_rebalance mode;
    bool has_tags;
    kv_instant changed_at;           /* when a home or a wanted home last changed */
    uint32_t own_moves, other_moves; /* unfinished ones of the planner, and of operators */
    kv_instant withdraws_at;

    enum wire_hindrance hindrance; /* the last one */
    kv_instant calm_at;

    struct oracle_samples *samples;  /* NULL: there have been none for a minute */
    kv_instant period_began;         /* 0: the first samples have just come */
    uint32_t idle_periods;           /* that are still to pass before the next plan */
    struct oracle_bucket_plan *plan; /* NULL: none is being made */
    kv_instant slice_at;
    kv_group_set unplanned; /* partitions whose zones have not had their turn in this round */

    kv_group_set to_ask, answered;
    kv_instant sizes_at[KV_GROUPS_MAX]; /* 0: that partition has told none */
    struct bucket of[KV_BUCKETS];
};

static void forget_samples(struct oracle_buckets *buckets)
{
    oracle_bucket_plan_destroy(&buckets->plan);
    kv_free(buckets->samples);
    buckets->samples = NULL;
    buckets->period_began = (kv_instant){0};
    buckets->idle_periods = 0;
    buckets->to_ask = (kv_group_set){0};
}

void oracle_buckets_destroy(struct oracle_buckets **buckets)
{
    if (*buckets != NULL) {
        forget_samples(*buckets);
        kv_free(*buckets);
        *buckets = NULL;
    }
}

void oracle_buckets_hear(struct oracle_machine *machine, kv_slice bytes)
{
    struct oracle_buckets *buckets = machine->drive.buckets;
    struct placement_report report = placement_report_open(bytes);
    if (buckets == NULL || !wire_plans_buckets(&machine->directory)) {
        return;
    }
    if (report.kind == PLACEMENT_REPORT_SAMPLES) {
        if (buckets->samples == NULL) {
            buckets->samples = kv_alloc_zero(1, sizeof *buckets->samples);
        }
        for (struct placement_weighted next; placement_report_next_sample(&report, &next);) {
            oracle_samples_add(buckets->samples, report.group, next);
        }
    } else if (report.kind == PLACEMENT_REPORT_SIZES) {
        struct placement_size size;
        for (uint32_t bucket; placement_report_next_size(&report, &bucket, &size);) {
            buckets->of[bucket].size = size;
            buckets->of[bucket].has_size = true;
        }
        buckets->answered.bits |= kv_group_set_of(report.group).bits;
    }
}

/* ---- Following the cluster ---- */

static kv_group_set serving_of(const struct wire_directory *map)
{
    const kv_group_set born = kv_group_set_up_to(map->partitions);
    return kv_group_set_without((kv_group_set){born.bits & ~map->wanted.retired.bits},
                                KV_GROUP_ORACLE);
}

static void tell_nothing(struct oracle_rebalance *told)
{
    *told = (struct oracle_rebalance){.moved = told->moved, .moved_again = told->moved_again};
}

/* [PB9] A withdrawal counts as a move too, so a bucket that cannot move is tried ever less. */
static void begin_rest(struct bucket *bucket, bool is_planned, kv_instant now)
{
    if (kv_instant_reached(kv_instant_add(bucket->rests_until, FORGOTTEN_US), now)) {
        bucket->doublings = 0;
    }
    const kv_instant until = kv_instant_add(now, REST_US << (is_planned ? bucket->doublings : 0));
    bucket->rests_until.us = MAX(bucket->rests_until.us, until.us);
    if (is_planned && bucket->doublings < REST_DOUBLINGS_MAX) {
        bucket->doublings++;
    }
}

static void follow_homes(struct oracle_buckets *buckets, const struct oracle_machine *machine,
                         kv_instant now)
{
    const struct wire_directory *map = &machine->directory;
    buckets->own_moves = buckets->other_moves = 0;
    for (uint32_t number = 0; number < KV_BUCKETS; number++) {
        struct bucket *bucket = &buckets->of[number];
        const bool is_chosen = wire_planning_has(&map->wanted.planning, number);
        const uint8_t home = map->homes.of[number], wanted = map->wanted.homes.of[number];
        if (bucket->home != home || bucket->wanted != wanted) {
            buckets->changed_at = now;
            if (bucket->home != 0) {
                begin_rest(bucket, is_chosen && bucket->wanted != wanted, now);
            }
        }
        bucket->home = home;
        bucket->wanted = wanted;
        buckets->own_moves += home != wanted && is_chosen;
        buckets->other_moves += home != wanted && !is_chosen;
    }
}

static void follow_map(struct oracle_machine *machine, kv_instant now)
{
    struct oracle_buckets *buckets = machine->drive.buckets;
    const struct wire_directory *map = &machine->directory;
    const enum wire_rebalance mode = map->wanted.rebalance;
    if (wire_rebalance_is_of_buckets(mode) != wire_rebalance_is_of_buckets(buckets->mode) ||
        map->homes.tags != buckets->has_tags) {
        forget_samples(buckets);
        memset(buckets->sizes_at, 0, sizeof buckets->sizes_at);
        tell_nothing(&machine->drive.told);
    }
    oracle_bucket_plan_destroy(&buckets->plan); /* The plan's facts are outdated. */
    buckets->idle_periods = 0;
    buckets->version = map->wanted.version;
    buckets->moves = map->moves;
    buckets->mode = mode;
    buckets->has_tags = map->homes.tags;
    follow_homes(buckets, machine, now);
}

/* ---- Changing the map ---- */

/* [elastic.md, N2] Until its first change, only the node's copy has the nodes. Return the next
 * version of it, which the caller frees, or NULL if the copy is behind. */
static struct wire_directory *begin_change(const struct oracle_machine *machine,
                                           const struct wire_directory *copy)
{
    const struct wire_directory *map = &machine->directory;
    if (copy->wanted.version != map->wanted.version ||
        (map->wanted.version == 0 && copy->moves < map->moves)) {
        return NULL;
    }
    struct wire_directory *next = memcpy(kv_alloc(sizeof *next), copy, sizeof *next);
    next->wanted.version++;
    next->wanted.planning.present = true;
    next->wanted.planning.revision++;
    return next;
}

static void send_change(struct oracle_machine *machine, struct wire_directory *next,
                        struct machine_maintenance *ret)
{
    struct kv_buffer room = {0};
    wire_command_begin_directory(&machine->dispatch, next, &room);
    kv_buffer_clear(&machine->drive.body);
    wire_command_encode(&machine->dispatch, &machine->drive.body);
    ret->body = kv_buffer_slice(&machine->drive.body);
    ret->destinations = kv_group_set_of(KV_GROUP_ORACLE);
    kv_buffer_close(&room);
    kv_free(next);
}

/* [PB5] A bucket that must leave a retired partition goes on, as that command's move. */
static void withdraw(struct oracle_machine *machine, const struct wire_directory *copy,
                     struct machine_maintenance *ret)
{
    struct wire_directory *next = begin_change(machine, copy);
    if (next == NULL) {
        return;
    }
    struct wire_planning *planning = &next->wanted.planning;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const kv_group_id home = {machine->directory.homes.of[bucket]};
        if (!wire_planning_has(planning, bucket) || next->wanted.homes.of[bucket] == home.value) {
            continue;
        }
        if (kv_group_set_has(next->wanted.retired, home)) {
            wire_planning_set(planning, bucket, false);
        } else {
            next->wanted.homes.of[bucket] = (uint8_t)home.value;
            planning->last.withdrawn += planning->last.withdrawn < planning->last.buckets;
            planning->moved -= planning->moved > 0;
        }
    }
    send_change(machine, next, ret);
}

static kv_instant find_time_to_withdraw(const struct oracle_buckets *buckets)
{
    uint64_t rows[KV_GROUPS_MAX] = {0};
    uint64_t most = 0;
    if (buckets->mode != WIRE_REBALANCE_BUCKETS) {
        return buckets->changed_at;
    }
    for (const struct bucket *bucket = buckets->of; bucket < buckets->of + KV_BUCKETS; bucket++) {
        rows[bucket->home] += bucket->size.rows;
        most = MAX(most, rows[bucket->home]);
    }
    return kv_instant_add(buckets->changed_at, PATIENCE_US + PATIENCE_US_BY_ROW * most);
}

static uint32_t thousandths(double part, double whole)
{
    return whole > 0 ? (uint32_t)(WIRE_PLAN_UNIT * part / whole + 0.5) : 0;
}

static struct wire_plan_effect effect_of(const struct oracle_tally *tally, kv_group_set partitions)
{
    return (struct wire_plan_effect){
        .visits = thousandths(tally->visits, tally->operations),
        .visits_after = thousandths(tally->visits_after, tally->operations),
        .peak = thousandths(oracle_peak_load(tally->load, partitions), 1),
        .peak_after = thousandths(oracle_peak_load(tally->load_after, partitions), 1)};
}

/* Keep the moves that gain most, in descending order. */
static void name_move(const struct oracle_bucket_plan *plan, uint16_t bucket,
                      struct wire_plan_record *record)
{
    struct wire_plan_move move = {bucket, plan->facts.homes[bucket], plan->targets[bucket]};
    for (uint32_t i = 0; i < WIRE_PLAN_MOVES_NAMED && move.to != 0; i++) {
        const struct wire_plan_move named = record->moves[i];
        if (named.to == 0 || plan->credits[named.bucket].saved < plan->credits[move.bucket].saved) {
            record->moves[i] = move;
            move = named;
        }
    }
}

static struct wire_plan_record record_of(const struct oracle_bucket_plan *plan)
{
    struct wire_plan_record record = {.reason = plan->reason,
                                      .effect = effect_of(&plan->tally, plan->facts.alike)};
    for (uint16_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (plan->targets[bucket] != plan->facts.homes[bucket]) {
            record.buckets++;
            record.rows += plan->facts.sizes[bucket].rows;
            name_move(plan, bucket, &record);
        }
    }
    return record;
}

/* [PB1] A plan is one change of the wanted homes. The partitions' leaders do the rest. */
static void carry_out(struct oracle_machine *machine, const struct wire_directory *copy,
                      kv_instant now, struct machine_maintenance *ret)
{
    const struct oracle_buckets *buckets = machine->drive.buckets;
    const struct oracle_bucket_plan *plan = buckets->plan;
    /* [BP4] The planner is on, and no earlier move is open. */
    KV_ASSERT(machine->directory.wanted.rebalance == WIRE_REBALANCE_BUCKETS &&
              buckets->own_moves == 0);
    struct wire_directory *next = begin_change(machine, copy);
    if (next == NULL) {
        return;
    }
    struct wire_planning *planning = &next->wanted.planning;
    planning->last = record_of(plan);
    planning->plans++;
    planning->moved += planning->last.buckets;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (plan->targets[bucket] != plan->facts.homes[bucket]) {
            /* [BP3] The bucket is neither moving nor resting. */
            KV_ASSERT(machine->directory.wanted.homes.of[bucket] == plan->facts.homes[bucket] &&
                      kv_instant_reached(buckets->of[bucket].rests_until, now));
            next->wanted.homes.of[bucket] = plan->targets[bucket];
            wire_planning_set(planning, bucket, true);
        }
    }
    send_change(machine, next, ret);
}

/* ---- Planning ---- */

static bool has_sizes(const struct oracle_buckets *buckets, uint32_t group, uint64_t age_us,
                      kv_instant now)
{
    return buckets->sizes_at[group].us != 0 &&
           !kv_instant_reached(kv_instant_add(buckets->sizes_at[group], age_us), now);
}

static void fix_chosen_and_locked(const struct oracle_machine *machine,
                                  struct oracle_bucket_facts *facts)
{
    const struct wire_directory *map = &machine->directory;
    for (uint32_t i = 0; i < map->wanted.placed.count; i++) {
        facts->sizes[map->wanted.placed.of[i].bucket].must_stay = true; /* [PB7] a placed tag */
    }
    const struct oracle_key *key = machine->wait_queue.keys;
    for (uint32_t i = 0; i < LOCKED_KEYS_MAX && key != NULL; i++, key = key->hh.next) {
        facts->sizes[wire_bucket_in(&map->homes, key->name)].must_stay = true;
    }
}

/* [PB8] Each plan is for the partitions of one set of zones, and these take turns. */
static kv_group_set take_turn(struct oracle_buckets *buckets, const struct wire_directory *copy,
                              kv_group_set serving)
{
    buckets->unplanned.bits &= serving.bits;
    kv_group_set left = buckets->unplanned.bits != 0 ? buckets->unplanned : serving;
    kv_group_set alike = {0};
    while (left.bits != 0 && kv_group_set_count(alike) < 2) {
        alike = wire_wanted_alike(&copy->wanted, kv_group_set_take(&left).value, serving);
        left.bits &= ~alike.bits;
    }
    buckets->unplanned = left;
    return alike;
}

/* Without its partition's sizes a bucket counts as empty, so the plan shows if they are needed. */
static void begin_plan(struct oracle_machine *machine, const struct wire_directory *copy,
                       kv_instant now)
{
    struct oracle_buckets *buckets = machine->drive.buckets;
    buckets->plan = kv_alloc_zero(1, sizeof *buckets->plan);
    struct oracle_bucket_facts *facts = &buckets->plan->facts;
    facts->samples = buckets->samples;
    facts->alike = take_turn(buckets, copy, serving_of(&machine->directory));
    for (uint32_t number = 0; number < KV_BUCKETS; number++) {
        const struct bucket *bucket = &buckets->of[number];
        facts->homes[number] = bucket->home;
        if (has_sizes(buckets, bucket->home, SIZES_KEPT_US, now)) {
            facts->sizes[number] = bucket->size;
            facts->sizes[number].must_stay |= !bucket->has_size;
        }
        facts->sizes[number].must_stay |= bucket->home != bucket->wanted ||
                                          machine->splits.of[number] != NULL ||
                                          !kv_instant_reached(bucket->rests_until, now);
    }
    fix_chosen_and_locked(machine, facts);
}

/* [PB6] Return why no plan may begin now, or IDLE. */
static enum wire_plan_verdict find_reason_to_wait(const struct oracle_buckets *buckets,
                                                  kv_instant now)
{
    static const enum wire_plan_verdict verdicts[] = {
        [WIRE_HINDRANCE_UNHEALTHY] = WIRE_PLAN_UNHEALTHY,
        [WIRE_HINDRANCE_LOW_SPACE] = WIRE_PLAN_LOW_SPACE,
        [WIRE_HINDRANCE_UPGRADE] = WIRE_PLAN_UPGRADE};
    if (buckets->own_moves > 0) {
        return WIRE_PLAN_MOVING;
    }
    if (!kv_instant_reached(buckets->calm_at, now)) {
        return verdicts[buckets->hindrance];
    }
    const bool follows_operator =
        buckets->other_moves > 0 &&
        !kv_instant_reached(kv_instant_add(buckets->changed_at, OPERATOR_US), now);
    return follows_operator ? WIRE_PLAN_OPERATOR : WIRE_PLAN_IDLE;
}

static void tell(const struct oracle_tally *tally, kv_group_set partitions, uint32_t buckets,
                 struct oracle_rebalance *told)
{
    told->commands = (uint64_t)tally->operations;
    told->crossing = (uint64_t)tally->spanning;
    told->crossing_after = (uint64_t)tally->spanning_after;
    told->planned = buckets;
    told->effect = effect_of(tally, partitions);
}

static void end_plan(struct oracle_machine *machine, const struct wire_directory *copy,
                     kv_instant now, struct machine_maintenance *ret)
{
    struct oracle_buckets *buckets = machine->drive.buckets;
    struct oracle_rebalance *told = &machine->drive.told;
    const struct oracle_bucket_plan *plan = buckets->plan;
    const bool is_dry = buckets->mode != WIRE_REBALANCE_BUCKETS;
    told->trials++;
    told->verdict = plan->verdict;
    if (plan->reason == WIRE_PLAN_NONE) {
        const bool is_young = plan->facts.samples->count < ORACLE_PERIODS / 2;
        buckets->idle_periods = is_young || buckets->unplanned.bits != 0 ? 0 : IDLE_PERIODS;
        return;
    }
    for (kv_group_set left = plan->facts.alike; left.bits != 0;) {
        const kv_group_id group = kv_group_set_take(&left);
        if (!has_sizes(buckets, group.value, SIZES_FRESH_US, now)) {
            buckets->to_ask.bits |= kv_group_set_of(group).bits;
        }
    }
    if (buckets->to_ask.bits != 0) {
        told->verdict = WIRE_PLAN_WEIGHING;
        return;
    }
    tell(&plan->tally, plan->facts.alike, record_of(plan).buckets, told);
    told->verdict = is_dry ? WIRE_PLAN_GAINS : plan->verdict;
    if (!is_dry && plan->verdict == WIRE_PLAN_GAINS &&
        find_reason_to_wait(buckets, now) == WIRE_PLAN_IDLE) {
        carry_out(machine, copy, now, ret);
    }
}

static bool has_any_sample(const struct oracle_samples *samples)
{
    bool has = false;
    for (uint32_t age = 0; age < samples->count; age++) {
        has = has || oracle_samples_period(samples, age)->all > 0;
    }
    return has;
}

static void end_period(struct oracle_machine *machine, const struct wire_directory *copy,
                       kv_instant now)
{
    struct oracle_buckets *buckets = machine->drive.buckets;
    struct oracle_rebalance *told = &machine->drive.told;
    const uint8_t *homes = machine->directory.homes.of;
    const kv_group_set serving = serving_of(&machine->directory);
    oracle_samples_end_period(buckets->samples, now.us - buckets->period_began.us);
    buckets->period_began = now;
    if (!has_any_sample(buckets->samples) || serving.bits == 0) {
        forget_samples(buckets);
        tell_nothing(told);
        return;
    }
    const struct oracle_tally present = oracle_samples_tally(
        buckets->samples, (struct oracle_span){0, 1}, (struct oracle_choice){homes, homes}, NULL);
    const enum wire_plan_verdict reason = find_reason_to_wait(buckets, now);
    tell(&present, serving, 0, told);
    if (reason != WIRE_PLAN_IDLE) {
        told->verdict = reason;
        buckets->idle_periods = 0;
    } else if (buckets->idle_periods > 0) {
        buckets->idle_periods--;
    } else {
        begin_plan(machine, copy, now);
    }
}

static kv_instant follow_samples(struct oracle_machine *machine, const struct wire_directory *copy,
                                 kv_instant now, struct machine_maintenance *ret)
{
    struct oracle_buckets *buckets = machine->drive.buckets;
    if (buckets->to_ask.bits != 0) {
        ret->hinted = kv_group_set_take(&buckets->to_ask);
        placement_report_begin(PLACEMENT_REPORT_QUESTION, ret->hinted, &machine->drive.body);
        ret->body = kv_buffer_slice(&machine->drive.body);
        return now;
    }
    if (buckets->period_began.us == 0) {
        buckets->period_began = now;
        machine->drive.told.verdict = WIRE_PLAN_WATCHING;
    }
    if (buckets->plan == NULL &&
        kv_instant_reached(kv_instant_add(buckets->period_began, ORACLE_PERIOD_US), now)) {
        end_period(machine, copy, now);
        buckets->slice_at = kv_instant_add(now, SLICE_PAUSE_US);
    }
    if (buckets->plan != NULL && kv_instant_reached(buckets->slice_at, now)) {
        buckets->slice_at = kv_instant_add(now, SLICE_PAUSE_US);
        if (oracle_bucket_plan_work(buckets->plan)) {
            end_plan(machine, copy, now, ret);
            oracle_bucket_plan_destroy(&buckets->plan);
        }
    }
    if (buckets->samples == NULL) {
        return KV_INSTANT_NEVER;
    }
    return buckets->plan != NULL || buckets->to_ask.bits != 0
               ? buckets->slice_at
               : kv_instant_add(buckets->period_began, ORACLE_PERIOD_US);
}

kv_instant oracle_buckets_drive(struct oracle_machine *machine, const struct wire_directory *copy,
                                kv_instant now, struct machine_maintenance *ret)
{
    const struct wire_directory *map = &machine->directory;
    if (!wire_wanted_has_planning(&map->wanted)) {
        return KV_INSTANT_NEVER;
    }
    const bool is_new = machine->drive.buckets == NULL;
    if (is_new) {
        machine->drive.buckets = kv_alloc_zero(1, sizeof *machine->drive.buckets);
    }
    struct oracle_buckets *buckets = machine->drive.buckets;
    if (is_new || buckets->version != map->wanted.version || buckets->moves != map->moves) {
        follow_map(machine, now);
        buckets->withdraws_at =
            buckets->own_moves > 0 ? find_time_to_withdraw(buckets) : KV_INSTANT_NEVER;
    }
    if (machine->hindrance != WIRE_HINDRANCE_NONE) {
        buckets->hindrance = machine->hindrance;
        buckets->calm_at = kv_instant_add(now, CALM_US);
    }
    while (buckets->answered.bits != 0) {
        buckets->sizes_at[kv_group_set_take(&buckets->answered).value] = now;
        oracle_bucket_plan_destroy(&buckets->plan); /* The plan lacks these sizes. */
    }
    if (kv_instant_reached(buckets->withdraws_at, now)) {
        buckets->withdraws_at = kv_instant_add(now, REPEAT_US);
        withdraw(machine, copy, ret);
        return now;
    }
    return buckets->samples == NULL
               ? buckets->withdraws_at
               : kv_instant_min(buckets->withdraws_at, follow_samples(machine, copy, now, ret));
}
