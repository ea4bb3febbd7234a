/* SPDX-License-Identifier: Apache-2.0 */
/* read_keys: which clients may have cached which keys, for CLIENT TRACKING without BCAST. [gate.md]
 *
 * Model.      A key enters the table when the reply to its read is sent. The feed may have brought
 *             a later change by then, so the table also remembers when keys last changed.
 * Ownership.  The table copies keys, and borrows readers. Pure; one thread. A zeroed table or
 *             reader is empty, and a table whose readers have all left owns no memory.
 *
 * GT77 Without BCAST, a key enters the table when its read is answered. If the watch has brought a
 *      change of a key with the same hash since the request arrived, the reply may be out of date,
 *      so the key is invalidated instead. A connection's own writes are invalidated directly after
 *      their replies (tracking_own.c), and again by the watch if they are still tracked then.
 *
 * Tests. tests/unit/gate/test_tracking.c, tests/gate/test_tracking.py */
#ifndef CLIENT_GATE_REDIS_SERVER_READ_KEYS_H
#define CLIENT_GATE_REDIS_SERVER_READ_KEYS_H

#include <sys/queue.h>

#include "multicast/base/bytes.h"

/* Keys with the same hash share a slot for their last change. At 100,000 changes a second, one in
 * forty reads of a millisecond is then invalidated without need. */
#define READ_KEYS_SLOTS 4096

struct read_keys {
    struct read_key *keys; /* the oldest first */
    size_t bytes;
    uint64_t change_count;
    uint64_t changed_at[READ_KEYS_SLOTS]; /* values of change_count */
};

struct read_keys_reader {
    LIST_HEAD(, read_keys_entry) entries;
};

/* Note that the reader may have cached the key. */
void read_keys_add(struct read_keys *table, struct read_keys_reader *reader, kv_slice key);

/* Forget that for one key, and return whether it was noted; forget it for all keys. */
bool read_keys_remove(struct read_keys *table, struct read_keys_reader *reader, kv_slice key);
void read_keys_leave(struct read_keys *table, struct read_keys_reader *reader);

/* Call `is_told` for each reader of the key, and forget those for which it returns true. It must
 * not change the table. */
void read_keys_tell(struct read_keys *table, kv_slice key,
                    bool (*is_told)(struct read_keys_reader *reader, kv_slice key, void *context),
                    void *context);

/* Return the key that has been in the table longest. The table must not be empty. */
kv_slice read_keys_oldest(const struct read_keys *table);

/* Count a change; return whether the key may have had one since change_count was `seen`. */
void read_keys_note_change(struct read_keys *table, kv_slice key);
bool read_keys_may_have_changed(const struct read_keys *table, kv_slice key, uint64_t seen);

#endif
