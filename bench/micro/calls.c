/* SPDX-License-Identifier: Apache-2.0 */
/* kvcalls: one procedure in every mode over the same calls, in interleaved rounds.
 *
 *     kvcalls ROUNDS MS            batches in this process, so long for each case of a round
 *     kvcalls ROUNDS ENDPOINTS     calls on a cluster, as bench/scripts/calls.sh prepares it */
#include "bench/micro/calls.h"

#include <time.h>

#include "multicast/file/resources.h"
#include "multicast/turns/turns_pool.h"
#include "partition/calls/calls_closer.h"
#include "partition/calls/calls_run.h"

extern const kv_procedure kv_procedures_1[];

static const struct calls_load loads[] = {
    {"sleeps 1 ms", .us = 1000, .rows = 1000, .taken = 2, .sleeps = true},
    {"the same on 3 rows", .us = 1000, .rows = 3, .taken = 2, .sleeps = true},
    {"lengths 1 : 9", .us = 400, .rows = 1000, .taken = 2, .sleeps = true, .uneven = true},
    {"a row that all look at", .us = 1000, .rows = 1000, .taken = 2, .sleeps = true, .looks = true},
    {"four rows each", .us = 1000, .rows = 1000, .taken = 4, .sleeps = true},
    {"computes 1 ms", .us = 1000, .rows = 1000, .taken = 2},
    {"computes 100 us", .us = 100, .rows = 1000, .taken = 2},
    {"computes nothing", .us = 0, .rows = 1000, .taken = 2},
};

/* The last one is chosen for each batch. */
static const struct turns_setting settings[] = {{TURNS_ORDER, 1, 0},    {TURNS_DECLARED, 2, 0},
                                                {TURNS_DECLARED, 4, 0}, {TURNS_TURNS, 2, 0},
                                                {TURNS_TURNS, 4, 0},    {TURNS_ORDER, 0, 0}};
enum {
    SETTINGS = sizeof settings / sizeof settings[0],
    CHOSEN = SETTINGS - 1,
    TURNS_4 = CHOSEN - 1
};

/* One setting under one load, over all rounds. */
struct trial {
    struct turns_choice choice;
    uint8_t steps;
    uint64_t batches, redone;
    double rates[CALLS_ROUNDS_MAX], cores[CALLS_ROUNDS_MAX];
};

struct calls_order calls_draw(const struct calls_load *load, struct kv_prng *prng)
{
    struct calls_order order = {.us = load->us,
                                .taken = (uint8_t)load->taken,
                                .sleeps = load->sleeps,
                                .looks = load->looks};
    uint64_t row = kv_prng_below(prng, load->rows);
    order.us *= load->uneven && kv_prng_chance(prng, 1, 5) ? 9 : 1;
    for (uint32_t i = 0; i < load->taken; i++) {
        snprintf(order.rows[i], sizeof order.rows[i], "%hu", (uint16_t)(row % load->rows));
        row += kv_prng_between(prng, 1, load->rows / load->taken);
    }
    return order;
}

static int compare(const void *left, const void *right)
{
    const double a = *(const double *)left;
    const double b = *(const double *)right;
    return (a > b) - (a < b);
}

double calls_median(double *values, uint32_t count)
{
    qsort(values, count, sizeof *values, compare);
    return values[count / 2];
}

static bool read_row(const struct calls_batch *batch, kv_slice key, kv_slice *ret)
{
    *ret = kv_slice_of_text("100");
    return key.size > batch->tag.size;
}

