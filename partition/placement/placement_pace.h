/* SPDX-License-Identifier: Apache-2.0 */
/* placement_pace: one errand at a time, and behind each a pause of three times as long as it took.
 * [elastic.md, W5] */
#ifndef PARTITION_PLACEMENT_PLACEMENT_PACE_H
#define PARTITION_PLACEMENT_PLACEMENT_PACE_H

#include "multicast/base/ids.h"

/* An errand of which nothing is heard for so long is lost. */
#define PLACEMENT_ERRAND_US 1000000

/* Zero-initialise. */
struct placement_pace {
    uint64_t number; /* identifies the outstanding job; 0: none */
    bool done;       /* that job has finished */
    kv_instant since, until, rests_until;
};

static inline kv_instant placement_pace_begin(struct placement_pace *pace, uint64_t number,
                                              kv_instant now)
{
    *pace = (struct placement_pace){
        .number = number, .since = now, .until = kv_instant_add(now, PLACEMENT_ERRAND_US)};
    return pace->until;
}

static inline void placement_pace_end(struct placement_pace *pace, uint64_t number)
{
    pace->done = pace->done || number == pace->number;
}

/* [W6] The pause after this errand lasts at least until then. */
static inline void placement_pace_rest(struct placement_pace *pace, uint64_t number,
                                       kv_instant until)
{
    pace->rests_until = number == pace->number ? until : pace->rests_until;
}

/* Return whether the next job has to wait, until pace->until. `gentle` is false if there are no
 * clients to pause for. */
static inline bool placement_pace_waits(struct placement_pace *pace, kv_instant now, bool gentle)
{
    if (pace->done) {
        const kv_instant paused = kv_instant_add(now, gentle ? 3 * (now.us - pace->since.us) : 0);
        *pace = (struct placement_pace){
            .until = kv_instant_min(pace->until,
                                    paused.us > pace->rests_until.us ? paused : pace->rests_until)};
    }
    return !kv_instant_reached(pace->until, now);
}

#endif
