/* SPDX-License-Identifier: Apache-2.0 */
/* balance: see the header. It turns measurements into weights, says what may move, and judges the
 * result of the search. */
#include "client/balance/balance.h"

#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/wire/zones.h"

/* A plan must lower the product of the peaks by this factor. The second figure is added to it for a
 * plan that moves all bytes, and in proportion for others. */
#define GAIN_MIN           1.05
#define GAIN_FOR_ALL_BYTES 0.5

/* A measure counts only if the mean partition has this much. */
#define BYTES_MIN   (1024.0 * 1024)
#define SAMPLES_MIN 100

/* The work of a bucket with fewer samples is mostly chance. */
#define BUCKET_SAMPLES_MIN 5

/* [splits.md] A bucket with more moves only in parts. The margin is for its growth meanwhile. */
#define NAME_BYTES_MAX (0.9 * KV_SIGNAL_BYTES_MAX)

kv_group_set balance_serving(const struct wire_wanted *wanted)
{
    const kv_group_set all = kv_group_set_up_to(wanted->group_count - 1);
    return kv_group_set_without((kv_group_set){all.bits & ~wanted->retired.bits}, KV_GROUP_ORACLE);
}

bool balance_has_tenants(const struct wire_weights *weights)
{
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (weights->of[bucket].tag_size > 0) {
            return true;
        }
    }
    return false;
}

bool balance_is_busy(const struct balance_work *work, double times, uint32_t partitions)
{
    double samples = 0;
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        samples += work->samples[slot];
    }
    return times * samples >= (double)SAMPLES_MIN * partitions;
}

/* ---- Weights ---- */

static void weigh_bytes(const struct balance_facts *facts, double ret[WIRE_WEIGHT_SLOTS])
{
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        ret[slot] = (double)facts->weights.of[slot].bytes;
    }
}

static bool is_rare(const struct balance_facts *facts, const struct balance_work *work,
                    uint32_t slot)
{
    return slot < KV_BUCKETS && work->samples[slot] < BUCKET_SAMPLES_MIN &&
           facts->weights.of[slot].bytes > 0;
}

/* [BA2] The rarely sampled buckets of a partition share their work evenly, unless they are
 * empty. */
static void weigh_work(const struct balance_facts *facts, const struct balance_work *work,
                       const struct wire_homes *homes, double ret[WIRE_WEIGHT_SLOTS])
{
    double pool[KV_GROUPS_MAX] = {0};
    double sharers[KV_GROUPS_MAX] = {0};
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (is_rare(facts, work, bucket)) {
            pool[homes->of[bucket]] += work->work[bucket];
            sharers[homes->of[bucket]]++;
        }
    }
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        ret[slot] = is_rare(facts, work, slot) ? pool[homes->of[slot]] / sharers[homes->of[slot]]
                                               : work->work[slot];
    }
}

static bool has_load(const struct balance_facts *facts, const struct wire_directory *map)
{
    const uint32_t partitions = (uint32_t)kv_group_set_count(balance_serving(&map->wanted));
    return balance_is_busy(&facts->trial, 1, partitions) &&
           balance_is_busy(&facts->planned, 1, partitions);
}

static bool has_full_partition(const struct balance_facts *facts, kv_group_set partitions)
{
    while (partitions.bits != 0) {
        const struct balance_size size = facts->sizes[kv_group_set_take(&partitions).value];
        if (size.limit_bytes > 0 &&
            (double)size.used_bytes >= BALANCE_FULL_SHARE * (double)size.limit_bytes) {
            return true;
        }
    }
    return false;
}

static void set_weights(const struct balance_facts *facts, enum balance_by by,
                        const struct wire_directory *map, struct spread *spread)
{
    weigh_bytes(facts, spread->weights[SPREAD_SIZE]);
    const double mean = spread_mean(spread->weights[SPREAD_SIZE], balance_serving(&map->wanted));
    spread->counts[SPREAD_SIZE] = by != BALANCE_BY_LOAD && mean >= BYTES_MIN;
    spread->counts[SPREAD_LOAD] = by != BALANCE_BY_SIZE && has_load(facts, map);
    if (spread->counts[SPREAD_LOAD]) {
        weigh_work(facts, &facts->planned, &map->homes, spread->weights[SPREAD_LOAD]);
    }
}

