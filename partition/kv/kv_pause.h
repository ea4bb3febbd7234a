/* SPDX-License-Identifier: Apache-2.0 */
/* kv_pause: which ranges a leader holds writers back from, so that a snapshot can open.
 * [snapshots.md, SN8] Not replicated; safety never depends on it. Pure.
 *
 * Openers that overlap in time share one pause. It ends when the last of them resumes, or after
 * `longest_us`. Pauses take at most a tenth of the time, apart from a short burst. */
#ifndef PARTITION_KV_KV_PAUSE_H
#define PARTITION_KV_KV_PAUSE_H

#include "multicast/base/clock.h"
#include "partition/command/command.h"

#define KV_PAUSE_US_DEFAULT 250000

/* Openers in one pause. */
#define KV_PAUSE_OPENERS_MAX 64

/* Zero-initialise, and set longest_us. */
struct kv_pause {
    uint64_t longest_us; /* 0: it never pauses */
    bool active;
    kv_instant began;
    kv_instant allowed; /* when the next one may begin */
    uint32_t count;
    struct kv_pause_opener {
        uint64_t id;
        uint32_t user;
        size_t from_size;
        struct kv_buffer bounds;
    } openers[KV_PAUSE_OPENERS_MAX];
};

/* Pause the range of a VIEW. Returns 0, or in how many microseconds it should ask again. */
uint64_t kv_pause_begin(struct kv_pause *pause, const struct wire_command *view, kv_instant now);

/* That VIEW's opener needs the pause no longer. */
void kv_pause_resume(struct kv_pause *pause, const struct wire_command *view);

/* End the pause if it is over; and when to call this next. */
void kv_pause_tick(struct kv_pause *pause, kv_instant now);
kv_instant kv_pause_deadline(const struct kv_pause *pause);

/* Whether the command could change a paused range. Every group of a command says the same. */
bool kv_pause_holds(const struct kv_pause *pause, const struct wire_command *command);

void kv_pause_close(struct kv_pause *pause);

#endif
