/* SPDX-License-Identifier: Apache-2.0 */
/* Days of `kvctl partition even --every 20m`, on 2 to 16 partitions. Each round's load meets the
 * homes that the rounds before it have chosen, and is compared with the homes of the start.
 * More KV_SEEDS make more clusters. With KV_FIGURES, this prints a table of the peaks. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "tests/support/cases.h"
#include "tests/unit/balance/tenants.h"

#define ROUNDS       72
#define NIGHT_FROM   24 /* The night lasts from this round to the next one. */
#define NIGHT_UNTIL  48
#define SHIFT_AT     30
#define IMPORT_UNTIL 3
#define JOB_ROUNDS   3
#define JOB_TENANTS  10

/* The balancer's first plans make up for the hashes, so what they move is counted apart. */
#define SETTLED_AT 12

/* A day takes as long as the single plans of this many clusters. */
#define SEEDS_PER_DAY 12

/* The mean peak of the load is at most this many times that without the balancer. The load is known
 * only by its samples, whose error is about this large. */
#define PEAK_TIMES_MAX 1.01

/* Single clusters differ by a tenth either way, by the luck of their hashes and bursts, which hides
 * a tie. So a run of several clusters goes on while its mean is within this many
 * standard errors of the bound, on either side, up to this many clusters. */
#define ERRORS_MIN   2
#define CLUSTERS_MAX 1000

enum sizes { SIZES_ZIPF, SIZES_EQUAL, SIZES_GIANT /* two thirds of the bytes, and no more load */ };
enum load { LOAD_EQUAL, LOAD_LIKE_SIZES, LOAD_UNLIKE_SIZES };

enum event {
    BURSTS =
        1 << 0,    /* In every fourth round, one tenant adds half of the load, or five times it. */
    IDLE = 1 << 1, /* The night has no load. */
    PROBED = 1 << 2,   /* The night has only a light load, on one tenant. */
    RESTARTS = 1 << 3, /* A node restarts in one round of six, and the balancer in one of twenty. */
    GROWTH = 1 << 4,   /* Three tenants grow all day. */
    SHIFT = 1 << 5,    /* Other tenants become the busy ones, for good. */
    IMPORT = 1 << 6,   /* The first rounds have twenty times the load, evenly spread. */
    JOBS = 1 << 7,     /* A few tenants take turns at adding half of the load, for JOB_ROUNDS. */
};

struct day {
    const char *name;
    enum sizes sizes;
    enum load load;
    unsigned events;
    double moved_max; /* times all bytes, after SETTLED_AT */
};

static const struct day days[] = {
    {"steady", SIZES_ZIPF, LOAD_UNLIKE_SIZES, 0, 0.1},
    {"bursts", SIZES_EQUAL, LOAD_EQUAL, BURSTS, 0.1},
    {"jobs", SIZES_EQUAL, LOAD_EQUAL, JOBS, 0.4},
    {"an idle giant, restarts", SIZES_GIANT, LOAD_EQUAL, RESTARTS, 0.1},
    {"an idle giant, an idle night", SIZES_GIANT, LOAD_EQUAL, IDLE | RESTARTS, 0.1},
    {"an idle giant, a probed night", SIZES_GIANT, LOAD_EQUAL, PROBED | RESTARTS, 0.1},
    {"growth", SIZES_ZIPF, LOAD_LIKE_SIZES, GROWTH | IDLE, 0.6},
    {"a lasting shift", SIZES_EQUAL, LOAD_LIKE_SIZES, SHIFT, 0.6},
    {"an import first", SIZES_EQUAL, LOAD_LIKE_SIZES, IMPORT, 0.6},
    {"all of these", SIZES_ZIPF, LOAD_UNLIKE_SIZES, BURSTS | PROBED | RESTARTS | GROWTH | SHIFT, 1},
};

