/* SPDX-License-Identifier: Apache-2.0 */
/* watched: the keys that Redis connections have named in WATCH. [gate.md]
 *
 * Use these on the loop's thread.
 *
 * GT10 WATCH records the versions of its keys, and EXEC is a round that compares them (round.c). An
 *      absent key has no version, so the store cannot tell whether it has existed in between. For
 *      such a key, EXEC therefore also compares the number of this gateway's own writes.
 *
 * Tests. tests/gate/test_redis.py, the simulator in tests/sim/gate/run.h */
#ifndef CLIENT_GATE_BATCH_WATCHED_H
#define CLIENT_GATE_BATCH_WATCHED_H

#include "multicast/base/bytes.h"

/* All connections of a gateway share one table. Zero is an empty one, which owns no memory. */
struct gate_watch_table {
    struct gate_watch_count *counts;
};

/* A key as one WATCH has seen it. */
struct gate_watched {
    struct gate_watched *next;
    kv_slice key, version;
    struct gate_watch_count *count;
    uint64_t writes_seen;
    uint8_t version_bytes[];
};

/* Put a copy in front of a list; free a list. The table must outlive the list. */
void gate_watched_add(struct gate_watch_table *table, struct gate_watched **list, kv_slice key,
                      kv_slice version);
void gate_watched_destroy(struct gate_watched **list);

/* Call this when a write or deletion of the key has committed, before its client is answered. */
void gate_watched_note_write(struct gate_watch_table *table, kv_slice key);

/* Return true if the key was absent at its WATCH, and this gateway has written it since. */
bool gate_watched_has_existed(const struct gate_watched *watched);

#endif
