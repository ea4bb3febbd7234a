/* SPDX-License-Identifier: Apache-2.0 */
/* spread: see the header.
 *
 * A partition's *strain* is the sum of the squares by which its levels exceed their goals. Above a
 * measure's *cap*, the strain rises steeply. A search has these steps:
 *
 * 1. Each bucket moves to where it lowers the total strain most, until none does. Small buckets go
 *    first, so a large tenant stays and its neighbours leave.
 * 2. Each bucket whose move has become needless goes back, the large ones first.
 * 3. The number of tenants counts only above its cap, and step 1 is repeated.
 * 4. A cap may forbid every single move. So pairs of buckets trade places if that pays.
 * 5. A large bucket may fit nowhere until others make room. So some are moved on trial, and step 1
 *    is repeated for the rest. The result is kept if it is better.
 *
 * In the end, buckets without any weight even out the counts, so that future keys are spread. */
#include "client/balance/spread.h"

#include <stdlib.h>
#include <sys/param.h>

#include "multicast/base/assert.h"

/* A level up to this is not worth any move. */
#define GOAL 1.01

/* A move must lower the strain by this much for each mean partition's worth of bytes. So buckets
 * leave a partition until it is within half of this price of its goal. Moves disturb a cluster that
 * has load, and so cost more there. */
#define PRICE_IDLE 0.0015
#define PRICE_BUSY 0.03

/* The strain above a cap counts this many times. */
#define CAP_TIMES 1000

/* For the sake of the load, sizes may rise to this level. It is below BALANCE_PEAK_EVEN. */
#define SIZE_SLACK 1.13

/* When partitions come or go, the number of tenants may exceed the mean by this many of a hash's
 * standard deviations. */
#define TENANTS_DEVIATIONS 2

/* No level reaches this one. */
#define UNBOUNDED KV_GROUPS_MAX

/* A bucket is hot if its level of load is this many times that of its size. */
#define HOT_TIMES 4

/* Nearly all plans end after four passes. */
#define PASSES_MAX 16

/* Step 5 tries this many buckets, of partitions that are this far above a goal. */
#define TRIALS_MAX   24
#define TRIAL_EXCESS 0.02

/* Step 4 seeks a partner for this many buckets of such partitions. */
#define TRADES_MAX 256

/* A further measure is the number of buckets in use that may move, at this weight. It stands for
 * the load that has not been seen. Without it, one partition would collect the small tenants. */
enum { TENANTS = SPREAD_MEASURES, MEASURES };
#define TENANTS_WEIGHT 0.8

struct item {
    uint32_t bucket;
    double levels[MEASURES]; /* 0 for a measure that does not count */
    double weight;           /* the higher of the levels of size and load */
    double price;
};

struct plan {
    const struct spread *spread;
    struct wire_homes before;
    double goals[MEASURES], caps[MEASURES];
    struct layout {
        struct wire_homes homes;
        double levels[MEASURES][KV_GROUPS_MAX];
        double room_bytes[KV_GROUPS_MAX];
    } now;
    uint32_t count;
    struct item items[KV_BUCKETS]; /* the buckets with a weight, the lightest first */
};

void spread_sums(const double weights[WIRE_WEIGHT_SLOTS], const struct wire_homes *homes,
                 double ret[KV_GROUPS_MAX])
{
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        ret[group] = weights[KV_BUCKETS + group];
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        ret[homes->of[bucket]] += weights[bucket];
    }
}

double spread_mean(const double weights[WIRE_WEIGHT_SLOTS], kv_group_set serving)
{
    double sum = 0;
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        const bool counts = slot < KV_BUCKETS ||
                            kv_group_set_has(serving, (kv_group_id){(uint16_t)(slot - KV_BUCKETS)});
        sum += counts ? weights[slot] : 0;
    }
    return sum / kv_group_set_count(serving);
}

double spread_peak(const double weights[WIRE_WEIGHT_SLOTS], kv_group_set serving,
                   const struct wire_homes *homes)
{
    const double mean = spread_mean(weights, serving);
    double sums[KV_GROUPS_MAX];
    double most = 0;
    spread_sums(weights, homes, sums);
    for (kv_group_set left = serving; left.bits != 0;) {
        const double sum = sums[kv_group_set_take(&left).value];
        most = MAX(most, sum);
    }
    return mean > 0 ? most / mean : 1;
}

/* ---- The start ---- */