/* ---- What may move ---- */

/* Return whether zones have narrowed any choice. [BA6] */
static bool set_targets(enum balance_by by, kv_group_set before, const struct wire_wanted *next,
                        struct spread *spread)
{
    const kv_group_set added = {spread->serving.bits & ~before.bits};
    const kv_group_set all = {spread->serving.bits | before.bits};
    /* While the load is unknown, a change of the partitions moves nothing between the others. */
    const bool is_blind = !spread->counts[SPREAD_LOAD] && spread->resizes;
    bool has_zones = false;
    for (kv_group_set left = all; left.bits != 0;) {
        const kv_group_id group = kv_group_set_take(&left);
        const kv_group_set same =
            by == BALANCE_BY_DEFAULT ? wire_wanted_alike(next, group.value, all) : all;
        const bool stays = kv_group_set_has(spread->serving, group);
        spread->targets[group.value].bits = same.bits & (is_blind && stays ? added : all).bits;
        has_zones |= same.bits != all.bits;
    }
    spread->fills = added.bits != 0;
    return has_zones;
}

static bool has_only_untagged(const struct wire_weight *weight)
{
    return weight->bytes > 0 && weight->tag_size == 0;
}

/* Return the number of tagged buckets that stay only because they would need splits. */
static uint32_t set_stays(const struct wire_weights *weights, enum balance_by by,
                          const struct wire_wanted *next, struct spread *spread)
{
    const bool is_asked = by != BALANCE_BY_DEFAULT;
    /* The planner and the gateway put keys without a tag beside others, and would do so again. */
    const bool moves_untagged =
        spread->fills || (is_asked && next->rebalance != WIRE_REBALANCE_KEYS);
    const bool moves_large = (is_asked || spread->fills) && next->splits == WIRE_SPLITS_ON;
    uint32_t large_tags = 0;
    for (uint32_t i = 0; i < next->placed.count; i++) {
        spread->stays[next->placed.of[i].bucket] = true; /* [BA4] a placed tag stays */
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const struct wire_weight *weight = &weights->of[bucket];
        const bool is_untagged = has_only_untagged(weight);
        const bool is_held = !moves_large && (double)weight->name_bytes > NAME_BYTES_MAX;
        large_tags += is_held && !is_untagged && !spread->stays[bucket];
        /* [BA6] Untagged and held buckets stay. */
        spread->stays[bucket] |= is_held || (is_untagged && !moves_untagged);
    }
    return large_tags;
}

/* [BA7] No plan overfills a partition. */
static void set_room(const struct balance_facts *facts, const struct wire_directory *map,
                     const struct wire_wanted *next, struct spread *spread)
{
    double bytes[KV_GROUPS_MAX];
    balance_project(facts, &map->homes, next, spread->stored_bytes, bytes);
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        const uint64_t limit = balance_limit(facts->sizes, group);
        spread->room_bytes[group] =
            limit == 0 ? (double)UINT64_MAX : BALANCE_FULL_SHARE * (double)limit - bytes[group];
    }
}

/* ---- Deciding ---- */

struct peaks {
    double size, load, trial; /* 1 for a measure that does not count */
};

static struct peaks peaks_of(const struct spread *spread, const double trial[WIRE_WEIGHT_SLOTS],
                             const struct wire_homes *homes)
{
    struct peaks peaks = {1, 1, 1};
    if (spread->counts[SPREAD_SIZE]) {
        peaks.size = spread_peak(spread->weights[SPREAD_SIZE], spread->serving, homes);
    }
    if (spread->counts[SPREAD_LOAD]) {
        peaks.load = spread_peak(spread->weights[SPREAD_LOAD], spread->serving, homes);
        peaks.trial = spread_peak(trial, spread->serving, homes);
    }
    return peaks;
}

static bool is_spoiled(double before, double after)
{
    return after > BALANCE_PEAK_EVEN && after > GAIN_MIN * before;
}

