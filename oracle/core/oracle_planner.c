/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_planner: see the header.
 *
 * 1. The keys of the strongest pairs are joined into bunches, as long as a bunch stays small beside a partition.
 * 2. One bunch after the other goes where most of it and of its partners are, if there is room.
 * 3. Any counts have pairs that chance has made. So a plan is tried on the commands that come behind it, and only those decide. */
#include "oracle/core/oracle_planner.h"

#include <string.h>

#include "multicast/base/limits.h"

/* What one sighting counts; each plan forgets a part of all counts, and what is below a quarter of one. */
#define SIGHTING       256u
#define FORGOTTEN_PART 20

/* Strengths of pairs that are told apart, in halves of a sighting. */
#define STRENGTHS 256u

/* [W2, W4] Bunches in a partition at least, and its load at most, in percent of the mean. */
#define BUNCHES_MIN      8
#define LOAD_PERCENT_MAX 115

/* Of the keys of one command each is paired with so many of the next ones: work grows with the keys, not with their square. */
#define PARTNERS_MAX 4

/* [W3] After its first move; twice as long after each further one, so many times. */
#define REST_US            UINT64_C(60000000)
#define REST_DOUBLINGS_MAX 10

#define SLOTS              ((size_t)2 * ORACLE_PLANNER_PAIRS_MAX)
#define NONE               UINT32_MAX

struct oracle_pair {
    uint32_t keys[2]; /* ascending */
    uint32_t count;
};

/* A key while a plan is made; the one that is its own `root` speaks for its bunch. */
struct vertex {
    uint32_t root;
    uint32_t next; /* in the ring of its bunch */
    uint32_t
        first_end; /* of the pairs that lead out of the bunch: 2 * pair + which key is the other one */
    uint64_t load; /* of the bunch */
};

struct plan {
    struct oracle_planner *planner;
    kv_group_set serving;
    kv_instant now;
    struct vertex *vertices;
    uint32_t *next; /* of pairs of one strength; later, of ends */
    uint64_t loads[KV_GROUPS_MAX];
    uint64_t mean;
};

/* ---- Counting ---- */

void oracle_planner_clear(struct oracle_planner *planner)
{
    HASH_CLEAR(hh, planner->by_key);
    for (uint32_t i = 0; i < planner->key_count; i++) {
        kv_free(planner->keys[i]);
    }
    kv_free(planner->keys);
    kv_free(planner->pairs);
    kv_free(planner->slots);
    *planner = (struct oracle_planner){0};
}

struct oracle_planned *oracle_planner_key(struct oracle_planner *planner, kv_slice key)
{
    struct oracle_planned *planned = NULL;
    HASH_FIND(hh, planner->by_key, key.data, key.size, planned);
    if (planned != NULL || planner->key_count == ORACLE_PLANNER_KEYS_MAX) {
        return planned;
    }
    if (planner->keys == NULL) {
        planner->keys = kv_alloc_zero(ORACLE_PLANNER_KEYS_MAX, sizeof(struct oracle_planned *));
        planner->pairs = kv_alloc_zero(ORACLE_PLANNER_PAIRS_MAX, sizeof *planner->pairs);
        planner->slots = kv_alloc_zero(SLOTS, sizeof *planner->slots);
    }
    planned = kv_alloc_zero(1, sizeof *planned + key.size);
    memcpy(planned->key, key.data, key.size);
    planned->number = planner->key_count++;
    planner->keys[planned->number] = planned;
    HASH_ADD_KEYPTR(hh, planner->by_key, planned->key, key.size, planned);
    return planned;
}

static void count_pair(struct oracle_planner *planner, uint32_t a, uint32_t b, uint32_t count)
{
    const struct oracle_pair pair = {{a < b ? a : b, a < b ? b : a}, count};
    const uint64_t both = (uint64_t)pair.keys[0] * ORACLE_PLANNER_KEYS_MAX + pair.keys[1];
    size_t slot = (both * UINT64_C(0x9e3779b97f4a7c15) >> 45) % SLOTS;
    for (; planner->slots[slot] != 0; slot = (slot + 1) % SLOTS) {
        struct oracle_pair *known = &planner->pairs[planner->slots[slot] - 1];
        if (memcmp(known->keys, pair.keys, sizeof pair.keys) == 0) {
            known->count += count;
            return;
        }
    }
    if (planner->pair_count < ORACLE_PLANNER_PAIRS_MAX) {
        planner->pairs[planner->pair_count++] = pair;
        planner->slots[slot] = planner->pair_count;
    }
}