static bool serves(const struct spread *spread, uint8_t group)
{
    return kv_group_set_has(spread->serving, (kv_group_id){group});
}

bool spread_has_weight(const struct spread *spread, uint32_t bucket)
{
    return spread->weights[SPREAD_SIZE][bucket] + spread->weights[SPREAD_LOAD][bucket] > 0;
}

static int lightest_first(const void *left, const void *right)
{
    const struct item *a = left;
    const struct item *b = right;
    const int by_weight = (a->weight > b->weight) - (a->weight < b->weight);
    return by_weight != 0 ? by_weight : (int)a->bucket - (int)b->bucket;
}

/* Return the level of the other partitions, if each bucket above the mean has one to itself. */
static double level_of_rest(const struct plan *plan, uint32_t measure)
{
    double partitions = kv_group_set_count(plan->spread->serving);
    double sum = partitions;
    for (const struct item *item = plan->items; item < plan->items + plan->count; item++) {
        if (item->levels[measure] > 1 && partitions > 1) {
            sum -= item->levels[measure];
            partitions--;
        }
    }
    return sum / partitions;
}

/* A new partition gets only what the others have above the goal, and so any slack would leave it
 * short by that much for each of them. */
static void add_measure(struct plan *plan, enum spread_measure measure)
{
    const struct spread *spread = plan->spread;
    const double *weights = spread->weights[measure];
    const double mean = spread_mean(weights, spread->serving);
    const double usual = spread->counts[SPREAD_LOAD] ? PRICE_BUSY : PRICE_IDLE;
    const double price = spread->fills ? usual / kv_group_set_count(spread->serving) : usual;
    const double scale = spread->counts[measure] && mean > 0 ? 1 / mean : 0;
    spread_sums(weights, &plan->now.homes, plan->now.levels[measure]);
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        plan->now.levels[measure][group] *= scale;
    }
    for (struct item *item = plan->items; item < plan->items + plan->count; item++) {
        item->levels[measure] = weights[item->bucket] * scale;
        item->weight = MAX(item->weight, item->levels[measure]);
        if (measure == SPREAD_SIZE && mean > 0) {
            item->price = price * weights[item->bucket] / mean;
        }
    }
    plan->goals[measure] = spread->fills ? level_of_rest(plan, measure) : GOAL;
    plan->caps[measure] = UNBOUNDED;
}

/* When partitions come or go, the buckets of untagged keys move too, and so all count. */
static bool is_tenant(const struct spread *spread, const struct item *item)
{
    return !spread->stays[item->bucket] || spread->resizes;
}

static void add_tenants(struct plan *plan)
{
    const struct spread *spread = plan->spread;
    double count = 0;
    for (const struct item *item = plan->items; item < plan->items + plan->count; item++) {
        count += is_tenant(spread, item);
    }
    for (struct item *item = plan->items; item < plan->items + plan->count; item++) {
        if (is_tenant(spread, item)) {
            item->levels[TENANTS] = TENANTS_WEIGHT * kv_group_set_count(spread->serving) / count;
            plan->now.levels[TENANTS][plan->now.homes.of[item->bucket]] += item->levels[TENANTS];
        }
    }
    plan->caps[TENANTS] = UNBOUNDED;
}

static void begin(struct plan *plan)
{
    const struct spread *spread = plan->spread;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (spread_has_weight(spread, bucket)) {
            plan->items[plan->count++].bucket = bucket;
        }
    }
    add_measure(plan, SPREAD_SIZE);
    add_measure(plan, SPREAD_LOAD);
    add_tenants(plan);
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        plan->now.room_bytes[group] = spread->room_bytes[group];
    }
    qsort(plan->items, plan->count, sizeof *plan->items, lightest_first);
}

/* ---- Moves ---- */

static double strain_of(const struct plan *plan, uint32_t measure, double level)
{
    const double above_goal = MAX(level - plan->goals[measure], 0);
    const double above_cap = MAX(level - plan->caps[measure], 0);
    return above_goal * above_goal + CAP_TIMES * above_cap * above_cap;
}

static double gain_of(const struct plan *plan, const struct item *item, uint8_t to)
{
    const uint8_t from = plan->now.homes.of[item->bucket];
    double gain = 0;
    for (uint32_t m = 0; m < MEASURES; m++) {
        const double *of = plan->now.levels[m];
        gain += strain_of(plan, m, of[from]) - strain_of(plan, m, of[from] - item->levels[m]);
        gain += strain_of(plan, m, of[to]) - strain_of(plan, m, of[to] + item->levels[m]);
    }
    return gain;
}