/* [BA5] `moved` is the share of all bytes that the plan moves. */
static bool is_worthwhile(struct peaks before, struct peaks after, double moved)
{
    const double gain =
        before.size / after.size * MIN(before.load / after.load, before.trial / after.trial);
    return gain >= GAIN_MIN + GAIN_FOR_ALL_BYTES * moved && !is_spoiled(before.size, after.size) &&
           !is_spoiled(before.trial, after.trial);
}

static double moved_share(const struct spread *spread, const struct wire_homes *before,
                          const struct wire_homes *after)
{
    const double *bytes = spread->weights[SPREAD_SIZE];
    const double all = spread_mean(bytes, spread->serving) * kv_group_set_count(spread->serving);
    double moved = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        moved += before->of[bucket] != after->of[bucket] ? bytes[bucket] : 0;
    }
    return moved / MAX(all, 1);
}

static enum balance_verdict even_out(const struct balance_facts *facts,
                                     const struct wire_directory *map, const struct spread *spread,
                                     struct wire_homes *homes)
{
    double trial[WIRE_WEIGHT_SLOTS];
    struct wire_homes planned = *homes;
    weigh_work(facts, &facts->trial, &map->homes, trial);
    const struct peaks before = peaks_of(spread, trial, homes);
    const bool is_even = MAX(before.size, MIN(before.load, before.trial)) <= BALANCE_PEAK_EVEN;
    if (!is_even) {
        spread_plan(spread, &planned);
        const struct peaks after = peaks_of(spread, trial, &planned);
        /* An operator's choice of a measure, or a full partition, justifies any bytes. */
        const double moved = spread->is_guarded ? moved_share(spread, homes, &planned) : 0;
        if (is_worthwhile(before, after, moved)) {
            *homes = planned;
            return BALANCE_PLANNED;
        }
    }
    spread_even_counts(spread, homes);
    return is_even ? BALANCE_EVEN : BALANCE_NO_GAIN;
}

/* Check a bucket that the plan moves although its partition goes on serving. */
static void check_free_move(const struct balance_facts *facts, enum balance_by by,
                            const struct spread *spread, enum balance_verdict verdict,
                            uint32_t bucket)
{
    const bool is_default_even = by == BALANCE_BY_DEFAULT && !spread->resizes;
    KV_ASSERT(!spread->stays[bucket]); /* [BA4, BA6] placed tags and excluded buckets stay */
    /* [BA6] Untagged and held buckets stay. */
    KV_ASSERT(!is_default_even || !has_only_untagged(&facts->weights.of[bucket]));
    /* [BA5] Data moves only for a clear gain. */
    KV_ASSERT(verdict == BALANCE_PLANNED || !spread_has_weight(spread, bucket));
}

static void check_plan(const struct balance_facts *facts, enum balance_by by,
                       const struct spread *spread, enum balance_verdict verdict,
                       const struct wire_homes *first, const struct wire_wanted *next)
{
    const bool may_move =
        verdict == BALANCE_PLANNED || verdict == BALANCE_EVEN || verdict == BALANCE_NO_GAIN;
    for (uint32_t i = 0; i < next->placed.count; i++) { /* [BA4] a placed tag stays */
        const uint16_t bucket = next->placed.of[i].bucket;
        KV_ASSERT(next->homes.of[bucket] == first->of[bucket]);
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const kv_group_id from = {first->of[bucket]};
        const kv_group_id to = {next->homes.of[bucket]};
        if (kv_group_equal(from, to)) {
            continue;
        }
        KV_ASSERT(may_move && kv_group_set_has(spread->serving, to));
        if (kv_group_set_has(spread->serving, from)) {
            check_free_move(facts, by, spread, verdict, bucket);
        }
    }
}

