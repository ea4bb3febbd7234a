/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_bucket_relief: moves hot buckets out of partitions that stay too busy.
 * [docs/internals/protocol/planner.md, PB3]
 *
 * Buckets of one partition that are used together form a *unit*, and leave together. The busiest
 * partition gives the unit that evens it best with the idlest one, until it is near the mean. */
#include <string.h>
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "oracle/core/oracle_bucket_plan.h"

/* A partition is busy above this multiple of the mean load, and above this many visits a second.
 * Relief ends at the lower multiple, so that chance does not begin the next one. */
#define BUSY_PEAK     1.2
#define BUSY_RATE_MIN 100
#define RELIEVED_PEAK 1.05

/* A partition must be so in each of this many blocks of periods, with at least this part of its
 * present load. */
#define BLOCKS        4
#define BLOCK_PERIODS 3
#define LASTING_PART  0.5
#define PERIODS       (BLOCKS * BLOCK_PERIODS)

/* A bucket is hot if it has this multiple of the mean bucket's load. The others stay, or one hot
 * key would cost its partition all its buckets, and so its share of future keys. */
#define HOT_TIMES 2

/* A bucket belongs to its community's unit if it shares this part of its operations with that. */
#define TIED_PART 0.2

/* A move must leave its target below this part of the load that its source had. A plan must lower
 * a load to this part, and may add one visit for this many that it takes from busy partitions. */
#define GAIN_PART          0.95
#define RELIEVED_PER_VISIT 4

/* The next plan goes on after this many units. */
#define UNITS_MAX 64

#define NONE      UINT16_MAX

static bool is_busy(const struct oracle_tally *tally, double mean, uint32_t group)
{
    return tally->load[group] > MAX(BUSY_PEAK * mean, BUSY_RATE_MIN * tally->seconds);
}

kv_group_set oracle_bucket_find_busy(const struct oracle_bucket_facts *facts, bool *ret_is_busy)
{
    const struct oracle_choice present = {facts->homes, facts->homes};
    const uint32_t blocks = MIN(facts->samples->count / BLOCK_PERIODS, BLOCKS);
    kv_group_set busy = facts->alike;
    struct oracle_tally latest = {0};
    *ret_is_busy = false;
    for (uint32_t block = 0; block < blocks && busy.bits != 0; block++) {
        const struct oracle_span span = {block * BLOCK_PERIODS, BLOCK_PERIODS};
        const struct oracle_tally tally = oracle_samples_tally(facts->samples, span, present, NULL);
        const double mean = oracle_mean_load(tally.load, facts->alike);
        latest = block == 0 ? tally : latest;
        for (kv_group_set left = busy; left.bits != 0;) {
            const kv_group_id group = kv_group_set_take(&left);
            if (!is_busy(&tally, mean, group.value) ||
                tally.load[group.value] < LASTING_PART * latest.load[group.value]) {
                busy = kv_group_set_without(busy, group);
            }
        }
        *ret_is_busy = *ret_is_busy || busy.bits != 0;
    }
    return blocks == BLOCKS ? busy : (kv_group_set){0};
}

struct usage {
    double load[2]; /* in the newer and in the older half of the periods */
    double operations, tied;
    uint16_t unit;
};

struct unit {
    double load[2], cost, kib;
    uint32_t buckets;
    uint16_t next; /* a piece of the same community, in another partition */
    uint8_t home, target;
    bool must_stay;
};

/* This is too large for a stack. */
struct relief {
    const struct oracle_bucket_plan *plan;
    struct usage of[KV_BUCKETS];
    struct unit units[KV_BUCKETS];
    uint32_t unit_count;
    uint16_t first_units[KV_BUCKETS + 1]; /* by community */
    double loads[KV_GROUPS_MAX], room_kib[KV_GROUPS_MAX];
    uint8_t targets[KV_BUCKETS];
};

