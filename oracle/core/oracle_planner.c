/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_planner: the counts, the phases of a plan, and its trial.
 *
 *   SAMPLING -> AGING_KEYS -> AGING_PAIRS -> DESCRIBING -> PARTITIONING -> TARGETING -> SAMPLING
 *
 * Samples are ignored while a plan is made, so the tables hold still between its slices. Any counts
 * contain pairs that arose by chance, so a plan is judged only by the samples that follow it. */
#include "oracle/core/oracle_planner.h"

#include <string.h>
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/base/limits.h"

/* [W2] A plan forgets this part of all counts, and drops what is less than COUNT_MIN. It does so
 * once there has been a sample for this many keys, because rarely used keys need a long memory. */
#define KEYS_PER_SAMPLE_AGED 2
#define FORGOTTEN_PART       8
#define COUNT_MIN            (ORACLE_SAMPLE / 4)

/* [W2] A new plan needs a new sample for this many keys, so that a quiet cluster costs no work. */
#define KEYS_PER_SAMPLE_PLANNED 256

/* [W2] The workload has changed if a trial of at least this many samples needs this multiple of the
 * visits that the last applied plan promised. The next plan then keeps a part of each count. */
#define CHANGE_SAMPLES_MIN 100
#define CHANGE_VISITS_MIN  1.25
#define CHANGE_KEPT_PART   16

/* Each key of a sample is paired with this many of the next ones, so that the work grows with the
 * number of keys and not with its square. More partners find no better plans, and their pairs push
 * those of rarely used keys out of the table. */
#define PARTNERS_MAX 3

/* The work of one slice, in visits to a key or pair: about a millisecond. A visit that follows a
 * pointer or probes a hash table costs more. */
#define SLICE_COST_MAX 65536
#define ENTRY_COST     8

/* [W3] A plan must save one visit to a partition in this many commands, one in this many commands
 * with a moving key, and this many standard deviations. */
#define COMMANDS_PER_VISIT_MAX 140
#define AFFECTED_PER_VISIT_MAX 4
#define DEVIATIONS_MIN         5

/* [W3] Plans are still improving while each gains more than this multiple of the previous one. */
#define IMPROVEMENT_MIN 1.03

/* [W3] A plan is decisive if it saves one visit in this many commands with a moving key. */
#define AFFECTED_PER_VISIT_DECISIVE 2

/* [W4] A plan that ends an overload need not gain, once so many plans in a row have seen one. The
 * last of them aims only at balance, which moves few keys. It may add one visit for this many. */
#define RELIEVING_PLANS_MIN 3
#define VISITS_PER_LOSS_MIN 10

/* [W3] The shortest rest of a key that has moved, and how often it can double. */
#define REST_US            UINT64_C(60000000)
#define REST_DOUBLINGS_MAX 4

#define NONE               UINT32_MAX

/* ---- Counting ---- */

void oracle_planner_clear(struct oracle_planner *planner)
{
    struct oracle_planned *planned = planner->by_key;
    HASH_CLEAR(hh, planner->by_key);
    /* The array of keys has a gap while they are aged, but their list is always complete. */
    while (planned != NULL) {
        struct oracle_planned *next = planned->hh.next;
        kv_free(planned);
        planned = next;
    }
    oracle_partitioner_destroy(&planner->partitioner);
    kv_free(planner->renumbered);
    kv_free(planner->keys);
    kv_free(planner->pairs);
    kv_free(planner->slots);
    *planner = (struct oracle_planner){0};
}

static void resize_keys(struct oracle_planner *planner, uint32_t capacity)
{
    planner->key_capacity = capacity;
    planner->keys = kv_realloc(planner->keys, capacity * sizeof(struct oracle_planned *));
}

/* This empties the slots. Fresh memory does so without touching a large table in one slice. */
static void resize_pairs(struct oracle_planner *planner, uint32_t capacity)
{
    planner->pair_capacity = capacity;
    planner->pairs = kv_realloc(planner->pairs, capacity * sizeof *planner->pairs);
    kv_free(planner->slots);
    planner->slots = kv_alloc_zero(2 * (size_t)capacity, sizeof *planner->slots);
}

