/* SPDX-License-Identifier: Apache-2.0 */
/* watched: checks that a watch continues the listing of its snapshot. */
#ifndef KV_SIM_NODE_WATCHED_H
#define KV_SIM_NODE_WATCHED_H

#include "client/lib/kv.h"
#include "client/lib/watch/kv_stream.h"
#include "tests/sim/node/serial.h"

#define WATCHED_CHANGES_MAX 512

/* A watch's observations of each key: the listed value, then its changes up to the first gap.
 * A key that it does not watch has none. */
struct watched {
    bool gap;
    uint32_t count[SERIAL_KEYS];
    uint16_t values[SERIAL_KEYS][WATCHED_CHANGES_MAX];
    kv_watch_position places[SERIAL_KEYS][WATCHED_CHANGES_MAX]; /* zero for the listed value */
    struct kv_gap lost[KV_GROUPS_MAX];                          /* each group's first gap */
    uint64_t next[KV_GROUPS_MAX]; /* At its end it had passed each group's changes below this. */
};

/* Record a change of this key to this value, or a gap. */
void watched_note(struct watched *watched, uint32_t key, uint16_t value, const kv_change *change);

/* Record how far a watch has come, before it is closed. */
void watched_end(struct watched *watched, const kv_watch_position *positions, uint32_t count);

/* The first watch saw everything. The run fails unless each other one saw a stretch of that, which
 * reaches as far as that watch has come. */
void watched_check(const struct watched *watches, uint32_t count);

#endif