/* The buckets that an operation has in one partition share its visit there. */
static void use_sample(struct relief *relief, struct oracle_sample sample, uint32_t half)
{
    const struct oracle_bucket_plan *plan = relief->plan;
    const uint32_t count = placement_sample_count(sample.buckets);
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t bucket = placement_sample_bucket(sample.buckets, i);
        uint32_t sharers = 1;
        bool is_tied = false;
        for (uint32_t j = 0; j < count; j++) {
            const uint32_t other = placement_sample_bucket(sample.buckets, j);
            if (j != i && plan->facts.homes[other] == plan->facts.homes[bucket]) {
                sharers++;
                is_tied = is_tied || plan->communities[other] == plan->communities[bucket];
            }
        }
        relief->of[bucket].load[half] += (double)sample.load / sharers;
        relief->of[bucket].operations += (double)sample.operations;
        relief->of[bucket].tied += is_tied ? (double)sample.operations : 0;
    }
}

static void measure(struct relief *relief)
{
    const struct oracle_bucket_facts *facts = &relief->plan->facts;
    for (uint32_t age = 0; age < PERIODS; age++) {
        const struct oracle_period *period = oracle_samples_period(facts->samples, age);
        const uint32_t half = age >= PERIODS / 2;
        for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
            relief->of[bucket].load[half] += (double)period->lone[bucket];
            relief->of[bucket].operations += (double)period->lone[bucket];
        }
        for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
            relief->loads[group] += (double)period->placed[group];
        }
        for (uint32_t i = 0; i < period->count; i++) {
            use_sample(relief, period->samples[i], half);
        }
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const struct usage *usage = &relief->of[bucket];
        relief->loads[facts->homes[bucket]] += usage->load[0] + usage->load[1];
    }
}

static uint16_t find_unit(struct relief *relief, uint32_t bucket)
{
    const struct usage *usage = &relief->of[bucket];
    const uint8_t home = relief->plan->facts.homes[bucket];
    const bool is_tied = usage->tied > TIED_PART * usage->operations;
    uint16_t *first = &relief->first_units[relief->plan->communities[bucket]];
    uint16_t unit = is_tied ? *first : NONE;
    while (unit != NONE && relief->units[unit].home != home) {
        unit = relief->units[unit].next;
    }
    if (unit == NONE) {
        unit = (uint16_t)relief->unit_count++;
        relief->units[unit] = (struct unit){.next = *first, .home = home, .target = home};
        *first = is_tied ? unit : *first;
    }
    return unit;
}

static void form_units(struct relief *relief)
{
    const struct oracle_bucket_plan *plan = relief->plan;
    const double all =
        oracle_mean_load(relief->loads, plan->facts.alike) * kv_group_set_count(plan->facts.alike);
    memset(relief->first_units, 0xff, sizeof relief->first_units);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        struct usage *usage = &relief->of[bucket];
        usage->unit = NONE;
        if (usage->operations > 0 &&
            kv_group_set_has(plan->busy, (kv_group_id){plan->facts.homes[bucket]})) {
            usage->unit = find_unit(relief, bucket);
            struct unit *unit = &relief->units[usage->unit];
            unit->load[0] += usage->load[0];
            unit->load[1] += usage->load[1];
            unit->cost += oracle_move_cost(plan->facts.sizes[bucket]);
            unit->kib += plan->facts.sizes[bucket].kib;
            unit->must_stay |= plan->facts.sizes[bucket].must_stay;
            unit->buckets++;
        }
    }
    /* Only the load that a unit has had in both halves is expected to last. */
    for (struct unit *unit = relief->units; unit < relief->units + relief->unit_count; unit++) {
        const double lasting = 2 * MIN(unit->load[0], unit->load[1]);
        unit->must_stay |= lasting * ORACLE_HORIZON_TIMES < unit->cost ||
                           lasting < HOT_TIMES * unit->buckets * all / KV_BUCKETS ||
                           lasting < LASTING_PART * (unit->load[0] + unit->load[1]);
    }
}

