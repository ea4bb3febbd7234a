/* SPDX-License-Identifier: Apache-2.0 */
/* fetch: one round of requests for the pages of a mapped file that some work will read.
 *
 * A page that is in memory names the next ones, so it takes a few rounds until none is missing.
 * Fetching is advice: no result depends on it (docs/internals/storage.md). */
#ifndef KV_BASE_FETCH_H
#define KV_BASE_FETCH_H

#include <stdint.h>

struct kv_fetch {
    uint32_t pages_max; /* the round ends when so many are missing; 0: look, but request none */
    uint32_t missing;   /* pages that are not in memory */
    bool skips_values;  /* the work on the present key or range does not read values */
    const void *last;   /* an address in the last of them, only for `wait` */
    void (*wait)(const void *last);
};

/* A thread that waits has at most so many pages on their way. It gives up after so many rounds
 * without progress, and then takes the page faults. */
#define KV_FETCH_WAIT_PAGES_MAX  512
#define KV_FETCH_WAIT_ROUNDS_MAX 16

/* Block until the round's last page has come. False: no page is missing. */
static inline bool kv_fetch_wait(const struct kv_fetch *fetch)
{
    if (fetch->missing > 0) {
        fetch->wait(fetch->last);
    }
    return fetch->missing > 0;
}

static inline bool kv_fetch_is_full(const struct kv_fetch *fetch)
{
    return fetch->missing > 0 && fetch->missing >= fetch->pages_max;
}

/* The progress of the fetch rounds for one command. Zero-initialise. */
struct kv_fetch_progress {
    uint32_t done;   /* keys and ranges that were found in memory, or KV_FETCH_DONE */
    uint32_t rounds; /* rounds since `done` last grew */
};

#define KV_FETCH_DONE UINT32_MAX

#endif
