/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_partitioner: size-constrained label propagation in levels, followed by a greedy placement.
 *
 *   COUNT -> SUM -> FILL -> WEIGH -> JOIN -> COLLECT -> RANK -> PLACE -> REFINE -> DONE
 *                                     ^---------'
 *
 * Each phase is a loop over pairs, keys or units, and a slice can end after any of them. A unit is
 * a set of keys that decide together: a single key at first, and then a community of the previous
 * level. If the goal is only balance, REFINE follows WEIGH, and begins from the owners. */
#include "oracle/core/oracle_partitioner.h"

#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/base/bytes.h"
#include "multicast/base/limits.h"

/* [W2] Levels of communities, and sweeps over all units in each level and in the refinement. */
#define LEVELS 4
#define SWEEPS 3

/* [W4] A truncated sample stands for an unknown number of keys. The load bound is kept both if it
 * stands for itself and if it stands for this many times as much, and so for all values between. */
#define TRUNCATED_WEIGHT_MAX 4

/* [W4] Partitions are filled to this percentage of the mean load. The rest of the bound is left for
 * the error of the samples. */
#define FILL_PERCENT_MAX 110

/* [W2] A key is drawn to its owner by this part of its samples, so it moves only for a reason. */
#define OWNER_PULL_PART 8

/* Units are ordered by classes of load, eight for each power of two. Unlike a sort, that can be
 * done in slices. */
#define RANK_BITS 3
#define RANKS     (64 << RANK_BITS)

#define NONE      UINT32_MAX

enum phase {
    PHASE_COUNT,   /* pairs: count the edges of each key */
    PHASE_SUM,     /* keys: find where their edges end */
    PHASE_FILL,    /* pairs: write the edges */
    PHASE_WEIGH,   /* keys: estimate their true loads */
    PHASE_JOIN,    /* units: join the best community */
    PHASE_COLLECT, /* keys: communities become the units */
    PHASE_RANK,    /* units: order them */
    PHASE_PLACE,   /* units, by rank: choose a partition */
    PHASE_REFINE,  /* keys: choose a partition again */
    PHASE_DONE,
};

/* The lowest and the highest estimate of a true load. */
struct load {
    uint64_t low;
    uint64_t high;
};

struct key {
    struct oracle_vertex vertex;
    struct load load;
    uint32_t first_edge; /* the key's edges end where those of the next key begin */
    uint32_t next;       /* in its unit, or NONE */
};

struct edge {
    uint32_t key;
    uint32_t count;
};

struct community {
    struct load load;
    uint64_t shared; /* pairs with the unit that is choosing; 0 between choices */
};

struct oracle_partitioner {
    kv_group_set serving;
    enum oracle_goal goal;
    const struct oracle_pair *pairs;
    uint32_t pair_count;
    uint32_t key_count;

    enum phase phase;
    uint32_t position; /* in the loop of the phase */
    uint32_t sweep;
    uint32_t level;
    bool changed; /* a unit has changed its community in this sweep */

    struct key *keys;
    struct edge *edges;
    uint32_t *community_of; /* by key */
    uint8_t *place_of;      /* by key; 0 until it is placed */
    struct community *communities;
    uint32_t *neighbours; /* the communities whose `shared` is not 0 */
    uint32_t *units;      /* the first key of each, or NONE */
    uint32_t *next_in_rank;
    uint32_t ranks[RANKS]; /* the first unit of each, or NONE; the heaviest rank is 0 */

    struct load total;
    struct load present[KV_GROUPS_MAX];
    struct load unmoved[KV_GROUPS_MAX]; /* the part of `present` that no plan has put there */
    struct load planned[KV_GROUPS_MAX]; /* entry 0 has the keys that are not placed yet */
    bool rejected;                      /* the placement would break PG2, so every key stays */
};

/* ---- Loads ---- */

static void load_add(struct load *sum, struct load load)
{
    sum->low += load.low;
    sum->high += load.high;
}