struct oracle_planned *oracle_planner_key(struct oracle_planner *planner, kv_slice key)
{
    struct oracle_planned *planned = NULL;
    if (planner->phase != ORACLE_PLANNER_SAMPLING) {
        return NULL;
    }
    if (planner->keys == NULL) {
        resize_keys(planner, ORACLE_PLANNER_KEYS_MIN);
        resize_pairs(planner, ORACLE_PLANNER_PAIRS_MIN);
    }
    HASH_FIND(hh, planner->by_key, key.data, key.size, planned);
    if (planned != NULL || planner->key_count == planner->key_capacity) {
        return planned;
    }
    planned = kv_alloc_zero(1, sizeof *planned + key.size);
    memcpy(planned->key, key.data, key.size);
    planned->number = planner->key_count++;
    planner->keys[planned->number] = planned;
    HASH_ADD_KEYPTR(hh, planner->by_key, planned->key, key.size, planned);
    return planned;
}

static uint32_t add_saturating(uint32_t a, uint32_t b)
{
    return a > UINT32_MAX - b ? UINT32_MAX : a + b;
}

static uint64_t add_load(uint64_t load, double weight)
{
    KV_ASSERT(weight >= 1);
    return MIN(load + (uint64_t)(weight * ORACLE_SAMPLE), ORACLE_LOAD_MAX);
}

static void count_pair(struct oracle_planner *planner, uint32_t a, uint32_t b, uint32_t count)
{
    const struct oracle_pair pair = {{a < b ? a : b, a < b ? b : a}, count};
    const uint64_t both = (uint64_t)pair.keys[0] * ORACLE_PLANNER_KEYS_MAX + pair.keys[1];
    const size_t mask = 2 * (size_t)planner->pair_capacity - 1;
    size_t slot = (both * UINT64_C(0x9e3779b97f4a7c15) >> 40) & mask;
    for (; planner->slots[slot] != 0; slot = (slot + 1) & mask) {
        struct oracle_pair *known = &planner->pairs[planner->slots[slot] - 1];
        if (memcmp(known->keys, pair.keys, sizeof pair.keys) == 0) {
            known->count = add_saturating(known->count, count);
            return;
        }
    }
    if (planner->pair_count < planner->pair_capacity) {
        planner->pairs[planner->pair_count++] = pair;
        planner->slots[slot] = planner->pair_count;
    }
}

static void count_in_trial(struct oracle_trial *trial, struct oracle_planned *const *keys,
                           uint32_t count, double commands)
{
    kv_group_set before = {0};
    kv_group_set after = {0};
    bool affected = false;
    for (uint32_t i = 0; i < count; i++) {
        const bool moves = keys[i]->target != 0;
        before.bits |= UINT64_C(1) << keys[i]->owner;
        after.bits |= UINT64_C(1) << (moves ? keys[i]->target : keys[i]->owner);
        affected = affected || moves;
    }
    const double saved = commands * (kv_group_set_count(before) - kv_group_set_count(after));
    trial->samples++;
    trial->commands += commands;
    trial->affected += affected ? commands : 0;
    trial->crossing += kv_group_set_count(before) > 1 ? commands : 0;
    trial->crossing_after += kv_group_set_count(after) > 1 ? commands : 0;
    trial->visits += commands * kv_group_set_count(before);
    trial->saved += saved;
    trial->squares += saved * saved;
}

void oracle_planner_see(struct oracle_planner *planner, struct oracle_planned *const *keys,
                        uint32_t count, double weight, bool truncated)
{
    KV_ASSERT(planner->phase == ORACLE_PLANNER_SAMPLING);
    for (uint32_t i = 0; i < count; i++) {
        keys[i]->samples = add_saturating(keys[i]->samples, ORACLE_SAMPLE);
        keys[i]->load = add_load(keys[i]->load, weight);
        if (truncated) {
            keys[i]->truncated_load = add_load(keys[i]->truncated_load, weight);
        }
        for (uint32_t j = i + 1; j < count && j <= i + PARTNERS_MAX; j++) {
            count_pair(planner, keys[i]->number, keys[j]->number, ORACLE_SAMPLE);
        }
    }
    planner->unplanned++;
    planner->unaged++;
    count_in_trial(&planner->trial, keys, count, weight);
}

