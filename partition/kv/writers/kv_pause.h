/* SPDX-License-Identifier: Apache-2.0 */
/* kv_pause: which ranges a leader holds writers back from, so that a snapshot can open.
 * [snapshots.md, SN8] Not replicated; safety never depends on it. Pure.
 *
 * Openers that overlap in time share one pause. It ends when the last of them resumes, or after
 * the time that its rounds may need. Pauses take at most a tenth of the time, apart from a short
 * burst. */
#ifndef PARTITION_KV_WRITERS_KV_PAUSE_H
#define PARTITION_KV_WRITERS_KV_PAUSE_H

#include "multicast/base/clock.h"
#include "partition/command/scope.h"

/* Without a cap, a pause may last ten round trips, but at least and at most this long. */
#define KV_PAUSE_US_DEFAULT 250000
#define KV_PAUSE_US_MAX     5000000
#define KV_PAUSE_UNCAPPED   UINT64_MAX

/* Openers in one pause: as many as can have a view. One that is turned away misses the pause, and
 * must wait for the leaders to rest. */
#define KV_PAUSE_OPENERS_MAX 256

/* Zero-initialise, and set cap_us. */
struct kv_pause {
    uint64_t cap_us;     /* the operator's; 0: it never pauses; or KV_PAUSE_UNCAPPED */
    uint64_t longest_us; /* the limit on the active pause */
    bool active;
    kv_instant began;
    kv_instant allowed; /* when the next one may begin */
    uint32_t count;
    struct kv_pause_opener {
        uint64_t id;
        uint32_t user;
        size_t from_size;
        struct kv_buffer bounds;
        struct wire_scope *scope;
    } openers[KV_PAUSE_OPENERS_MAX];
};

/* Pause the range of a VIEW. Returns 0, or in how many microseconds it should ask again.
 * `round_trip_us` is the longest on the opener's way. */
uint64_t kv_pause_begin(struct kv_pause *pause, const struct wire_command *view,
                        uint64_t round_trip_us, kv_instant now);

/* That VIEW's opener needs the pause no longer. */
void kv_pause_resume(struct kv_pause *pause, const struct wire_command *view);

/* End the pause if it is over; and when to call this next. */
void kv_pause_tick(struct kv_pause *pause, kv_instant now);
kv_instant kv_pause_deadline(const struct kv_pause *pause);

/* Return whether the command could change a paused range. All of its groups agree on this. */
bool kv_pause_holds(const struct kv_pause *pause, const struct wire_command *command);

void kv_pause_close(struct kv_pause *pause);

#endif