static void load_subtract(struct load *sum, struct load load)
{
    KV_ASSERT(sum->low >= load.low && sum->high >= load.high);
    sum->low -= load.low;
    sum->high -= load.high;
}

static bool is_within(struct load load, struct load limit)
{
    return load.low <= limit.low && load.high <= limit.high;
}

static bool fits(struct load load, struct load more, struct load limit)
{
    load_add(&load, more);
    return is_within(load, limit);
}

static struct load percent_of_mean(const struct oracle_partitioner *partitioner, uint64_t percent)
{
    const uint64_t divisor = 100 * (uint64_t)kv_group_set_count(partitioner->serving);
    KV_ASSERT(divisor > 0);
    return (struct load){.low = partitioner->total.low * percent / divisor,
                         .high = partitioner->total.high * percent / divisor};
}

/* [W4] A partition that is above the bound already must not get worse. */
static bool keeps_load_bound(const struct oracle_partitioner *partitioner)
{
    const struct load bound = percent_of_mean(partitioner, ORACLE_LOAD_PERCENT_MAX);
    for (uint32_t group = 1; group < KV_GROUPS_MAX; group++) {
        const struct load planned = partitioner->planned[group];
        const struct load present = partitioner->present[group];
        if ((planned.low > bound.low && planned.low > present.low) ||
            (planned.high > bound.high && planned.high > present.high)) {
            return false;
        }
    }
    return true;
}

/* ---- The graph ---- */

struct oracle_partitioner *oracle_partitioner_new(uint32_t key_count,
                                                  const struct oracle_pair *pairs,
                                                  uint32_t pair_count, kv_group_set serving,
                                                  enum oracle_goal goal)
{
    KV_ASSERT(serving.bits != 0 && !kv_group_set_has(serving, KV_GROUP_ORACLE));
    struct oracle_partitioner *partitioner = kv_alloc_zero(1, sizeof *partitioner);
    const size_t size = (size_t)key_count + 1; /* The last key only marks the end of the edges. */
    partitioner->serving = serving;
    partitioner->goal = goal;
    partitioner->pairs = pairs;
    partitioner->pair_count = pair_count;
    partitioner->key_count = key_count;
    partitioner->keys = kv_alloc_zero(size, sizeof *partitioner->keys);
    partitioner->edges = kv_alloc((2 * (size_t)pair_count + 1) * sizeof *partitioner->edges);
    partitioner->community_of = kv_alloc(size * sizeof *partitioner->community_of);
    partitioner->place_of = kv_alloc(size * sizeof *partitioner->place_of);
    partitioner->communities = kv_alloc(size * sizeof *partitioner->communities);
    partitioner->neighbours = kv_alloc(size * sizeof *partitioner->neighbours);
    partitioner->units = kv_alloc(size * sizeof *partitioner->units);
    partitioner->next_in_rank = kv_alloc(size * sizeof *partitioner->next_in_rank);
    memset(partitioner->ranks, 0xff, sizeof partitioner->ranks);
    return partitioner;
}

void oracle_partitioner_destroy(struct oracle_partitioner **partitioner)
{
    struct oracle_partitioner *old = *partitioner;
    if (old == NULL) {
        return;
    }
    kv_free(old->keys);
    kv_free(old->edges);
    kv_free(old->community_of);
    kv_free(old->place_of);
    kv_free(old->communities);
    kv_free(old->neighbours);
    kv_free(old->units);
    kv_free(old->next_in_rank);
    kv_free(old);
    *partitioner = NULL;
}

void oracle_partitioner_set_key(struct oracle_partitioner *partitioner, uint32_t key,
                                struct oracle_vertex vertex)
{
    KV_ASSERT(partitioner->phase == PHASE_COUNT && partitioner->position == 0);
    KV_ASSERT(key < partitioner->key_count);
    KV_ASSERT(vertex.owner != 0 && vertex.owner < KV_GROUPS_MAX);
    partitioner->keys[key] = (struct key){.vertex = vertex, .next = NONE};
}