/* A bucket that leaves gives no room, because others may arrive before it has gone. */
static void move(struct plan *plan, const struct item *item, uint8_t to)
{
    const uint8_t first = plan->before.of[item->bucket];
    const double bytes = plan->spread->stored_bytes[item->bucket];
    uint8_t *home = &plan->now.homes.of[item->bucket];
    KV_ASSERT(serves(plan->spread, to) && to != *home);
    if (to != first && serves(plan->spread, first)) {
        /* [BA6] A bucket goes only to an allowed target. */
        KV_ASSERT(kv_group_set_has(plan->spread->targets[first], (kv_group_id){to}));
        KV_ASSERT(plan->now.room_bytes[to] >= bytes); /* [BA7] no plan overfills a partition */
    }
    for (uint32_t m = 0; m < MEASURES; m++) {
        plan->now.levels[m][*home] -= item->levels[m];
        plan->now.levels[m][to] += item->levels[m];
    }
    plan->now.room_bytes[*home] += *home == first ? 0 : bytes;
    plan->now.room_bytes[to] -= to == first ? 0 : bytes;
    *home = to;
}

/* Return the other partitions to which a bucket may move now. */
static kv_group_set targets_of(const struct plan *plan, uint32_t bucket)
{
    const struct spread *spread = plan->spread;
    const kv_group_id first = {plan->before.of[bucket]};
    const kv_group_id home = {plan->now.homes.of[bucket]};
    const bool must_leave = !kv_group_set_has(spread->serving, first);
    kv_group_set targets = {0};
    if (spread->stays[bucket] && !must_leave) {
        return targets;
    }
    for (kv_group_set left = spread->serving; left.bits != 0;) {
        const kv_group_id to = kv_group_set_take(&left);
        const bool fits = kv_group_set_has(spread->targets[first.value], to) &&
                          plan->now.room_bytes[to.value] >= spread->stored_bytes[bucket];
        if (fits || kv_group_equal(to, first)) {
            targets.bits |= kv_group_set_of(to).bits;
        }
    }
    if (targets.bits == 0 && !kv_group_set_has(spread->serving, home)) {
        return spread->serving;
    }
    return kv_group_set_without(targets, home);
}

/* Move a bucket if that pays. Of targets with equal gains, the lightest wins. */
static bool maybe_move(struct plan *plan, const struct item *item)
{
    uint8_t best = 0;
    double best_gain = 0;
    double best_level = 0;
    for (kv_group_set left = targets_of(plan, item->bucket); left.bits != 0;) {
        const uint8_t to = (uint8_t)kv_group_set_take(&left).value;
        const double gain = gain_of(plan, item, to);
        const double level = plan->now.levels[SPREAD_SIZE][to] + plan->now.levels[SPREAD_LOAD][to];
        if (best == 0 || gain > best_gain || (gain >= best_gain && level < best_level)) {
            best = to;
            best_gain = gain;
            best_level = level;
        }
    }
    const bool must_leave = !serves(plan->spread, plan->now.homes.of[item->bucket]);
    if (best == 0 || (!must_leave && best_gain <= item->price)) {
        return false;
    }
    move(plan, item, best);
    return true;
}

/* Step 1. `fixed` stays where it is, and may be NULL. */
static void settle(struct plan *plan, const struct item *fixed)
{
    bool has_moved = true;
    for (uint32_t pass = 0; pass < PASSES_MAX && has_moved; pass++) {
        has_moved = false;
        for (const struct item *item = plan->items; item < plan->items + plan->count; item++) {
            has_moved |= item != fixed && maybe_move(plan, item);
        }
    }
}

/* Step 2. */
static void undo_needless(struct plan *plan)
{
    for (uint32_t i = plan->count; i-- > 0;) {
        const struct item *item = &plan->items[i];
        const uint8_t first = plan->before.of[item->bucket];
        if (first != plan->now.homes.of[item->bucket] && serves(plan->spread, first) &&
            gain_of(plan, item, first) >= -item->price) {
            move(plan, item, first);
        }
    }
}

/* Return the total strain, and the price of all moves. */
static double cost_of(const struct plan *plan)
{
    double cost = 0;
    for (uint32_t m = 0; m < MEASURES; m++) {
        for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
            cost += strain_of(plan, m, plan->now.levels[m][group]);
        }
    }
    for (const struct item *item = plan->items; item < plan->items + plan->count; item++) {
        cost += plan->now.homes.of[item->bucket] != plan->before.of[item->bucket] ? item->price : 0;
    }
    return cost;
}