/* ---- Trials and rests ---- */

static bool is_worthwhile(const struct oracle_trial *trial)
{
    const double saved = trial->saved;
    return saved * COMMANDS_PER_VISIT_MAX > trial->commands &&
           saved * AFFECTED_PER_VISIT_MAX > trial->affected &&
           saved * saved > DEVIATIONS_MIN * DEVIATIONS_MIN * trial->squares;
}

static bool is_needed_for_balance(const struct oracle_planner *planner)
{
    const struct oracle_trial *trial = &planner->trial;
    return planner->relieving_plans >= RELIEVING_PLANS_MIN &&
           -trial->saved * VISITS_PER_LOSS_MIN < trial->visits;
}

static bool has_workload_changed(const struct oracle_planner *planner)
{
    const struct oracle_trial *trial = &planner->trial;
    const double promised = planner->promised_visits * trial->commands;
    return promised > 0 && trial->samples >= CHANGE_SAMPLES_MIN &&
           trial->visits > promised * CHANGE_VISITS_MIN;
}

enum oracle_plan_verdict oracle_planner_end_trial(struct oracle_planner *planner)
{
    KV_ASSERT(planner->phase == ORACLE_PLANNER_SAMPLING);
    const struct oracle_trial *trial = &planner->trial;
    /* So few commands cannot show a gain. If they counted as a plan without one, the plan of every
     * burst of commands would seem to improve, and none would be applied. */
    if (trial->samples <= (uint64_t)DEVIATIONS_MIN * DEVIATIONS_MIN) {
        planner->outdated = false;
        return ORACLE_PLAN_USELESS;
    }
    const double gain = trial->saved / trial->commands;
    const bool improving = gain > planner->previous_gain * IMPROVEMENT_MIN;
    planner->previous_gain = gain;
    planner->outdated = has_workload_changed(planner);
    if (planner->outdated) {
        /* This happens once per applied plan, or a fluctuating workload would never be learned. */
        planner->promised_visits = 0;
        planner->previous_gain = 0;
        return is_worthwhile(trial) ? ORACLE_PLAN_IMPROVING : ORACLE_PLAN_USELESS;
    }
    const bool worthwhile = is_worthwhile(trial);
    if (!worthwhile && !is_needed_for_balance(planner)) {
        return ORACLE_PLAN_USELESS;
    }
    /* Keys rest after a move, so a hasty plan would keep a better one out. */
    if (worthwhile && improving) {
        return ORACLE_PLAN_IMPROVING;
    }
    planner->previous_gain = 0;
    planner->relieving_plans = 0;
    planner->is_spent = true;
    planner->promised_visits = (trial->visits - trial->saved) / trial->commands;
    planner->decisive = trial->saved * AFFECTED_PER_VISIT_DECISIVE >= trial->affected;
    return ORACLE_PLAN_READY;
}

void oracle_planner_drop_plan(struct oracle_planner *planner)
{
    planner->promised_visits = 0;
}

/* [W3] A key that keeps moving for small gains rests ever longer. A decisive plan shows that the
 * workload has changed, and each minute that a key stayed beyond its rest undoes a doubling. */
static uint8_t next_rest_doublings(const struct oracle_planner *planner,
                                   const struct oracle_planned *planned, kv_instant now)
{
    if (!planned->moved || planner->decisive) {
        return 0;
    }
    const bool rested = kv_instant_reached(planned->rests_until, now);
    const uint64_t halvings = rested ? (now.us - planned->rests_until.us) / REST_US : 0;
    const uint64_t doubled = planned->rest_doublings + 1u;
    const uint64_t doublings = doubled > halvings ? doubled - halvings : 0;
    return (uint8_t)(doublings < REST_DOUBLINGS_MAX ? doublings : REST_DOUBLINGS_MAX);
}