static void count_edges(struct oracle_partitioner *partitioner, const struct oracle_pair *pair)
{
    partitioner->keys[pair->keys[0]].first_edge++;
    partitioner->keys[pair->keys[1]].first_edge++;
}

/* A key's edges are written from their end backwards, which leaves `first_edge` at the first. */
static void fill_edges(struct oracle_partitioner *partitioner, const struct oracle_pair *pair)
{
    for (int side = 0; side < 2; side++) {
        struct key *key = &partitioner->keys[pair->keys[side]];
        key->first_edge--;
        partitioner->edges[key->first_edge] = (struct edge){pair->keys[1 - side], pair->count};
    }
}

static double truncated_share(const struct oracle_vertex *vertex)
{
    return vertex->load == 0 ? 0 : (double)vertex->truncated_load / (double)vertex->load;
}

/* [W4] Truncated samples are few, and may always miss the same keys of a command. So the share of
 * a key's load that they stand for is taken from its partners. Returns the cost. */
static uint32_t weigh_key(struct oracle_partitioner *partitioner, uint32_t number)
{
    struct key *key = &partitioner->keys[number];
    const struct oracle_vertex *vertex = &key->vertex;
    const uint32_t end = partitioner->keys[number + 1].first_edge;
    double shares = truncated_share(vertex);
    double weights = 1;
    for (uint32_t i = key->first_edge; i < end; i++) {
        const struct edge edge = partitioner->edges[i];
        shares += edge.count * truncated_share(&partitioner->keys[edge.key].vertex);
        weights += edge.count;
    }
    const double unseen = (double)vertex->load * shares / weights * (TRUNCATED_WEIGHT_MAX - 1);
    key->load = (struct load){.low = vertex->load, .high = vertex->load + (uint64_t)unseen};
    return end - key->first_edge;
}

/* A key begins as a unit and a community of its own, and is placed only if it is to stay. */
static void enter_key(struct oracle_partitioner *partitioner, uint32_t number)
{
    const struct key *key = &partitioner->keys[number];
    const bool stays = !key->vertex.movable || partitioner->goal == ORACLE_GOAL_BALANCE;
    const uint8_t place = stays ? key->vertex.owner : 0;
    partitioner->units[number] = number;
    partitioner->community_of[number] = number;
    partitioner->communities[number] = (struct community){.load = key->load};
    partitioner->place_of[number] = place;
    load_add(&partitioner->total, key->load);
    load_add(&partitioner->present[key->vertex.owner], key->load);
    load_add(&partitioner->planned[place], key->load);
    if (!key->vertex.moved) {
        load_add(&partitioner->unmoved[key->vertex.owner], key->load);
    }
}

/* ---- Communities ---- */

/* The inputs to a unit's choice of a community or a partition. */
struct choice {
    struct load load;
    uint64_t pairs;
    uint32_t neighbour_count;
    uint32_t cost;
};

static void set_community(struct oracle_partitioner *partitioner, uint32_t first,
                          uint32_t community)
{
    for (uint32_t key = first; key != NONE; key = partitioner->keys[key].next) {
        partitioner->community_of[key] = community;
    }
}

/* Sets `shared` of the communities that have pairs with a unit, which itself is in none. */
static struct choice find_neighbours(struct oracle_partitioner *partitioner, uint32_t first)
{
    const struct key *keys = partitioner->keys;
    struct choice choice = {0};
    for (uint32_t key = first; key != NONE; key = keys[key].next) {
        load_add(&choice.load, keys[key].load);
        choice.cost += 1 + keys[key + 1].first_edge - keys[key].first_edge;
        for (uint32_t i = keys[key].first_edge; i < keys[key + 1].first_edge; i++) {
            const struct edge edge = partitioner->edges[i];
            const uint32_t other = partitioner->community_of[edge.key];
            choice.pairs += edge.count;
            if (other == NONE) {
                continue;
            }
            if (partitioner->communities[other].shared == 0) {
                partitioner->neighbours[choice.neighbour_count++] = other;
            }
            partitioner->communities[other].shared += edge.count;
        }
    }
    return choice;
}