/* Return whether a bucket's partition is too high, and not by that bucket alone. */
static bool is_crowded(const struct plan *plan, const struct item *item)
{
    bool is_crowded = false;
    for (uint32_t m = 0; m < SPREAD_MEASURES; m++) {
        const double level = plan->now.levels[m][plan->now.homes.of[item->bucket]];
        is_crowded |= level > MAX(plan->goals[m], item->levels[m]) + TRIAL_EXCESS;
    }
    return is_crowded;
}

/* Return the target whose heaviest bucket is the lightest, because it makes room best; or 0. */
static uint8_t find_softest(const struct plan *plan, kv_group_set targets)
{
    for (uint32_t i = plan->count; i-- > 0 && kv_group_set_count(targets) > 1;) {
        const kv_group_id home = {plan->now.homes.of[plan->items[i].bucket]};
        targets = kv_group_set_without(targets, home);
    }
    return targets.bits == 0 ? 0 : (uint8_t)kv_group_set_take(&targets).value;
}

/* Step 5. */
static void try_large(struct plan *plan)
{
    uint32_t trials = 0;
    for (uint32_t i = plan->count; i-- > 0 && trials < TRIALS_MAX;) {
        const struct item *item = &plan->items[i];
        const uint8_t to =
            is_crowded(plan, item) ? find_softest(plan, targets_of(plan, item->bucket)) : 0;
        if (to == 0) {
            continue;
        }
        const struct layout before = plan->now;
        const double cost = cost_of(plan);
        trials++;
        move(plan, item, to);
        settle(plan, item);
        if (cost_of(plan) >= cost) {
            plan->now = before;
        }
    }
}

static bool may_move(const struct plan *plan, const struct item *item, uint8_t to)
{
    return kv_group_set_has(targets_of(plan, item->bucket), (kv_group_id){to});
}

/* Return the bucket that gains most by trading places with this one, or NULL if none pays. */
static const struct item *find_partner(const struct plan *plan, const struct item *item)
{
    const uint8_t from = plan->now.homes.of[item->bucket];
    const struct item *best = NULL;
    double best_gain = item->price;
    for (const struct item *other = plan->items; other < plan->items + plan->count; other++) {
        const uint8_t to = plan->now.homes.of[other->bucket];
        struct item difference = *item;
        for (uint32_t m = 0; m < MEASURES; m++) {
            difference.levels[m] -= other->levels[m];
        }
        const double gain = to == from ? 0 : gain_of(plan, &difference, to) - other->price;
        if (gain > best_gain && may_move(plan, item, to) && may_move(plan, other, from)) {
            best = other;
            best_gain = gain;
        }
    }
    return best;
}

/* Step 4. Return whether any buckets have moved. */
static bool trade(struct plan *plan)
{
    bool has_traded = false;
    uint32_t trades = 0;
    for (uint32_t i = 0; i < plan->count && trades < TRADES_MAX; i++) {
        const struct item *item = &plan->items[i];
        if (targets_of(plan, item->bucket).bits == 0 || !is_crowded(plan, item)) {
            continue;
        }
        const uint8_t from = plan->now.homes.of[item->bucket];
        const struct item *partner = find_partner(plan, item);
        trades++;
        if (partner != NULL) {
            move(plan, item, plan->now.homes.of[partner->bucket]);
            move(plan, partner, from);
            has_traded = true;
        }
    }
    return has_traded;
}

static void search(struct plan *plan)
{
    plan->goals[TENANTS] = GOAL;
    settle(plan, NULL);
    undo_needless(plan);
    plan->goals[TENANTS] = UNBOUNDED;
    settle(plan, NULL);
    for (uint32_t pass = 0; pass < PASSES_MAX && trade(plan); pass++) {
        settle(plan, NULL);
    }
    try_large(plan);
}

static double peak_of(const struct plan *plan, uint32_t measure)
{
    double peak = 0;
    for (kv_group_set left = plan->spread->serving; left.bits != 0;) {
        const double level = plan->now.levels[measure][kv_group_set_take(&left).value];
        peak = MAX(peak, level);
    }
    return peak;
}

