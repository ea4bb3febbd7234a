/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_bucket_plan: the phases of a plan, and the gathering of buckets.
 *
 *   BEGIN -> PAIR -> PARTITION -> PRUNE -> JUDGE -> RELIEVE -> DONE
 *                        ^-------------------'   once more, without a bound on the load
 *
 * The partitioner proposes homes from the oldest samples, the training. Any samples contain
 * patterns by chance, so newer ones, the trial, decide. Pruning drops each move that does not pay
 * there. That changes what the others gain, so it is repeated. Pruning keeps the lucky moves too,
 * so the result must gain again in the newest samples, the check. */
#include "oracle/core/oracle_bucket_plan.h"

#include <string.h>
#include <sys/param.h>

#include "multicast/base/assert.h"

/* A plan needs a load of this many periods, and moves buckets only if it would have gained in each
 * of the last LASTING_PERIODS: at least this part of what it gains in its trial. */
#define PLANNING_PERIODS 4
#define LASTING_PERIODS  6
#define LASTING_PART     0.5

/* The check has one in this many periods, and the trial and the training share the others. */
#define PERIODS_PER_CHECK 4

/* An earlier period belongs to the present load if it has this part of its wide operations. */
#define SAME_LOAD_PART 0.25

/* The partitioner moves no bucket with fewer samples, whose partners would be mostly chance. */
#define BUCKET_SAMPLES_MIN 3

/* A move must save one visit in this many of its operations, and this many standard
 * deviations. Among thousands of proposed moves, some would pass either test by chance. */
#define OPERATIONS_PER_VISIT_MAX 4
#define DEVIATIONS_MIN           2.5

/* A whole plan must save one visit in this many wide operations, and this many deviations in the
 * check. */
#define PLAN_OPERATIONS_PER_VISIT_MAX 140
#define PLAN_DEVIATIONS_MIN           5

/* A partition that gives buckets away walks all its rows. This many cost as much as a visit. */
#define WALKED_ROWS_PER_VISIT 32

/* No plan raises a load or a size above this multiple of the mean, which 'kvctl partition even'
 * takes for even. Beyond that, a partition may get one more visit for this many that its new
 * buckets save, as when most of their operations visit it already. A small partition may exceed the
 * mean size by SIZE_SLACK_KIB. */
#define PEAK_MAX        1.15
#define SAVED_PER_ADDED 8
#define SIZE_SLACK_KIB  1024

/* A partition grows by at most this much in one plan. The planner stops at 90 % of the size limit,
 * which is at least 1 GiB, and a row takes up to twice its size there. */
#define GROWTH_KIB_MAX (32 * 1024)

/* Each round of pruning halves the moves into an overloaded partition, so this many are enough. */
#define ROUNDS_MAX 32

/* The partitioner visits this many pairs in a slice. */
#define SLICE_COST_MAX 65536

void oracle_bucket_plan_destroy(struct oracle_bucket_plan **plan)
{
    if (*plan != NULL) {
        oracle_partitioner_destroy(&(*plan)->partitioner);
        kv_free((*plan)->pairs);
        kv_free(*plan);
        *plan = NULL;
    }
}

static bool is_alike(const struct oracle_bucket_plan *plan, uint8_t partition)
{
    return kv_group_set_has(plan->facts.alike, (kv_group_id){partition});
}

static struct oracle_tally tally_of(const struct oracle_bucket_plan *plan, struct oracle_span span,
                                    struct oracle_credit *ret_credits)
{
    return oracle_samples_tally(plan->facts.samples, span,
                                (struct oracle_choice){plan->facts.homes, plan->targets},
                                ret_credits);
}

static double horizon_s(uint32_t periods)
{
    return ORACLE_HORIZON_TIMES * (double)periods * ORACLE_PERIOD_US / 1e6;
}

static bool spans_much(const struct oracle_tally *tally)
{
    return (tally->visits - tally->operations) * PLAN_OPERATIONS_PER_VISIT_MAX > tally->operations;
}

/* ---- Beginning ---- */