/* [W2] A unit joins the community with which it shares the most pairs beyond chance. Chance is
 * estimated from the community's load, because an estimate from its pairs merges unrelated light
 * communities. Returns the cost. */
static uint32_t join_community(struct oracle_partitioner *partitioner, uint32_t first)
{
    struct community *communities = partitioner->communities;
    const uint32_t old = partitioner->community_of[first];
    const struct load mean = percent_of_mean(partitioner, 100);
    set_community(partitioner, first, NONE);
    const struct choice choice = find_neighbours(partitioner, first);
    const double chance = (double)choice.pairs / (double)(partitioner->total.low + 1);
    load_subtract(&communities[old].load, choice.load);

    uint32_t best = old;
    double best_gain = (double)communities[old].shared - chance * (double)communities[old].load.low;
    for (uint32_t i = 0; i < choice.neighbour_count; i++) {
        struct community *other = &communities[partitioner->neighbours[i]];
        const double gain = (double)other->shared - chance * (double)other->load.low;
        if (gain > best_gain && fits(other->load, choice.load, mean)) {
            best = partitioner->neighbours[i];
            best_gain = gain;
        }
        other->shared = 0;
    }
    load_add(&communities[best].load, choice.load);
    set_community(partitioner, first, best);
    if (best != old) {
        partitioner->changed = true;
    }
    return choice.cost;
}

static void collect_key(struct oracle_partitioner *partitioner, uint32_t key)
{
    uint32_t *first = &partitioner->units[partitioner->community_of[key]];
    partitioner->keys[key].next = *first;
    *first = key;
}

/* ---- Placement ---- */

static uint32_t rank_of(uint64_t load)
{
    uint32_t halvings = 0;
    for (; load >= (2u << RANK_BITS); load /= 2) {
        halvings++;
    }
    return RANKS - 1 - ((halvings << RANK_BITS) + (uint32_t)load);
}

/* [W2] The units with the most load in one partition choose first. Thus few keys move, and the
 * light units fill the gaps. Returns the cost. */
static uint32_t rank_unit(struct oracle_partitioner *partitioner, uint32_t unit)
{
    uint64_t owned[KV_GROUPS_MAX] = {0};
    uint64_t most = 0;
    uint32_t cost = 0;
    for (uint32_t key = partitioner->units[unit]; key != NONE; key = partitioner->keys[key].next) {
        const struct oracle_vertex *vertex = &partitioner->keys[key].vertex;
        owned[vertex->owner] += vertex->load;
        most = owned[vertex->owner] > most ? owned[vertex->owner] : most;
        cost++;
    }
    const uint32_t rank = rank_of(most);
    partitioner->next_in_rank[unit] = partitioner->ranks[rank];
    partitioner->ranks[rank] = unit;
    return cost;
}

/* Adds up how strongly each partition draws the movable keys of a unit. */
static struct choice find_pulls(const struct oracle_partitioner *partitioner, uint32_t first,
                                uint64_t pulls[KV_GROUPS_MAX])
{
    const struct key *keys = partitioner->keys;
    struct choice choice = {.cost = (uint32_t)kv_group_set_count(partitioner->serving)};
    for (uint32_t key = first; key != NONE; key = keys[key].next) {
        const struct oracle_vertex *vertex = &keys[key].vertex;
        choice.cost += 1 + keys[key + 1].first_edge - keys[key].first_edge;
        if (!vertex->movable) {
            continue;
        }
        load_add(&choice.load, keys[key].load);
        pulls[vertex->owner] += 1 + vertex->samples / OWNER_PULL_PART;
        for (uint32_t i = keys[key].first_edge; i < keys[key + 1].first_edge; i++) {
            const struct edge edge = partitioner->edges[i];
            const uint8_t place = partitioner->place_of[edge.key];
            pulls[place] += edge.count;
            choice.pairs += place != 0 ? edge.count : 0;
        }
    }
    return choice;
}