/* The peaks are means, in which each round counts by its load without a burst. */
struct result {
    double peak, peak_without; /* the load's, with the balancer and without */
    double excess_squares;     /* the excess is `peak` less its bound */
    double last_peak, last_best;
    double last_size, last_size_without;
    double moved_first, moved_later;
};

static struct balance_memory memory;

static double sum_of(const double weights[KV_BUCKETS])
{
    double sum = 0;
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        sum += weights[bucket];
    }
    return sum;
}

static double peak_of(const double weights[KV_BUCKETS], const struct wire_homes *homes)
{
    static double slots[WIRE_WEIGHT_SLOTS];
    memcpy(slots, weights, KV_BUCKETS * sizeof *slots);
    return spread_peak(slots, balance_serving(&map.wanted), homes);
}

/* Set the demand of a round. Return how much of the usual load it has, apart from a burst. */
static double draw_demand(const struct day *day, uint32_t round)
{
    const bool has_shifted = (day->events & SHIFT) != 0 && round >= SHIFT_AT;
    const bool is_night = round >= NIGHT_FROM && round < NIGHT_UNTIL;
    if (is_night && (day->events & (IDLE | PROBED)) != 0) {
        set_equal_demand(0);
        demand[tenant_buckets[1]] = (day->events & PROBED) != 0 ? 0.01 : 0;
        return demand[tenant_buckets[1]];
    }
    if ((day->events & IMPORT) != 0 && round < IMPORT_UNTIL) {
        set_equal_demand(20);
        return 1;
    }
    if (day->load == LOAD_EQUAL) {
        set_equal_demand(1);
    } else {
        set_demand((day->load == LOAD_UNLIKE_SIZES ? 150u : 0) + (has_shifted ? 70u : 0));
    }
    const double sum = sum_of(demand);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        demand[bucket] /= sum;
    }
    if ((day->events & BURSTS) != 0 && kv_prng_below(&prng, 4) == 0) {
        const double burst = kv_prng_below(&prng, 2) == 0 ? 0.5 : 5;
        demand[tenant_buckets[kv_prng_below(&prng, TENANTS)]] += burst;
    }
    if ((day->events & JOBS) != 0) {
        static uint64_t tenant;
        tenant = round % JOB_ROUNDS == 0 ? kv_prng_below(&prng, JOB_TENANTS) : tenant;
        demand[tenant_buckets[tenant]] += 0.5;
    }
    return 1;
}

/* A node takes as many samples under any load, and each stands for more or less work. */
static void measure(const struct day *day)
{
    const bool has_restarts = (day->events & RESTARTS) != 0;
    const double load = sum_of(demand);
    watch();
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        facts.trial.work[bucket] *= load;
        facts.planned.work[bucket] *= load;
    }
    if ((has_restarts && kv_prng_below(&prng, 6) == 0) || load <= 0) {
        memset(&facts.trial, 0, sizeof facts.trial);
        memset(&facts.planned, 0, sizeof facts.planned);
    }
    if (has_restarts && kv_prng_below(&prng, 20) == 0) {
        memset(&memory, 0, sizeof memory);
    }
    balance_remember(&memory, map.partitions, &facts);
}

static void get_bytes(double ret[KV_BUCKETS])
{
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        ret[bucket] = (double)facts.weights.of[bucket].bytes;
    }
}

/* Return the share of all bytes that the round has moved. */
static double balance_once(void)
{
    double bytes[KV_BUCKETS];
    double moved = 0;
    next = map.wanted;
    if (plan(BALANCE_BY_DEFAULT) != BALANCE_PLANNED) {
        return 0;
    }
    get_bytes(bytes);
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        moved += next.homes.of[bucket] != map.homes.of[bucket] ? bytes[bucket] : 0;
    }
    migrate();
    return moved / sum_of(bytes);
}