static uint32_t count_periods_of_load(const struct oracle_samples *samples)
{
    const struct oracle_period *last = oracle_samples_period(samples, 0);
    uint32_t count = 0;
    while (count < samples->count && last->wide > 0 &&
           oracle_samples_period(samples, count)->wide >= SAME_LOAD_PART * last->wide) {
        count++;
    }
    return count;
}

static void find_room(struct oracle_bucket_plan *plan)
{
    double kib[KV_GROUPS_MAX] = {0};
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        kib[plan->facts.homes[bucket]] += plan->facts.sizes[bucket].kib;
    }
    const double mean = oracle_mean_load(kib, plan->facts.alike);
    const double bound = MAX(PEAK_MAX * mean, mean + SIZE_SLACK_KIB);
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        plan->room_kib[group] = MIN(MAX(bound - kib[group], 0), GROWTH_KIB_MAX);
    }
}

static enum oracle_bucket_phase begin(struct oracle_bucket_plan *plan)
{
    const uint32_t periods = count_periods_of_load(plan->facts.samples);
    bool is_busy = false;
    memcpy(plan->targets, plan->facts.homes, sizeof plan->targets);
    for (uint16_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        plan->communities[bucket] = bucket;
    }
    find_room(plan);
    plan->busy = oracle_bucket_find_busy(&plan->facts, &is_busy);
    const bool is_early = plan->facts.samples->count < PLANNING_PERIODS;
    plan->verdict = is_busy || is_early ? WIRE_PLAN_WATCHING : WIRE_PLAN_SETTLED;
    if (periods == 0) {
        return ORACLE_BUCKETS_RELIEVE;
    }
    plan->check = (struct oracle_span){0, periods / PERIODS_PER_CHECK};
    plan->trial = (struct oracle_span){plan->check.count, (periods - plan->check.count + 1) / 2};
    const uint32_t newer = plan->check.count + plan->trial.count;
    plan->training = (struct oracle_span){newer, periods - newer};
    plan->tally = tally_of(plan, plan->trial, NULL);
    if (periods < PLANNING_PERIODS) {
        plan->verdict = spans_much(&plan->tally) ? WIRE_PLAN_WATCHING : plan->verdict;
        return ORACLE_BUCKETS_RELIEVE;
    }
    /* Relief needs the communities of the second run, so that it does not part them. */
    return spans_much(&plan->tally) || plan->busy.bits != 0 ? ORACLE_BUCKETS_PAIR
                                                            : ORACLE_BUCKETS_RELIEVE;
}

/* ---- Proposing ---- */

static void add_load(struct oracle_vertex *vertex, double operations)
{
    vertex->load = MIN(vertex->load + (uint64_t)(operations * ORACLE_SAMPLE), ORACLE_LOAD_MAX);
}

static void add_loads(struct oracle_bucket_plan *plan, const struct oracle_period *period)
{
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        add_load(&plan->vertices[bucket], (double)period->lone[bucket]);
    }
    for (const struct oracle_sample *sample = period->samples;
         sample < period->samples + period->count; sample++) {
        const uint32_t count = placement_sample_count(sample->buckets);
        for (uint32_t i = 0; i < count; i++) {
            add_load(&plan->vertices[placement_sample_bucket(sample->buckets, i)],
                     (double)sample->load / count);
        }
    }
}

/* The partitioner adds up the counts of equal pairs, so they need not be merged here. */
static void pair_sample(struct oracle_bucket_plan *plan, struct oracle_sample sample)
{
    const uint32_t count = placement_sample_count(sample.buckets);
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t a = placement_sample_bucket(sample.buckets, i);
        plan->vertices[a].samples += ORACLE_SAMPLE;
        plan->credits[a].operations += (double)sample.operations;
        for (uint32_t j = i + 1; j < count; j++) {
            const uint32_t b = placement_sample_bucket(sample.buckets, j);
            plan->pairs[plan->pair_count++] =
                (struct oracle_pair){{MIN(a, b), MAX(a, b)}, ORACLE_SAMPLE};
        }
    }
}

/* A move saves at most one visit in each wide operation of its bucket. If even that would not pay,
 * the bucket is fixed from the start, and its partners come to it. */