/* [W2, W4] Returns the partition with room that draws most beyond chance, or 0 if none has room. */
static uint8_t best_partition(const struct oracle_partitioner *partitioner,
                              const struct choice *choice, const uint64_t pulls[KV_GROUPS_MAX])
{
    const struct load bound = percent_of_mean(partitioner, FILL_PERCENT_MAX);
    const uint64_t placed = partitioner->total.low - partitioner->planned[0].low;
    const double chance = (double)choice->pairs / (double)(placed + 1);
    uint8_t best = 0;
    double best_gain = 0;
    for (kv_group_set left = partitioner->serving; left.bits != 0;) {
        const uint8_t group = (uint8_t)kv_group_set_take(&left).value;
        const struct load load = partitioner->planned[group];
        const double gain = (double)pulls[group] - chance * (double)load.low;
        if (fits(load, choice->load, bound) && (best == 0 || gain > best_gain)) {
            best = group;
            best_gain = gain;
        }
    }
    return best;
}

/* Puts a key into a partition, or into none if `place` is 0, unless it cannot move. */
static void set_place(struct oracle_partitioner *partitioner, uint32_t key, uint8_t place)
{
    const struct oracle_vertex *vertex = &partitioner->keys[key].vertex;
    if (vertex->movable) {
        load_subtract(&partitioner->planned[partitioner->place_of[key]],
                      partitioner->keys[key].load);
        load_add(&partitioner->planned[place], partitioner->keys[key].load);
        partitioner->place_of[key] = place;
    }
}

static uint8_t emptiest_partition(const struct oracle_partitioner *partitioner)
{
    uint8_t best = 0;
    for (kv_group_set left = partitioner->serving; left.bits != 0;) {
        const uint8_t group = (uint8_t)kv_group_set_take(&left).value;
        if (best == 0 || partitioner->planned[group].high < partitioner->planned[best].high) {
            best = group;
        }
    }
    return best;
}

/* Cuts a unit that fits nowhere into few pieces, by filling the emptiest partitions. The refinement
 * improves the cut. A key that fits nowhere stays, and takes its room before lighter units do. */
static void split_unit(struct oracle_partitioner *partitioner, uint32_t first)
{
    const struct load bound = percent_of_mean(partitioner, FILL_PERCENT_MAX);
    uint8_t place = emptiest_partition(partitioner);
    for (uint32_t key = first; key != NONE; key = partitioner->keys[key].next) {
        const struct oracle_vertex *vertex = &partitioner->keys[key].vertex;
        if (!fits(partitioner->planned[place], partitioner->keys[key].load, bound)) {
            place = emptiest_partition(partitioner);
        }
        const bool has_room = fits(partitioner->planned[place], partitioner->keys[key].load, bound);
        set_place(partitioner, key, has_room ? place : vertex->owner);
    }
}

/* Returns the cost. */
static uint32_t place_unit(struct oracle_partitioner *partitioner, uint32_t first)
{
    uint64_t pulls[KV_GROUPS_MAX] = {0};
    const struct choice choice = find_pulls(partitioner, first, pulls);
    const uint8_t place = best_partition(partitioner, &choice, pulls);
    if (place == 0) {
        split_unit(partitioner, first);
        return choice.cost;
    }
    for (uint32_t key = first; key != NONE; key = partitioner->keys[key].next) {
        set_place(partitioner, key, place);
    }
    return choice.cost;
}

/* [W4] A partition that is too full first gives up the keys that lose least by leaving: those that
 * another partition draws half as strongly, then an eighth as strongly, and then any. */
static bool is_spared(const struct oracle_partitioner *partitioner, uint64_t owner_pull,
                      uint64_t other_pull)
{
    return partitioner->goal == ORACLE_GOAL_BALANCE && partitioner->sweep + 1 < SWEEPS &&
           owner_pull > other_pull << (1 + 2 * partitioner->sweep);
}

/* [W2] A single key leaves its owner only if another partition is clearly better: by a quarter and
 * half a sample. Returns the cost. */