static void begin_day(const struct day *day, uint64_t seed, uint32_t partitions)
{
    begin(seed, partitions);
    memset(&memory, 0, sizeof memory);
    if (day->sizes != SIZES_ZIPF) {
        set_equal_sizes();
    }
    if (day->sizes == SIZES_GIANT) {
        add_tenant(tenant_buckets[0], 2 * TENANTS * MIB);
    }
}

/* Add the day's figures to `sums`. */
static void run_day(const struct day *day, uint64_t seed, uint32_t partitions, struct result *sums)
{
    begin_day(day, seed, partitions);
    const struct wire_homes first = map.homes;
    double peak = 0, peak_without = 0, load = 0, heaviest = 0;
    double bytes[KV_BUCKETS];
    for (uint32_t round = 0; round < ROUNDS; round++) {
        const double weight = draw_demand(day, round);
        load += weight;
        peak += weight * peak_of(demand, &map.homes);
        peak_without += weight * peak_of(demand, &first);
        for (uint32_t t = 10; (day->events & GROWTH) != 0 && t < 13; t++) {
            add_tenant(tenant_buckets[t], MIB);
        }
        measure(day);
        *(round < SETTLED_AT ? &sums->moved_first : &sums->moved_later) += balance_once();
    }
    for (uint32_t bucket = 0; bucket < KV_BUCKETS; bucket++) {
        heaviest = MAX(heaviest, demand[bucket]);
    }
    get_bytes(bytes);
    sums->peak += peak / load;
    sums->peak_without += peak_without / load;
    const double excess = (peak - PEAK_TIMES_MAX * peak_without) / load;
    sums->excess_squares += excess * excess;
    sums->last_peak += peak_of(demand, &map.homes);
    sums->last_best += MAX(heaviest * partitions / sum_of(demand), 1);
    sums->last_size += peak_of(bytes, &map.homes);
    sums->last_size_without += peak_of(bytes, &first);
}

/* Return whether chance may have put the mean peak on its side of the bound. */
static bool is_undecided(const struct result *sums, double count)
{
    const double mean = (sums->peak - PEAK_TIMES_MAX * sums->peak_without) / count;
    const double variance = sums->excess_squares / count - mean * mean;
    return count > 1 && (count - 1) * mean * mean < ERRORS_MIN * ERRORS_MIN * variance;
}

static void judge(const struct day *day, uint32_t partitions)
{
    const uint64_t count_min = howmany(seeds(), SEEDS_PER_DAY);
    uint64_t count = 0;
    struct result sums = {0};
    while (count < count_min || (count < CLUSTERS_MAX && is_undecided(&sums, (double)count))) {
        run_day(day, count, partitions, &sums);
        count++;
    }
    const double part = 1 / (double)count;
    if (getenv("KV_FIGURES") != NULL) {
        printf("| %s | %u | %.2f | %.2f | %.2f | %.2f | %.0f %% | %.0f %% | %.0f clusters |\n",
               day->name, partitions, part * sums.peak_without, part * sums.peak,
               part * sums.last_size_without, part * sums.last_size, 100 * part * sums.moved_first,
               100 * part * sums.moved_later, (double)count);
    }
    print_message("%s\n", day->name);
    check(sums.peak <= PEAK_TIMES_MAX * sums.peak_without, "load", count,
          sums.peak / sums.peak_without);
    check(part * sums.moved_later <= day->moved_max, "moved", count, part * sums.moved_later);
    const bool must_follow = day->events == SHIFT || day->events == IMPORT;
    check(!must_follow || sums.last_peak <= 1.2 * sums.last_best, "the shift", count,
          sums.last_peak / sums.last_best);
}

CASE(a_day_with_the_balancer_is_no_worse_than_one_without)
{
    for (size_t i = 0; i < sizeof days / sizeof *days; i++) {
        for (uint32_t partitions = 2; partitions <= 16; partitions *= 2) {
            judge(&days[i], partitions);
        }
    }
}

CASES_MAIN(NULL, NULL)
