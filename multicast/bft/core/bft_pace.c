/* SPDX-License-Identifier: Apache-2.0 */
/* bft_pace: see the header. */
#include "multicast/bft/core/bft_pace.h"

#define SECOND_US UINT64_C(1000000)
#define DAY_US    (86400 * SECOND_US)

/* A command waits for four syncs. Two more shares of the follower's own work stand for the same
 * work at the leader, and for a machine that is half as fast. */
#define SYNCS       4
#define WORK_SHARES 3

/* Eight times the default delay is nearly the timeout of rule 7 of bft.md. */
#define DOUBLINGS_MAX 3

void bft_pace_note_sync(struct bft_pace *pace, kv_instant now, uint64_t took_us)
{
    const uint64_t second = now.us / SECOND_US;
    struct bft_pace_sync *sync = &pace->syncs[second % BFT_PACE_SECONDS];
    if (sync->second != second || took_us > sync->longest_us) {
        *sync = (struct bft_pace_sync){second, took_us};
    }
}

/* The second highest, so that one stall does not excuse a leader for ten seconds. */
static uint64_t usual_sync_us(const struct bft_pace *pace)
{
    uint64_t highest_us = 0, second_us = 0;
    for (uint32_t i = 0; i < BFT_PACE_SECONDS; i++) {
        const uint64_t took_us = pace->syncs[i].longest_us;
        const uint64_t lower_us = took_us < highest_us ? took_us : highest_us;
        if (lower_us > second_us) {
            second_us = lower_us;
        }
        if (took_us > highest_us) {
            highest_us = took_us;
        }
    }
    return second_us;
}

bool bft_pace_note_sample(struct bft_pace *pace, kv_instant now, struct bft_sample sample)
{
    if (kv_instant_reached(pace->relax_at, now)) {
        pace->doublings = 0;
    }
    const bool late = sample.waited_us > (sample.delay_us << pace->doublings) +
                                             SYNCS * usual_sync_us(pace) +
                                             WORK_SHARES * sample.worked_us;
    /* Clients copy only packets that are slow already, so rare stalls must not add up. */
    if (now.us - pace->late_at.us > BFT_PACE_SECONDS * SECOND_US) {
        pace->history = 0;
    }
    if (now.us / SECOND_US != pace->second) {
        pace->history <<= 1;
    }
    pace->second = now.us / SECOND_US;
    if (late) {
        pace->history |= 1;
        pace->late_at = now;
    }
    return late;
}

bool bft_pace_is_slow(const struct bft_pace *pace)
{
    return __builtin_popcount(pace->history & ((1U << BFT_PACE_SECONDS) - 1)) >=
           BFT_PACE_LATE_SECONDS;
}

/* One of f+1 leaders in a row was correct. So the network is slower than the settings say. */
void bft_pace_on_term(struct bft_pace *pace, kv_instant now, uint32_t faults)
{
    pace->slow_leaders = bft_pace_is_slow(pace) ? pace->slow_leaders + 1 : 0;
    pace->history = 0;
    if (pace->slow_leaders > faults) {
        pace->slow_leaders = 0;
        if (pace->doublings < DOUBLINGS_MAX) {
            pace->doublings++;
        }
        pace->relax_at = kv_instant_add(now, DAY_US);
    }
}