static uint32_t refine_key(struct oracle_partitioner *partitioner, uint32_t key)
{
    const uint8_t owner = partitioner->keys[key].vertex.owner;
    uint64_t pulls[KV_GROUPS_MAX] = {0};
    partitioner->keys[key].next = NONE;
    set_place(partitioner, key, 0);
    const struct choice choice = find_pulls(partitioner, key, pulls);
    pulls[owner] += pulls[owner] / 4 + ORACLE_SAMPLE / 2;
    const uint8_t place = best_partition(partitioner, &choice, pulls);
    const bool stays = place == 0 || is_spared(partitioner, pulls[owner], pulls[place]);
    set_place(partitioner, key, stays ? owner : place);
    return choice.cost;
}

/* Places the next unit of the current rank, or goes on to the next rank. Returns the cost. */
static uint32_t place_next_unit(struct oracle_partitioner *partitioner)
{
    const uint32_t unit = partitioner->ranks[partitioner->position];
    if (unit == NONE) {
        partitioner->position++;
        return 1;
    }
    partitioner->ranks[partitioner->position] = partitioner->next_in_rank[unit];
    return place_unit(partitioner, partitioner->units[unit]);
}

/* ---- Phases ---- */

static uint32_t phase_length(const struct oracle_partitioner *partitioner)
{
    switch (partitioner->phase) {
    case PHASE_COUNT:
    case PHASE_FILL:
        return partitioner->pair_count;
    case PHASE_SUM:
    case PHASE_WEIGH:
    case PHASE_JOIN:
    case PHASE_COLLECT:
    case PHASE_RANK:
    case PHASE_REFINE:
        return partitioner->key_count;
    case PHASE_PLACE:
        return RANKS;
    case PHASE_DONE:
        break;
    }
    KV_UNREACHABLE();
}

/* Runs one iteration of the phase's loop, and returns its cost. */
static uint32_t step(struct oracle_partitioner *partitioner)
{
    const uint32_t i = partitioner->position;
    uint32_t cost = 1;
    switch (partitioner->phase) {
    case PHASE_COUNT:
        count_edges(partitioner, &partitioner->pairs[i]);
        break;
    case PHASE_SUM:
        partitioner->keys[i + 1].first_edge += partitioner->keys[i].first_edge;
        break;
    case PHASE_FILL:
        fill_edges(partitioner, &partitioner->pairs[i]);
        break;
    case PHASE_WEIGH:
        cost += weigh_key(partitioner, i);
        enter_key(partitioner, i);
        break;
    case PHASE_JOIN:
        if (partitioner->units[i] != NONE) {
            cost += join_community(partitioner, partitioner->units[i]);
        }
        break;
    case PHASE_COLLECT:
        collect_key(partitioner, i);
        break;
    case PHASE_RANK:
        if (partitioner->units[i] != NONE) {
            cost += rank_unit(partitioner, i);
        }
        break;
    case PHASE_PLACE:
        return place_next_unit(partitioner);
    case PHASE_REFINE:
        cost += refine_key(partitioner, i);
        break;
    case PHASE_DONE:
        KV_UNREACHABLE();
    }
    partitioner->position++;
    return cost;
}

static enum phase end_join_sweep(struct oracle_partitioner *partitioner)
{
    const bool changed = partitioner->changed;
    partitioner->changed = false;
    partitioner->sweep++;
    if (changed && partitioner->sweep < SWEEPS) {
        return PHASE_JOIN;
    }
    partitioner->sweep = 0;
    partitioner->level++;
    memset(partitioner->units, 0xff, partitioner->key_count * sizeof *partitioner->units);
    return PHASE_COLLECT;
}