static struct balance_outcome plan_once(const struct balance_facts *facts, enum balance_by by,
                                        bool is_full, const struct wire_directory *map,
                                        struct wire_wanted *next)
{
    const kv_group_set before = balance_serving(&map->wanted);
    struct spread *spread = kv_alloc_zero(1, sizeof *spread);
    struct balance_outcome outcome = {.verdict = BALANCE_PLANNED};
    (void)wire_wanted_follow_tags(next);
    const struct wire_homes first = next->homes;
    spread->serving = balance_serving(next);
    spread->resizes = spread->serving.bits != before.bits;
    outcome.is_full = is_full && !spread->resizes;
    set_weights(facts, outcome.is_full ? BALANCE_BY_SIZE : by, map, spread);
    spread->is_guarded = !is_full && (by == BALANCE_BY_DEFAULT || by == BALANCE_BY_BOTH);
    set_room(facts, map, next, spread);
    outcome.has_load = spread->counts[SPREAD_LOAD];
    outcome.has_zones = set_targets(by, before, next, spread);
    outcome.large_tags = set_stays(&facts->weights, by, next, spread);
    /* [BA6] With little data, one hot key would cost its partition the share of all future keys. */
    const bool needs_size = by == BALANCE_BY_DEFAULT && spread->resizes;
    if (by == BALANCE_BY_DEFAULT && !balance_has_tenants(&facts->weights)) {
        outcome.verdict = BALANCE_UNTAGGED;
    } else if (!spread->counts[SPREAD_SIZE] && (needs_size || !spread->counts[SPREAD_LOAD])) {
        outcome.verdict = BALANCE_LIGHT;
    } else if (!spread->resizes) {
        outcome.verdict = even_out(facts, map, spread, &next->homes);
    } else if (outcome.has_zones) {
        outcome.verdict = BALANCE_ZONES;
    } else {
        spread_plan(spread, &next->homes);
    }
    check_plan(facts, by, spread, outcome.verdict, &first, next);
    kv_free(spread);
    return outcome;
}

/* [BA8] A partition that is about to reject writes matters more than any load. But if no plan
 * relieves it, the others are still evened out. */
struct balance_outcome balance_plan(const struct balance_facts *facts, enum balance_by by,
                                    const struct wire_directory *map, struct wire_wanted *next)
{
    KV_ASSERT(by != BALANCE_BY_COUNT);
    const bool is_full =
        by != BALANCE_BY_LOAD && has_full_partition(facts, balance_serving(&map->wanted));
    const struct balance_outcome outcome = plan_once(facts, by, is_full, map, next);
    if (outcome.is_full && outcome.verdict != BALANCE_PLANNED) {
        return plan_once(facts, by, /* is_full */ false, map, next);
    }
    return outcome;
}

/* The load is that of the trial, because a plan looks too good in the period that it has seen. */
void balance_forecast(const struct balance_facts *facts, enum spread_measure measure,
                      const struct wire_directory *map, const struct wire_wanted *next,
                      struct balance_forecast *ret)
{
    const kv_group_set serving = balance_serving(next);
    double weights[WIRE_WEIGHT_SLOTS] = {0};
    if (measure == SPREAD_SIZE) {
        weigh_bytes(facts, weights);
    } else if (has_load(facts, map)) {
        weigh_work(facts, &facts->trial, &map->homes, weights);
    }
    kv_group_set holding = balance_serving(&map->wanted); /* and those that are still draining */
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        holding.bits |= kv_group_set_of((kv_group_id){map->homes.of[bucket]}).bits;
    }
    *ret = (struct balance_forecast){.peak_now = spread_peak(weights, holding, &map->homes)};
    spread_sums(weights, &map->homes, ret->now);
    if (measure == SPREAD_SIZE) { /* A retired partition's other work is scans, and stays. */
        for (kv_group_set left = next->retired; left.bits != 0;) {
            const kv_group_id group = kv_group_set_take(&left);
            ret->leaving[group.value] = weights[KV_BUCKETS + group.value];
        }
        balance_send_home(next, &weights[KV_BUCKETS]);
    }
    const double mean = spread_mean(weights, serving);
    ret->peak_planned = spread_peak(weights, serving, &next->homes);
    spread_sums(weights, &next->homes, ret->planned);
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        ret->total += ret->now[group];
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint8_t home = map->homes.of[bucket];
        ret->leaving[home] += next->homes.of[bucket] != home ? weights[bucket] : 0;
        ret->heaviest = weights[bucket] > weights[ret->heaviest] ? bucket : ret->heaviest;
    }
    ret->heaviest_level = mean > 0 ? weights[ret->heaviest] / mean : 0;
}