static uint8_t place_after(const struct oracle_planned *planned)
{
    return planned->target != 0 ? planned->target : planned->owner;
}

void oracle_planner_see(struct oracle_planner *planner, struct oracle_planned *const *keys,
                        uint32_t count)
{
    struct oracle_trial *trial = &planner->trial;
    kv_group_set before = {0};
    kv_group_set after = {0};
    for (uint32_t i = 0; i < count; i++) {
        keys[i]->load += SIGHTING;
        before.bits |= UINT64_C(1) << keys[i]->owner;
        after.bits |= UINT64_C(1) << place_after(keys[i]);
        for (uint32_t j = i + 1; j < count && j <= i + PARTNERS_MAX; j++) {
            count_pair(planner, keys[i]->number, keys[j]->number, SIGHTING);
        }
    }
    const int64_t saved = kv_group_set_count(before) - kv_group_set_count(after);
    trial->commands++;
    trial->crossing += kv_group_set_count(before) > 1;
    trial->crossing_after += kv_group_set_count(after) > 1;
    trial->saved += saved;
    trial->squares += (uint64_t)(saved * saved);
}

/* A visit in a hundred commands, and five standard deviations. */
bool oracle_trial_is_good(const struct oracle_trial *trial)
{
    return trial->saved * 100 > (int64_t)trial->commands &&
           (uint64_t)(trial->saved * trial->saved) > 25 * trial->squares;
}

void oracle_planned_moved(struct oracle_planned *planned, kv_group_id to, kv_instant now)
{
    planned->owner = (uint8_t)to.value;
    planned->rests_until = kv_instant_add(now, REST_US << planned->moves);
    planned->moves =
        planned->moves < REST_DOUBLINGS_MAX ? (uint8_t)(planned->moves + 1) : planned->moves;
}

/* A table that is full keeps only what was seen twice. */
static void forget(struct oracle_planner *planner, kv_instant now)
{
    const uint32_t keys = planner->key_count;
    const uint32_t pairs = planner->pair_count;
    const uint32_t least_load = keys == ORACLE_PLANNER_KEYS_MAX ? SIGHTING : SIGHTING / 4;
    const uint32_t least_count = pairs == ORACLE_PLANNER_PAIRS_MAX ? SIGHTING : SIGHTING / 4;
    uint32_t *numbers = kv_alloc_zero(keys, sizeof *numbers);
    planner->key_count = planner->pair_count = 0;
    for (uint32_t i = 0; i < keys && planner->by_key != NULL; i++) {
        struct oracle_planned *planned = planner->keys[i];
        planned->load -= planned->load / FORGOTTEN_PART;
        planned->target = 0;
        if (planned->load < least_load && kv_instant_reached(planned->rests_until, now)) {
            numbers[i] = NONE;
            HASH_DELETE(hh, planner->by_key, planned);
            kv_free(planned);
        } else {
            numbers[i] = planned->number = planner->key_count++;
            planner->keys[planned->number] = planned;
        }
    }
    memset(planner->slots, 0, SLOTS * sizeof *planner->slots);
    for (uint32_t i = 0; i < pairs; i++) {
        const struct oracle_pair pair = planner->pairs[i];
        if (pair.count > least_count && numbers[pair.keys[0]] != NONE &&
            numbers[pair.keys[1]] != NONE) {
            count_pair(planner, numbers[pair.keys[0]], numbers[pair.keys[1]],
                       pair.count - pair.count / FORGOTTEN_PART);
        }
    }
    kv_free(numbers);
}

/* ---- Planning ---- */

static struct vertex *bunch_of(const struct plan *plan, uint32_t key)
{
    struct vertex *vertices = plan->vertices;
    while (vertices[key].root != key) {
        vertices[key].root = vertices[vertices[key].root].root;
        key = vertices[key].root;
    }
    return &vertices[key];
}

static void join(const struct plan *plan, const struct oracle_pair *pair)
{
    struct vertex *a = bunch_of(plan, pair->keys[0]);
    struct vertex *b = bunch_of(plan, pair->keys[1]);
    if (a != b && a->load + b->load <= plan->mean / BUNCHES_MIN) {
        const uint32_t next = a->next;
        a->next = b->next;
        b->next = next;
        a->load += b->load;
        b->root = a->root;
    }
}