static void check_result(const struct oracle_partitioner *partitioner)
{
    struct load loads[KV_GROUPS_MAX] = {0};
    const struct load bound = percent_of_mean(partitioner, ORACLE_LOAD_PERCENT_MAX);
    for (uint32_t key = 0; key < partitioner->key_count; key++) {
        const struct oracle_vertex *vertex = &partitioner->keys[key].vertex;
        const uint8_t place = partitioner->rejected ? vertex->owner : partitioner->place_of[key];
        const bool serves = kv_group_set_has(partitioner->serving, (kv_group_id){place});
        /* [PG1] Only movable keys move, to serving partitions. */
        KV_ASSERT(place == vertex->owner || (vertex->movable && serves));
        load_add(&loads[place], partitioner->keys[key].load);
    }
    for (uint32_t group = 1; group < KV_GROUPS_MAX; group++) {
        const struct load present = partitioner->present[group];
        /* [PG2] No load rises above the bound. */
        KV_ASSERT(loads[group].low <= bound.low || loads[group].low <= present.low);
        /* [PG2] No load rises above the bound. */
        KV_ASSERT(loads[group].high <= bound.high || loads[group].high <= present.high);
    }
}

static enum phase end_refine_sweep(struct oracle_partitioner *partitioner)
{
    partitioner->sweep++;
    if (partitioner->sweep < SWEEPS) {
        return PHASE_REFINE;
    }
    /* A key that fits nowhere stays with its owner, which may have been given other keys. */
    partitioner->rejected = !keeps_load_bound(partitioner);
    check_result(partitioner);
    return PHASE_DONE;
}

/* Ends a phase whose loop is complete, and returns the next one. */
static enum phase end_phase(struct oracle_partitioner *partitioner)
{
    switch (partitioner->phase) {
    case PHASE_COUNT:
        return PHASE_SUM;
    case PHASE_SUM:
        return PHASE_FILL;
    case PHASE_FILL:
        return PHASE_WEIGH;
    case PHASE_WEIGH:
        return partitioner->goal == ORACLE_GOAL_BALANCE ? PHASE_REFINE : PHASE_JOIN;
    case PHASE_JOIN:
        return end_join_sweep(partitioner);
    case PHASE_COLLECT:
        return partitioner->level < LEVELS ? PHASE_JOIN : PHASE_RANK;
    case PHASE_RANK:
        return PHASE_PLACE;
    case PHASE_PLACE:
        return PHASE_REFINE;
    case PHASE_REFINE:
        return end_refine_sweep(partitioner);
    case PHASE_DONE:
        break;
    }
    KV_UNREACHABLE();
}

bool oracle_partitioner_work(struct oracle_partitioner *partitioner, int64_t *budget)
{
    while (partitioner->phase != PHASE_DONE && *budget > 0) {
        if (partitioner->position < phase_length(partitioner)) {
            *budget -= step(partitioner);
        } else {
            partitioner->phase = end_phase(partitioner);
            partitioner->position = 0;
        }
    }
    return partitioner->phase == PHASE_DONE;
}

uint8_t oracle_partitioner_target(const struct oracle_partitioner *partitioner, uint32_t key)
{
    KV_ASSERT(partitioner->phase == PHASE_DONE && key < partitioner->key_count);
    const uint8_t place = partitioner->place_of[key];
    return partitioner->rejected || place == partitioner->keys[key].vertex.owner ? 0 : place;
}

uint32_t oracle_partitioner_community(const struct oracle_partitioner *partitioner, uint32_t key)
{
    KV_ASSERT(partitioner->phase == PHASE_DONE && key < partitioner->key_count);
    return partitioner->community_of[key];
}

bool oracle_partitioner_relieves(const struct oracle_partitioner *partitioner)
{
    KV_ASSERT(partitioner->phase == PHASE_DONE);
    const struct load bound = percent_of_mean(partitioner, ORACLE_LOAD_PERCENT_MAX);
    for (uint32_t group = 1; group < KV_GROUPS_MAX && !partitioner->rejected; group++) {
        if (!is_within(partitioner->present[group], bound) &&
            is_within(partitioner->unmoved[group], bound) &&
            is_within(partitioner->planned[group], bound)) {
            return true;
        }
    }
    return false;
}