static void fix_vertices(struct oracle_bucket_plan *plan)
{
    const double periods = plan->training.count;
    const double times = ORACLE_HORIZON_TIMES * (periods + plan->training.first) / periods;
    double all = 0, held = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        struct oracle_vertex *vertex = &plan->vertices[bucket];
        const struct placement_size size = plan->facts.sizes[bucket];
        const double operations = plan->credits[bucket].operations;
        vertex->owner = plan->facts.homes[bucket];
        const bool may_move = !size.must_stay && is_alike(plan, vertex->owner) &&
                              operations * times >= oracle_move_cost(size);
        vertex->movable = may_move && vertex->samples >= BUCKET_SAMPLES_MIN * ORACLE_SAMPLE;
        vertex->load = is_alike(plan, vertex->owner) ? vertex->load : 0;
        all += operations;
        held += may_move ? 0 : operations;
    }
    plan->is_held = 2 * held > all;
}

static enum oracle_bucket_phase start_partitioner(struct oracle_bucket_plan *plan)
{
    plan->partitioner = oracle_partitioner_new(KV_BUCKETS + 1, plan->pairs, plan->pair_count,
                                               plan->facts.alike, ORACLE_GOAL_COMMUNITIES);
    uint64_t total = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        oracle_partitioner_set_key(plan->partitioner, bucket, plan->vertices[bucket]);
        total += plan->vertices[bucket].load;
    }
    /* A tenant with more than a partition's share may still gain by gathering. For the second run,
     * a further vertex outside of `alike` raises the mean, so any partition has room for all. */
    const kv_group_set others = {~plan->facts.alike.bits & ~kv_group_set_of(KV_GROUP_ORACLE).bits};
    struct oracle_vertex ballast = {.owner = 1};
    if (plan->is_unbounded && others.bits != 0) {
        ballast.owner = (uint8_t)__builtin_ctzll(others.bits);
        ballast.load = total * (uint64_t)(kv_group_set_count(plan->facts.alike) - 1);
    }
    oracle_partitioner_set_key(plan->partitioner, KV_BUCKETS, ballast);
    return ORACLE_BUCKETS_PARTITION;
}

static enum oracle_bucket_phase pair(struct oracle_bucket_plan *plan)
{
    enum { PAIRS_MAX = PLACEMENT_SAMPLE_BUCKETS_MAX * (PLACEMENT_SAMPLE_BUCKETS_MAX - 1) / 2 };
    const struct oracle_span span = plan->training;
    plan->pairs =
        kv_alloc((size_t)span.count * ORACLE_PERIOD_SAMPLES_MAX * PAIRS_MAX * sizeof *plan->pairs);
    for (uint32_t age = 0; age < span.first + span.count; age++) {
        const struct oracle_period *period = oracle_samples_period(plan->facts.samples, age);
        add_loads(plan, period); /* The loads propose no partners, so they may use all periods. */
        for (uint32_t i = 0; age >= span.first && i < period->count; i++) {
            pair_sample(plan, period->samples[i]);
        }
    }
    fix_vertices(plan);
    return start_partitioner(plan);
}

static enum oracle_bucket_phase partition(struct oracle_bucket_plan *plan)
{
    int64_t budget = SLICE_COST_MAX;
    if (!oracle_partitioner_work(plan->partitioner, &budget)) {
        return ORACLE_BUCKETS_PARTITION;
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const uint8_t target = oracle_partitioner_target(plan->partitioner, bucket);
        plan->targets[bucket] = target != 0 ? target : plan->facts.homes[bucket];
        plan->communities[bucket] =
            (uint16_t)oracle_partitioner_community(plan->partitioner, bucket);
    }
    oracle_partitioner_destroy(&plan->partitioner);
    plan->rounds = 0;
    return ORACLE_BUCKETS_PRUNE;
}

/* ---- Pruning ---- */

static bool moves(const struct oracle_bucket_plan *plan, uint32_t bucket)
{
    return plan->targets[bucket] != plan->facts.homes[bucket];
}

/* Without a bound on the load, any buckets save a little by crowding into one partition. So there
 * the deviations count from the least saving that a move must have, and otherwise from none. */
static bool is_sure_gain(const struct oracle_bucket_plan *plan, struct oracle_credit credit)
{
    const double margin = credit.saved - credit.operations / OPERATIONS_PER_VISIT_MAX;
    const double sure = plan->is_unbounded ? margin : credit.saved;
    return margin > 0 && sure * sure >= DEVIATIONS_MIN * DEVIATIONS_MIN * credit.squares;
}