/* Return the idlest other partition that has room for the unit, or 0. */
static uint8_t find_target(const struct relief *relief, const struct unit *unit)
{
    uint8_t best = 0;
    for (kv_group_set left = relief->plan->facts.alike; left.bits != 0;) {
        const uint8_t group = (uint8_t)kv_group_set_take(&left).value;
        if (group != unit->home && unit->kib <= relief->room_kib[group] &&
            (best == 0 || relief->loads[group] < relief->loads[best])) {
            best = group;
        }
    }
    return best;
}

/* Return whether any unit of this partition could move. */
static bool move_best_unit(struct relief *relief, uint8_t source)
{
    struct unit *best = NULL;
    uint8_t best_target = 0;
    double lowest = relief->loads[source];
    for (struct unit *unit = relief->units; unit < relief->units + relief->unit_count; unit++) {
        if (unit->target != source || unit->home != source || unit->must_stay) {
            continue;
        }
        const uint8_t target = find_target(relief, unit);
        const double load = unit->load[0] + unit->load[1];
        const double higher = MAX(relief->loads[source] - load, relief->loads[target] + load);
        if (target != 0 && higher < lowest &&
            relief->loads[target] + load <= GAIN_PART * relief->loads[source]) {
            best = unit;
            best_target = target;
            lowest = higher;
        }
    }
    if (best != NULL) {
        best->target = best_target;
        relief->loads[source] -= best->load[0] + best->load[1];
        relief->loads[best_target] += best->load[0] + best->load[1];
        relief->room_kib[best_target] -= best->kib;
    }
    return best != NULL;
}

static void move_units(struct relief *relief)
{
    const double enough =
        RELIEVED_PEAK * oracle_mean_load(relief->loads, relief->plan->facts.alike);
    kv_group_set busy = relief->plan->busy;
    for (uint32_t moved = 0; moved < UNITS_MAX && busy.bits != 0;) {
        kv_group_set left = busy;
        kv_group_id source = kv_group_set_take(&left);
        while (left.bits != 0) {
            const kv_group_id other = kv_group_set_take(&left);
            source = relief->loads[other.value] > relief->loads[source.value] ? other : source;
        }
        if (relief->loads[source.value] > enough && move_best_unit(relief, (uint8_t)source.value)) {
            moved++;
        } else {
            busy = kv_group_set_without(busy, source);
        }
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint16_t unit = relief->of[bucket].unit;
        relief->targets[bucket] =
            unit == NONE ? relief->plan->facts.homes[bucket] : relief->units[unit].target;
    }
}

/* The units' loads are estimates, because an operation may have buckets that stay. */
static bool relieves(const struct oracle_tally *tally, kv_group_set busy)
{
    double relieved = 0;
    bool gains = false;
    while (busy.bits != 0) {
        const uint16_t group = kv_group_set_take(&busy).value;
        relieved += tally->load[group] - tally->load_after[group];
        gains = gains || tally->load_after[group] <= GAIN_PART * tally->load[group];
    }
    return gains && (tally->visits_after - tally->visits) * RELIEVED_PER_VISIT <= relieved;
}

bool oracle_bucket_relieve(struct oracle_bucket_plan *plan)
{
    KV_ASSERT(plan->busy.bits != 0 && plan->facts.samples->count >= PERIODS);
    struct relief *relief = kv_alloc_zero(1, sizeof *relief);
    relief->plan = plan;
    memcpy(relief->room_kib, plan->room_kib, sizeof relief->room_kib);
    measure(relief);
    form_units(relief);
    move_units(relief);
    const struct oracle_tally tally =
        oracle_samples_tally(plan->facts.samples, (struct oracle_span){0, PERIODS / 2},
                             (struct oracle_choice){plan->facts.homes, relief->targets}, NULL);
    const bool has_plan = relieves(&tally, plan->busy);
    if (has_plan) {
        plan->verdict = WIRE_PLAN_GAINS;
        plan->reason = WIRE_PLAN_LOAD;
        plan->tally = tally;
        memcpy(plan->targets, relief->targets, sizeof plan->targets);
        for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
            plan->credits[bucket] = (struct oracle_credit){.saved = relief->of[bucket].load[0]};
        }
    }
    kv_free(relief);
    return has_plan;
}
