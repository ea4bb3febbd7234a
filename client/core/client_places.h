/* SPDX-License-Identifier: Apache-2.0 */
/* client_places: where keys are that do not live at home, as far as this client has heard. A cache
 * that grows as needed, up to a bound in bytes.
 *
 * A key without an entry is at home. Nothing here is needed for safety: a command that goes to the
 * wrong partition is told so (STALE), changes nothing, and is sent again. So an entry holds only a
 * hash of its key. Which answers teach what is in client_learn.c. */
#ifndef KV_CLIENT_CLIENT_PLACES_H
#define KV_CLIENT_CLIENT_PLACES_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"

/* The largest table, and the keys that it holds, whatever their length. That is more than the
 * planner places. A key that was forgotten costs a question or one answer STALE. */
#define CLIENT_PLACES_BYTES_MAX (32 * 1024 * 1024)
#define CLIENT_PLACES_MAX       (CLIENT_PLACES_BYTES_MAX / 16 / 4 * 3)

struct client_place {
    kv_group_id group;
    kv_timestamp version; /* of the change that brought it there; {0,0}: nobody has told */
};

struct client_place_entry;

/* All zero is an empty one. */
struct client_places {
    struct client_place_entry *entries;
    uint32_t capacity; /* 0, or a power of two */
    uint32_t count;
};

/* The entry of a key, or false. client_places_use also spares it the next time that it would go. */
bool client_places_look(const struct client_places *places, kv_slice key, struct client_place *ret);
bool client_places_use(struct client_places *places, kv_slice key, struct client_place *ret);

/* Set the entry, whatever it was. If there are too many, one that was not used lately goes. */
void client_places_set(struct client_places *places, kv_slice key, struct client_place place);

/* Set it if the place is newer than the entry, or nothing is known that could be compared. True: it was set. */
bool client_places_hear(struct client_places *places, kv_slice key, struct client_place place);

void client_places_drop(struct client_places *places, kv_slice key);
void client_places_clear(struct client_places *places);

/* Assert that every entry can be found, and that the table is bounded. */
void client_places_check(const struct client_places *places);

#endif
