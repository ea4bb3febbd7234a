/* SPDX-License-Identifier: Apache-2.0 */
/* bft_pace: whether a follower finds its leader too slow [rules 26, 27 of
 * docs/internals/protocol/bft.md]. Safety never depends on it. Pure; zero-initialise it. */
#ifndef KV_BFT_PACE_H
#define KV_BFT_PACE_H

#include "multicast/base/ids.h"

/* Seconds that are remembered, and how many of them must have seen a late packet. */
#define BFT_PACE_SECONDS      10
#define BFT_PACE_LATE_SECONDS 8

struct bft_pace {
    uint32_t history;   /* a bit for each recent second with a sample; 1: one was late */
    uint64_t second;    /* the second that the lowest bit stands for */
    kv_instant late_at; /* time of the last late sample */
    struct bft_pace_sync {
        uint64_t second, longest_us;
    } syncs[BFT_PACE_SECONDS];
    uint32_t slow_leaders; /* in a row */
    uint32_t doublings;    /* times that the allowed delay is doubled, until `relax_at` */
    kv_instant relax_at;
};

/* One packet, from being forwarded to the leader until this replica could answer it. */
struct bft_sample {
    uint64_t waited_us;
    /* The part of the wait in which this replica was neither idle nor syncing. */
    uint64_t worked_us;
    uint64_t delay_us; /* the delay that the settings allow */
};

/* This replica's counter has taken so long to sync. */
void bft_pace_note_sync(struct bft_pace *pace, kv_instant now, uint64_t took_us);

/* True: the packet was late. */
bool bft_pace_note_sample(struct bft_pace *pace, kv_instant now, struct bft_sample sample);

bool bft_pace_is_slow(const struct bft_pace *pace);

/* Another replica leads now. */
void bft_pace_on_term(struct bft_pace *pace, kv_instant now, uint32_t faults);

#endif
