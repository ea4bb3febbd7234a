/* SPDX-License-Identifier: Apache-2.0 */
/* balance_memory: the load for which `even --every` plans. [docs/internals/protocol/balance.md]
 *
 * BA9 With `--every`, the two periods of BA5 are the latest round and a moving average of the
 *     earlier ones. A burst is in only one of them at a time, and a lasting shift in both. A usual
 *     round replaces one of PARTS parts of the average, a lighter one less, and a heavier one at
 *     most WORK_TIMES_MAX parts. A shorter memory chases jobs that last for several rounds, and a
 *     longer one follows a shift too slowly to gain on two partitions. What is usual falls in each
 *     round, at most by the factor FALL_TIMES_MIN, so a load that stays lighter soon counts. A
 *     round without a measurement changes neither period. The memory is that of the process, so its
 *     first round plans as a single `even` does.
 *
 * Tests. tests/unit/balance/test_days.c */
#include <sys/param.h>

#include "client/balance/balance.h"
#include "multicast/base/assert.h"

/* A round with the usual work replaces one such part of the average. A lighter round replaces less,
 * so that a quiet hour does not erase the day. With fewer parts, a job of a few rounds would weigh
 * enough to move data. */
#define PARTS 20

/* A lighter round also lowers what is usual, at most by this factor. Otherwise the load after an
 * import would never count. */
#define FALL_TIMES_MIN 0.85

/* A heavier round counts as if it had at most this many times the usual work. */
#define WORK_TIMES_MAX 2

static double total_of(const struct balance_work *work)
{
    double total = 0;
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        total += work->work[slot];
    }
    return total;
}

/* Samples tell how well the work is known, so they add up where the work is averaged. */
static void absorb_latest(struct balance_memory *memory)
{
    const double times = MAX(total_of(&memory->latest), 1) / MAX(total_of(&memory->earlier), 1);
    const double share = MIN(times, 1) / (double)MIN(memory->rounds + 1, PARTS);
    const double scale = MIN(WORK_TIMES_MAX / times, 1);
    const double fall = MAX(MIN(times, 1), FALL_TIMES_MIN);
    KV_ASSERT(share > 0 && share <= 0.5); /* [BA9] one round replaces only a part of the average */
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        double *work = &memory->earlier.work[slot];
        double *samples = &memory->earlier.samples[slot];
        *work = (1 - share) * fall * *work + share * scale * memory->latest.work[slot];
        *samples = (1 - share) * *samples + memory->latest.samples[slot];
    }
}

static void add_round(struct balance_memory *memory, const struct balance_facts *facts)
{
    if (memory->rounds == 0) {
        memory->earlier = facts->planned;
        memory->latest = facts->trial;
        return;
    }
    absorb_latest(memory);
    for (uint32_t slot = 0; slot < WIRE_WEIGHT_SLOTS; slot++) {
        memory->latest.work[slot] = (facts->trial.work[slot] + facts->planned.work[slot]) / 2;
        memory->latest.samples[slot] = facts->trial.samples[slot] + facts->planned.samples[slot];
    }
}

void balance_remember(struct balance_memory *memory, uint32_t partitions,
                      struct balance_facts *facts)
{
    if (balance_is_busy(&facts->trial, 1, partitions) &&
        balance_is_busy(&facts->planned, 1, partitions)) {
        add_round(memory, facts);
        memory->rounds++;
    }
    facts->planned = memory->earlier;
    facts->trial = memory->latest;
}