void oracle_planner_moved(const struct oracle_planner *planner, struct oracle_planned *planned,
                          kv_group_id to, kv_instant now)
{
    planned->rest_doublings = next_rest_doublings(planner, planned, now);
    planned->rests_until = kv_instant_add(now, REST_US << planned->rest_doublings);
    planned->owner = (uint8_t)to.value;
    planned->moved = true;
}

/* ---- Making a plan ---- */

static uint64_t decayed(const struct oracle_planner *planner, uint64_t count)
{
    if (planner->outdated) {
        return count / CHANGE_KEPT_PART;
    }
    return planner->forgets ? count - count / FORGOTTEN_PART : count;
}

/* [W2] The count that entry i needs to stay in its table. A full table makes room by dropping from
 * its older half what was seen only once. The newer half is spared, since the plan needs it. */
static uint32_t count_to_stay(const struct oracle_planner *planner, uint32_t i)
{
    const bool purged = planner->purges && i < planner->aged_count / 2;
    return purged ? ORACLE_SAMPLE : COUNT_MIN;
}

static bool is_resting(const struct oracle_planner *planner, const struct oracle_planned *planned)
{
    return !kv_instant_reached(planned->rests_until, planner->begun);
}

static void age_key(struct oracle_planner *planner, uint32_t i)
{
    struct oracle_planned *planned = planner->keys[i];
    planned->load = decayed(planner, planned->load);
    planned->truncated_load = decayed(planner, planned->truncated_load);
    planned->samples = (uint32_t)decayed(planner, planned->samples);
    if (planned->samples < count_to_stay(planner, i) && !is_resting(planner, planned)) {
        planner->renumbered[i] = NONE;
        KV_ASSERT(planner->by_key != NULL);
        HASH_DELETE(hh, planner->by_key, planned);
        kv_free(planned);
        return;
    }
    planned->number = planner->key_count++;
    planner->keys[planned->number] = planned;
    planner->renumbered[i] = planned->number;
}

/* The pairs that stay are counted again, into the same array, at an index of at most i. */
static void age_pair(struct oracle_planner *planner, uint32_t i)
{
    const struct oracle_pair pair = planner->pairs[i];
    const uint32_t a = planner->renumbered[pair.keys[0]];
    const uint32_t b = planner->renumbered[pair.keys[1]];
    const uint32_t count = (uint32_t)decayed(planner, pair.count);
    if (a != NONE && b != NONE && count >= count_to_stay(planner, i)) {
        count_pair(planner, a, b, count);
    }
}

static void describe_key(struct oracle_planner *planner, uint32_t i)
{
    const struct oracle_planned *planned = planner->keys[i];
    const struct oracle_vertex vertex = {
        .load = planned->load,
        .truncated_load = planned->truncated_load,
        .samples = planned->samples,
        .owner = planned->owner,
        .moved = planned->moved,
        .movable = !planned->fixed && !is_resting(planner, planned),
    };
    oracle_partitioner_set_key(planner->partitioner, i, vertex);
}

static void target_key(struct oracle_planner *planner, uint32_t i)
{
    planner->keys[i]->target = oracle_partitioner_target(planner->partitioner, i);
    planner->target_count += planner->keys[i]->target != 0;
}

static void enter_phase(struct oracle_planner *planner, enum oracle_planner_phase phase)
{
    planner->phase = phase;
    planner->position = 0;
}

static uint32_t next_capacity(uint32_t count, uint32_t capacity, uint32_t capacity_max)
{
    return count > capacity / 2 ? MIN(2 * capacity, capacity_max) : capacity;
}