static uint64_t run_batch(const struct calls_load *load, struct turns_setting setting,
                          struct kv_prng *prng, struct trial *trial)
{
    static pthread_mutex_t latch = PTHREAD_MUTEX_INITIALIZER;
    static struct kv_buffer names[TURNS_CALLS_MAX];
    struct calls_order orders[TURNS_CALLS_MAX];
    const kv_slice work = kv_slice_of_text("work");
    struct calls_batch batch = {.tag = kv_slice_of_text("{bank}"),
                                .plan = {.mode = setting.mode,
                                         .width = setting.width,
                                         .count = setting.count,
                                         .module_count = 1},
                                .read = read_row};
    batch.plan.steps[wire_plan_slot(work)] = trial->steps;
    for (uint32_t i = 0; i < setting.count; i++) {
        orders[i] = calls_draw(load, prng);
        kv_buffer_clear(&names[i]);
        for (uint32_t n = 0; n < load->taken + load->looks; n++) {
            wire_call_add_name(&names[i],
                               kv_slice_of_text(n < load->taken ? orders[i].rows[n] : "all"),
                               n == load->taken);
        }
        batch.calls[i].asked = (struct wire_call){work, kv_slice_of(&orders[i], sizeof orders[i]),
                                                  kv_buffer_slice(&names[i])};
    }
    calls_run(&batch, &(struct calls_setting){.modules = {kv_procedures_1}, .latch = &latch});
    turns_choice_learn(&trial->choice, setting, batch.took_ns);
    trial->steps = batch.steps[wire_plan_slot(work)];
    trial->batches++;
    trial->redone += batch.redone;
    kv_buffer_close(&batch.outcome);
    return batch.took_ns;
}

static void run_round(const struct calls_load *load, uint32_t s, uint32_t round, uint64_t ns,
                      struct trial *trial)
{
    const clock_t used = clock();
    struct kv_prng prng;
    uint64_t calls = 0;
    uint64_t took_ns = 0;
    kv_prng_init(&prng, round);
    while (took_ns < ns) {
        const struct turns_setting setting =
            s == CHOSEN ? turns_choose(&trial->choice, ~TURNS_BIT(TURNS_VERIFY), resources_cores())
                        : turns_choice_size(&trial->choice, settings[s]);
        took_ns += run_batch(load, setting, &prng, trial);
        calls += setting.count;
    }
    trial->rates[round] = (double)calls * 1e9 / (double)took_ns;
    trial->cores[round] = (double)(clock() - used) / CLOCKS_PER_SEC * 1e9 / (double)took_ns;
}

static void measure(const struct calls_load *load, uint32_t rounds, uint64_t ns)
{
    struct trial trials[SETTINGS] = {0};
    double best = 1;
    for (uint32_t round = 0; round < rounds; round++) {
        for (uint32_t s = 0; s < SETTINGS; s++) {
            run_round(load, s, round, ns, &trials[s]);
            trials[s].rates[round] /= s == 0 ? 1 : trials[0].rates[round];
        }
    }
    printf("| %s | %.0f |", load->name, calls_median(trials[0].rates, rounds));
    for (uint32_t s = 1; s < SETTINGS; s++) {
        const double ratio = calls_median(trials[s].rates, rounds);
        printf(" %.2f (%.2f-%.2f) |", ratio, trials[s].rates[0], trials[s].rates[rounds - 1]);
        best = s != CHOSEN && ratio > best ? ratio : best;
    }
    printf(" %.2f | %.1f, %.0f %% |\n", calls_median(trials[CHOSEN].rates, rounds) / best,
           calls_median(trials[TURNS_4].cores, rounds),
           100.0 * (double)trials[TURNS_4].redone / (double)trials[TURNS_4].batches);
}

int main(int count, char **arguments)
{
    const unsigned long rounds = count == 3 ? strtoul(arguments[1], NULL, 10) : 0;
    if (rounds == 0 || rounds > CALLS_ROUNDS_MAX) {
        fprintf(stderr,
                "usage: kvcalls ROUNDS MS | kvcalls ROUNDS ENDPOINTS     (1 to %d rounds)\n",
                CALLS_ROUNDS_MAX);
        return 2;
    }
    setvbuf(stdout, NULL, _IOLBF, 0);
    if (strchr(arguments[2], ':') != NULL) {
        return calls_store(arguments[2], (uint32_t)rounds);
    }
    puts("| load | order, calls/s | declared 2 | declared 4 | turns 2 | turns 4 | chosen | of the "
         "best | turns 4: cores, run again |\n"
         "|---|---|---|---|---|---|---|---|---|");
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        measure(&loads[i], (uint32_t)rounds, strtoull(arguments[2], NULL, 10) * 1000000 + 1);
    }
    return 0;
}
