/* SPDX-License-Identifier: Apache-2.0 */
/* placement_pace: one maintenance command at a time, and after each a pause in proportion to its
 * duration. [elastic.md, W5] */
#ifndef PARTITION_PLACEMENT_PLACEMENT_PACE_H
#define PARTITION_PLACEMENT_PLACEMENT_PACE_H

#include "multicast/base/ids.h"

/* A maintenance command of which nothing is heard for so long is lost. */
#define PLACEMENT_MAINTENANCE_US 1000000

/* The pause after a maintenance command, as a multiple of the time that it took. */
enum placement_pause {
    PLACEMENT_PAUSE_NONE = 0,    /* There are no clients to pause for. */
    PLACEMENT_PAUSE_USUAL = 3,   /* An operator waits for the work. */
    PLACEMENT_PAUSE_PLANNED = 7, /* The work is optional, and makes commands on busy keys retry. */
};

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
        .number = number, .since = now, .until = kv_instant_add(now, PLACEMENT_MAINTENANCE_US)};
    return pace->until;
}

static inline void placement_pace_end(struct placement_pace *pace, uint64_t number)
{
    pace->done = pace->done || number == pace->number;
}

/* [W6] The pause after this maintenance command lasts at least until then. */
static inline void placement_pace_rest(struct placement_pace *pace, uint64_t number,
                                       kv_instant until)
{
    pace->rests_until = number == pace->number ? until : pace->rests_until;
}

/* Return whether the next job has to wait, until pace->until. */
static inline bool placement_pace_waits(struct placement_pace *pace, kv_instant now,
                                        enum placement_pause pause)
{
    if (pace->done) {
        const kv_instant paused = kv_instant_add(now, pause * (now.us - pace->since.us));
        *pace = (struct placement_pace){
            .until = kv_instant_min(pace->until,
                                    paused.us > pace->rests_until.us ? paused : pace->rests_until)};
    }
    return !kv_instant_reached(pace->until, now);
}

#endif