void oracle_planner_begin(struct oracle_planner *planner, kv_group_set serving, kv_instant now)
{
    KV_ASSERT(planner->phase == ORACLE_PLANNER_SAMPLING && serving.bits != 0);
    planner->trial = (struct oracle_trial){0};
    if (planner->unplanned * KEYS_PER_SAMPLE_PLANNED < planner->key_count && !planner->outdated &&
        !planner->is_spent && planner->serving.bits == serving.bits) {
        return;
    }
    planner->serving = serving;
    planner->begun = now;
    planner->unplanned = 0;
    planner->is_spent = false;
    planner->target_count = 0;
    if (planner->key_count == 0) {
        return;
    }
    planner->purges = planner->key_count == ORACLE_PLANNER_KEYS_MAX;
    planner->forgets = planner->unaged * KEYS_PER_SAMPLE_AGED >= planner->key_count ||
                       planner->purges || planner->pair_count == ORACLE_PLANNER_PAIRS_MAX;
    planner->unaged = planner->forgets ? 0 : planner->unaged;
    resize_keys(planner,
                next_capacity(planner->key_count, planner->key_capacity, ORACLE_PLANNER_KEYS_MAX));
    planner->renumbered = kv_alloc(planner->key_count * sizeof *planner->renumbered);
    planner->aged_count = planner->key_count;
    planner->key_count = 0;
    enter_phase(planner, ORACLE_PLANNER_AGING_KEYS);
}

static void begin_aging_pairs(struct oracle_planner *planner)
{
    planner->purges = planner->pair_count == ORACLE_PLANNER_PAIRS_MAX;
    resize_pairs(planner, next_capacity(planner->pair_count, planner->pair_capacity,
                                        ORACLE_PLANNER_PAIRS_MAX));
    planner->aged_count = planner->pair_count;
    planner->pair_count = 0;
    enter_phase(planner, ORACLE_PLANNER_AGING_PAIRS);
}

static void begin_describing(struct oracle_planner *planner)
{
    const bool balances = planner->relieving_plans == RELIEVING_PLANS_MIN - 1;
    const enum oracle_goal goal = balances ? ORACLE_GOAL_BALANCE : ORACLE_GOAL_COMMUNITIES;
    kv_free(planner->renumbered);
    planner->renumbered = NULL;
    planner->partitioner = oracle_partitioner_new(planner->key_count, planner->pairs,
                                                  planner->pair_count, planner->serving, goal);
    enter_phase(planner, ORACLE_PLANNER_DESCRIBING);
}

static void end_plan(struct oracle_planner *planner)
{
    const bool relieves = oracle_partitioner_relieves(planner->partitioner);
    planner->relieving_plans = relieves ? planner->relieving_plans + 1 : 0;
    oracle_partitioner_destroy(&planner->partitioner);
    enter_phase(planner, ORACLE_PLANNER_SAMPLING);
}

/* Visits the next of `count` entries while the budget lasts. Returns true after the last one. */
static bool visit_entries(struct oracle_planner *planner, uint32_t count, int64_t *budget,
                          void (*visit)(struct oracle_planner *, uint32_t))
{
    for (; planner->position < count && *budget > 0; planner->position++) {
        visit(planner, planner->position);
        *budget -= ENTRY_COST;
    }
    return planner->position == count;
}

static void continue_phase(struct oracle_planner *planner, int64_t *budget)
{
    switch (planner->phase) {
    case ORACLE_PLANNER_AGING_KEYS:
        if (visit_entries(planner, planner->aged_count, budget, age_key)) {
            begin_aging_pairs(planner);
        }
        return;
    case ORACLE_PLANNER_AGING_PAIRS:
        if (visit_entries(planner, planner->aged_count, budget, age_pair)) {
            begin_describing(planner);
        }
        return;
    case ORACLE_PLANNER_DESCRIBING:
        if (visit_entries(planner, planner->key_count, budget, describe_key)) {
            enter_phase(planner, ORACLE_PLANNER_PARTITIONING);
        }
        return;
    case ORACLE_PLANNER_PARTITIONING:
        if (oracle_partitioner_work(planner->partitioner, budget)) {
            enter_phase(planner, ORACLE_PLANNER_TARGETING);
        }
        return;
    case ORACLE_PLANNER_TARGETING:
        if (visit_entries(planner, planner->key_count, budget, target_key)) {
            end_plan(planner);
        }
        return;
    case ORACLE_PLANNER_SAMPLING:
        break;
    }
    KV_UNREACHABLE();
}

bool oracle_planner_work(struct oracle_planner *planner)
{
    int64_t budget = SLICE_COST_MAX;
    while (planner->phase != ORACLE_PLANNER_SAMPLING && budget > 0) {
        continue_phase(planner, &budget);
    }
    return planner->phase == ORACLE_PLANNER_SAMPLING;
}