/* A small hot bucket is cheaper to move than its neighbours, which would also take up its room. */
static void move_hot(struct plan *plan)
{
    for (uint32_t i = plan->count; i-- > 0;) {
        const struct item *item = &plan->items[i];
        if (item->levels[SPREAD_LOAD] > HOT_TIMES * item->levels[SPREAD_SIZE]) {
            (void)maybe_move(plan, item);
        }
    }
}

/* [BA8] The numbers of buckets in use may differ about as much as hashing would make them. */
static void search_guarded_change(struct plan *plan)
{
    const uint32_t partitions = (uint32_t)kv_group_set_count(plan->spread->serving);
    uint32_t root = 1; /* the square root of the mean, because a pure core cannot call sqrt */
    while ((root + 1) * (root + 1) * partitions <= plan->count) {
        root++;
    }
    plan->caps[TENANTS] = TENANTS_WEIGHT * (1 + (double)TENANTS_DEVIATIONS / root);
    search(plan);
}

/* [BA8] Under the cap of the tenants, small buckets take the few free places, and large ones must
 * then trade, which moves many bytes. A search that meets the cap only afterwards avoids that, but
 * can get stuck at a higher peak. So both run, and the cheaper result is kept. */
static void search_from_two_starts(struct plan *plan)
{
    const struct layout start = plan->now;
    const double cap = plan->caps[TENANTS];
    plan->caps[TENANTS] = UNBOUNDED;
    search(plan);
    plan->caps[TENANTS] = cap;
    search(plan);
    undo_needless(plan);
    const struct layout capped_late = plan->now;
    const double cost = cost_of(plan);
    plan->now = start;
    search(plan);
    undo_needless(plan);
    if (cost < cost_of(plan)) {
        plan->now = capped_late;
    }
}

/* [BA8] The first search is for the load, and the second one for the sizes. */
static void search_guarded(struct plan *plan)
{
    plan->caps[SPREAD_SIZE] = MAX(SIZE_SLACK, peak_of(plan, SPREAD_SIZE));
    if (plan->spread->counts[SPREAD_LOAD]) {
        plan->goals[SPREAD_SIZE] = UNBOUNDED;
        plan->goals[TENANTS] = UNBOUNDED;
        move_hot(plan);
        search(plan);
        plan->goals[SPREAD_SIZE] = GOAL;
    }
    plan->caps[SPREAD_LOAD] = peak_of(plan, SPREAD_LOAD);
    plan->caps[TENANTS] = peak_of(plan, TENANTS);
    if (plan->spread->counts[SPREAD_LOAD]) {
        search(plan);
    } else {
        search_from_two_starts(plan);
    }
}

void spread_even_counts(const struct spread *spread, struct wire_homes *homes)
{
    int excess[KV_GROUPS_MAX] = {0};
    int buckets = KV_BUCKETS;
    for (kv_group_set left = spread->serving; left.bits != 0;) {
        const int share = howmany(buckets, kv_group_set_count(left));
        excess[kv_group_set_take(&left).value] = -share;
        buckets -= share;
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        excess[homes->of[bucket]]++;
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        uint8_t *home = &homes->of[bucket];
        const bool is_free = !spread->stays[bucket] && !spread_has_weight(spread, bucket);
        if (serves(spread, *home) && (excess[*home] <= 0 || !is_free)) {
            continue;
        }
        uint8_t fewest = 0;
        for (uint8_t to = 1; to < KV_GROUPS_MAX; to++) {
            fewest = excess[to] < excess[fewest] ? to : fewest;
        }
        KV_ASSERT(serves(spread, fewest)); /* the sum is 0, so some partition lacks one */
        excess[*home]--;
        excess[fewest]++;
        *home = fewest;
    }
}

void spread_plan(const struct spread *spread, struct wire_homes *homes)
{
    KV_ASSERT(spread->serving.bits != 0 && !kv_group_set_has(spread->serving, KV_GROUP_ORACLE));
    struct plan *plan = kv_alloc_zero(1, sizeof *plan);
    plan->spread = spread;
    plan->before = *homes;
    plan->now.homes = *homes;
    begin(plan);
    if (!spread->is_guarded) {
        search(plan);
    } else if (spread->resizes) {
        search_guarded_change(plan);
    } else {
        search_guarded(plan);
    }
    *homes = plan->now.homes;
    spread_even_counts(spread, homes);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint8_t first = plan->before.of[bucket];
        KV_ASSERT(serves(spread, homes->of[bucket]));
        KV_ASSERT(homes->of[bucket] == first || !spread->stays[bucket] || !serves(spread, first));
    }
    kv_free(plan);
}