static bool drop_unpaid(struct oracle_bucket_plan *plan)
{
    const double times =
        horizon_s(plan->training.first + plan->training.count) / plan->tally.seconds;
    bool has_dropped = false;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        const struct oracle_credit credit = plan->credits[bucket];
        const bool gains = is_sure_gain(plan, credit);
        const bool pays = credit.saved * times >= oracle_move_cost(plan->facts.sizes[bucket]);
        if (moves(plan, bucket) && !(gains && pays)) {
            plan->is_held |= gains;
            plan->targets[bucket] = plan->facts.homes[bucket];
            has_dropped = true;
        }
    }
    return has_dropped;
}

static kv_group_set find_overgrown(const struct oracle_bucket_plan *plan)
{
    double growth_kib[KV_GROUPS_MAX] = {0};
    kv_group_set overgrown = {0};
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        growth_kib[plan->targets[bucket]] += plan->facts.sizes[bucket].kib;
        growth_kib[plan->facts.homes[bucket]] -= plan->facts.sizes[bucket].kib;
    }
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        overgrown.bits |= (uint64_t)(growth_kib[group] > plan->room_kib[group]) << group;
    }
    return overgrown;
}

static kv_group_set find_overloaded(const struct oracle_bucket_plan *plan)
{
    const struct oracle_tally *tally = &plan->tally;
    const double bound = PEAK_MAX * oracle_mean_load(tally->load_after, plan->facts.alike);
    double saved[KV_GROUPS_MAX] = {0};
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        saved[plan->targets[bucket]] += moves(plan, bucket) ? plan->credits[bucket].saved : 0;
    }
    kv_group_set overloaded = {0};
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        const bool is_over = tally->load_after[group] >
                             MAX(bound, tally->load[group] + saved[group] / SAVED_PER_ADDED);
        overloaded.bits |= (uint64_t)is_over << group;
    }
    return overloaded;
}

/* Drop the moves into this partition that gain no more than their mean, and so at least one. */
static void drop_weaker_half(struct oracle_bucket_plan *plan, kv_group_id partition)
{
    double sum = 0, least = 0;
    uint32_t count = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (moves(plan, bucket) && plan->targets[bucket] == partition.value) {
            sum += plan->credits[bucket].saved;
            least = count++ == 0 ? sum : MIN(least, plan->credits[bucket].saved);
        }
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS && count > 0; bucket++) {
        if (plan->targets[bucket] == partition.value &&
            plan->credits[bucket].saved <= MAX(least, sum / count)) {
            plan->targets[bucket] = plan->facts.homes[bucket];
        }
    }
}

static enum oracle_bucket_phase prune(struct oracle_bucket_plan *plan)
{
    if (plan->rounds++ == ROUNDS_MAX) {
        memcpy(plan->targets, plan->facts.homes, sizeof plan->targets);
    }
    plan->tally = tally_of(plan, plan->trial, plan->credits);
    if (drop_unpaid(plan)) {
        return ORACLE_BUCKETS_PRUNE;
    }
    kv_group_set full = {find_overgrown(plan).bits | find_overloaded(plan).bits};
    if (full.bits == 0) {
        return ORACLE_BUCKETS_JUDGE;
    }
    while (full.bits != 0) {
        drop_weaker_half(plan, kv_group_set_take(&full));
    }
    return ORACLE_BUCKETS_PRUNE;
}

/* ---- Judging ---- */

static uint32_t count_lasting_periods(const struct oracle_bucket_plan *plan, double saved_per_s)
{
    uint32_t count = 0;
    for (; count < plan->facts.samples->count; count++) {
        const struct oracle_tally one = tally_of(plan, (struct oracle_span){count, 1}, NULL);
        if (one.visits - one.visits_after < LASTING_PART * saved_per_s * one.seconds) {
            break;
        }
    }
    return count;
}