static void make_bunches(const struct plan *plan)
{
    const struct oracle_planner *planner = plan->planner;
    uint32_t first[STRENGTHS];
    memset(first, 0xff, sizeof first);
    for (uint32_t i = 0; i < planner->pair_count; i++) {
        const uint32_t halves = planner->pairs[i].count / (SIGHTING / 2);
        const uint32_t strength = halves < STRENGTHS ? halves : STRENGTHS - 1;
        plan->next[i] = first[strength];
        first[strength] = i;
    }
    for (uint32_t strength = STRENGTHS - 1; strength >= 2;
         strength--) { /* one sighting is less by now */
        for (uint32_t i = first[strength]; i != NONE; i = plan->next[i]) {
            join(plan, &planner->pairs[i]);
        }
    }
    for (uint32_t end = 0; end < 2 * planner->pair_count; end++) {
        const struct oracle_pair *pair = &planner->pairs[end / 2];
        struct vertex *bunch = bunch_of(plan, pair->keys[1 - end % 2]);
        if (bunch != bunch_of(plan, pair->keys[end % 2])) {
            plan->next[end] = bunch->first_end;
            bunch->first_end = end;
        }
    }
}

static bool may_move(const struct plan *plan, const struct oracle_planned *planned)
{
    return !planned->fixed && kv_instant_reached(planned->rests_until, plan->now);
}

/* 0: nowhere is room. Keys that have to stay pull harder than those that would only like to. */
static uint8_t best_partition(const struct plan *plan, const struct vertex *bunch)
{
    const struct oracle_planner *planner = plan->planner;
    uint64_t pull[KV_GROUPS_MAX] = {0};
    uint64_t there[KV_GROUPS_MAX] = {0};
    uint32_t key = bunch->root;
    uint8_t best = 0;
    do {
        const struct oracle_planned *planned = planner->keys[key];
        there[planned->owner] += planned->load;
        pull[planned->owner] += may_move(plan, planned) ? planned->load / 8 : planned->load;
        key = plan->vertices[key].next;
    } while (key != bunch->root);
    for (uint32_t end = bunch->first_end; end != NONE; end = plan->next[end]) {
        const struct oracle_pair *pair = &planner->pairs[end / 2];
        pull[place_after(planner->keys[pair->keys[end % 2]])] += pair->count;
    }
    for (kv_group_set left = plan->serving; left.bits != 0;) {
        const uint8_t g = (uint8_t)kv_group_set_take(&left).value;
        const uint64_t comes = bunch->load - there[g];
        const bool room =
            comes == 0 || 100 * (plan->loads[g] + comes) <= LOAD_PERCENT_MAX * plan->mean;
        pull[g] += comes == 0 ? pull[g] / 2 + UINT64_C(3) * SIGHTING : 0; /* [W3] */
        best = room && pull[g] > pull[best] ? g : best;
    }
    return best;
}

static uint32_t place_bunch(struct plan *plan, const struct vertex *bunch)
{
    const uint8_t best = best_partition(plan, bunch);
    uint32_t key = bunch->root;
    uint32_t moves = 0;
    do {
        struct oracle_planned *planned = plan->planner->keys[key];
        if (best != 0 && planned->owner != best && may_move(plan, planned)) {
            plan->loads[planned->owner] -= planned->load;
            plan->loads[best] += planned->load;
            planned->target = best;
            moves++;
        }
        key = plan->vertices[key].next;
    } while (key != bunch->root);
    return moves;
}

uint32_t oracle_planner_plan(struct oracle_planner *planner, kv_group_set serving, kv_instant now)
{
    struct plan plan = {.planner = planner, .serving = serving, .now = now};
    const int partitions = kv_group_set_count(serving);
    uint32_t moves = 0;
    planner->trial = (struct oracle_trial){0};
    if (planner->key_count == 0 || partitions == 0) {
        return 0;
    }
    forget(planner, now);
    plan.vertices = kv_alloc_zero(planner->key_count + 1, sizeof *plan.vertices);
    plan.next = kv_alloc_zero(planner->pair_count + 1, 2 * sizeof *plan.next);
    for (uint32_t i = 0; i < planner->key_count; i++) {
        const struct oracle_planned *planned = planner->keys[i];
        plan.vertices[i] =
            (struct vertex){.root = i, .next = i, .first_end = NONE, .load = planned->load};
        plan.loads[planned->owner] += planned->load;
        plan.mean += planned->load;
    }
    plan.mean /= (uint64_t)partitions;
    make_bunches(&plan);
    for (uint32_t i = 0; i < planner->key_count; i++) {
        moves += plan.vertices[i].root == i ? place_bunch(&plan, &plan.vertices[i]) : 0;
    }
    kv_free(plan.vertices);
    kv_free(plan.next);
    return moves;
}
