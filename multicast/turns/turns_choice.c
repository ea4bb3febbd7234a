/* SPDX-License-Identifier: Apache-2.0 */
/* turns_choice: see the header. */
#include "multicast/turns/turns_choice.h"

#include <string.h>

#include "multicast/base/assert.h"

/* A setting rests for so many batches, times how much worse it was than the best; and at most. */
#define REST_BATCHES     50
#define REST_BATCHES_MAX 400
#define WIDTHS           3

static struct turns_setting setting_at(uint32_t i)
{
    return i == 0 ? (struct turns_setting){.mode = TURNS_ORDER, .width = 1}
                  : (struct turns_setting){.mode = (enum turns_mode)(1 + (i - 1) / WIDTHS),
                                           .width = 2U << ((i - 1) % WIDTHS)};
}

static bool is_allowed(uint32_t i, unsigned modes, uint32_t cores)
{
    return (modes & TURNS_BIT(setting_at(i).mode)) != 0 && setting_at(i).width <= 2 * cores;
}

/* The mean without the slowest: a batch is slow by accident, never fast. 0: it has not been tried
 * twice. */
static uint64_t cost_of(const struct turns_trial *trial)
{
    uint64_t sum = 0;
    uint64_t slowest = 0;
    for (uint32_t i = 0; i < trial->count; i++) {
        sum += trial->call_ns[i];
        slowest = trial->call_ns[i] > slowest ? trial->call_ns[i] : slowest;
    }
    return trial->count < 2 ? 0 : (sum - slowest) / (trial->count - 1);
}

static uint32_t pick(const struct turns_choice *choice, unsigned modes, uint32_t cores)
{
    uint32_t best = 0;
    uint64_t least = UINT64_MAX;
    for (uint32_t i = 0; i < TURNS_SETTINGS; i++) {
        if (is_allowed(i, modes, cores) && cost_of(&choice->trials[i]) < least) {
            best = i;
            least = cost_of(&choice->trials[i]);
        }
    }
    for (uint32_t i = 0; i < TURNS_SETTINGS && least > 0; i++) {
        const uint64_t rested = choice->batches - choice->trials[i].batch;
        if (is_allowed(i, modes, cores) &&
            (rested >= REST_BATCHES_MAX ||
             rested >= REST_BATCHES * cost_of(&choice->trials[i]) / least)) {
            return i;
        }
    }
    return best;
}

/* TURNS_SETTINGS: it is none of them. */
static uint32_t index_of(struct turns_setting setting)
{
    uint32_t i = 0;
    while (i < TURNS_SETTINGS &&
           (setting_at(i).mode != setting.mode || setting_at(i).width != setting.width)) {
        i++;
    }
    return i;
}

/* Whole rounds, or the last one would leave threads idle; two at least, so that there is something
 * to learn from. */
struct turns_setting turns_choice_size(const struct turns_choice *choice,
                                       struct turns_setting setting)
{
    const uint32_t i = index_of(setting);
    const uint64_t cost = i < TURNS_SETTINGS ? cost_of(&choice->trials[i]) : 0;
    const uint64_t rounds = cost == 0 ? 0 : TURNS_BATCH_NS / cost / setting.width + 1;
    const uint64_t count = (rounds < 2 ? 2 : rounds) * setting.width;
    setting.count = count < TURNS_CALLS_MAX ? (uint32_t)count : TURNS_CALLS_MAX;
    return setting;
}

struct turns_setting turns_choose(struct turns_choice *choice, unsigned modes, uint32_t cores)
{
    KV_ASSERT(modes != 0 && cores >= 1);
    const uint32_t picked = pick(choice, modes, cores);
    struct turns_trial *trial = &choice->trials[picked];
    if (choice->batches - trial->batch >= REST_BATCHES && trial->count > 2) {
        /* Old samples count as only two batches, because the load may have changed. */
        trial->call_ns[0] = trial->call_ns[1] = cost_of(trial);
        trial->count = 2;
    }
    trial->batch = choice->batches;
    return turns_choice_size(choice, setting_at(picked));
}

void turns_choice_learn(struct turns_choice *choice, struct turns_setting done, uint64_t ns)
{
    const uint32_t i = index_of(done);
    if (i < TURNS_SETTINGS && done.count > 1) { /* one alone runs alike in all */
        struct turns_trial *trial = &choice->trials[i];
        memmove(trial->call_ns + 1, trial->call_ns,
                sizeof trial->call_ns - sizeof trial->call_ns[0]);
        trial->call_ns[0] = ns / done.count + 1;
        trial->count += trial->count < TURNS_SAMPLES;
        choice->batches++;
    }
}

const char *turns_mode_name(enum turns_mode mode)
{
    static const char *const names[] = {"order", "declared", "turns", "verify"};
    return names[mode];
}