static double cost_of_plan(const struct oracle_bucket_plan *plan)
{
    kv_group_set sources = {0};
    double cost = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (moves(plan, bucket)) {
            sources.bits |= UINT64_C(1) << plan->facts.homes[bucket];
            cost += oracle_move_cost(plan->facts.sizes[bucket]);
        }
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        if (kv_group_set_has(sources, (kv_group_id){plan->facts.homes[bucket]})) {
            cost += (double)plan->facts.sizes[bucket].rows / WALKED_ROWS_PER_VISIT;
        }
    }
    return cost;
}

static bool passes_check(const struct oracle_bucket_plan *plan)
{
    const struct oracle_tally tally = tally_of(plan, plan->check, NULL);
    const double saved = tally.visits - tally.visits_after;
    return saved > 0 && saved * saved > PLAN_DEVIATIONS_MIN * PLAN_DEVIATIONS_MIN * tally.squares;
}

static enum oracle_bucket_phase judge(struct oracle_bucket_plan *plan)
{
    const struct oracle_tally *tally = &plan->tally;
    const double saved = tally->visits - tally->visits_after;
    const double saved_per_s = saved / tally->seconds;
    const bool gains =
        saved * PLAN_OPERATIONS_PER_VISIT_MAX > tally->operations && passes_check(plan);
    if (gains && saved_per_s * horizon_s(ORACLE_PERIODS) >= cost_of_plan(plan)) {
        const uint32_t periods = count_lasting_periods(plan, saved_per_s);
        const bool lasts =
            periods >= LASTING_PERIODS && saved_per_s * horizon_s(periods) >= cost_of_plan(plan);
        plan->reason = WIRE_PLAN_VISITS;
        plan->verdict = lasts ? WIRE_PLAN_GAINS : WIRE_PLAN_WATCHING;
        return lasts ? ORACLE_BUCKETS_DONE : ORACLE_BUCKETS_RELIEVE;
    }
    plan->is_held |= gains;
    memcpy(plan->targets, plan->facts.homes, sizeof plan->targets);
    plan->tally = tally_of(plan, plan->trial, NULL);
    if (!plan->is_unbounded) {
        plan->is_unbounded = true;
        return start_partitioner(plan);
    }
    if (spans_much(&plan->tally)) {
        plan->verdict = plan->is_held ? WIRE_PLAN_HELD : WIRE_PLAN_NO_PATTERN;
    }
    return ORACLE_BUCKETS_RELIEVE;
}

static enum oracle_bucket_phase relieve(struct oracle_bucket_plan *plan)
{
    if (plan->busy.bits != 0 && !oracle_bucket_relieve(plan) && plan->reason == WIRE_PLAN_NONE) {
        plan->verdict = WIRE_PLAN_HOT_BUCKET;
    }
    return ORACLE_BUCKETS_DONE;
}

static void check_result(const struct oracle_bucket_plan *plan)
{
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        /* [BP1] Only buckets that are not fixed move, among alike partitions. */
        KV_ASSERT(!moves(plan, bucket) ||
                  (plan->reason != WIRE_PLAN_NONE && !plan->facts.sizes[bucket].must_stay &&
                   is_alike(plan, plan->facts.homes[bucket]) &&
                   is_alike(plan, plan->targets[bucket])));
    }
    KV_ASSERT(find_overgrown(plan).bits == 0); /* [BP2] No partition outgrows its room. */
}

static enum oracle_bucket_phase step(struct oracle_bucket_plan *plan)
{
    switch (plan->phase) {
    case ORACLE_BUCKETS_BEGIN:
        return begin(plan);
    case ORACLE_BUCKETS_PAIR:
        return pair(plan);
    case ORACLE_BUCKETS_PARTITION:
        return partition(plan);
    case ORACLE_BUCKETS_PRUNE:
        return prune(plan);
    case ORACLE_BUCKETS_JUDGE:
        return judge(plan);
    case ORACLE_BUCKETS_RELIEVE:
        return relieve(plan);
    case ORACLE_BUCKETS_DONE:
        break;
    }
    KV_UNREACHABLE();
}

bool oracle_bucket_plan_work(struct oracle_bucket_plan *plan)
{
    plan->phase = step(plan);
    if (plan->phase == ORACLE_BUCKETS_DONE) {
        check_result(plan);
    }
    return plan->phase == ORACLE_BUCKETS_DONE;
}
