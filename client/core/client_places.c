/* SPDX-License-Identifier: Apache-2.0 */
/* client_places: a hash table with linear probing, which doubles when it is three quarters full. */
#include "client/core/client_places.h"

#include <sys/param.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "multicast/base/limits.h"

#define CAPACITY_MIN 64

/* In a full table, another key has the same hash once in 180 million look-ups. */
#define HASH_BITS 48
#define HASH_MASK ((UINT64_C(1) << HASH_BITS) - 1)

struct client_place_entry {
    uint64_t clock; /* of the version */
    uint64_t hash : HASH_BITS;
    uint64_t version_group : 8; /* Higher ones, which are serials, count as equal. */
    uint64_t group : 7;         /* 0: the entry is free */
    uint64_t is_used : 1;       /* since it was last spared */
};

_Static_assert(sizeof(struct client_place_entry) * CLIENT_PLACES_MAX / 3 * 4 ==
                       CLIENT_PLACES_BYTES_MAX &&
                   KV_GROUPS_MAX <= 1 << 7,
               "the largest table has the promised size, and an entry holds any group");

static uint64_t hash_of(kv_slice key)
{
    return XXH3_64bits(key.data, key.size) & HASH_MASK;
}

static uint32_t wrap(const struct client_places *places, uint64_t index)
{
    return (uint32_t)index & (places->capacity - 1);
}

/* Return the entry with this hash, or the free one that would get it. */
static struct client_place_entry *probe(const struct client_places *places, uint64_t hash)
{
    uint32_t at = wrap(places, hash);
    while (places->entries[at].group != 0 && places->entries[at].hash != hash) {
        at = wrap(places, at + 1);
    }
    return &places->entries[at];
}

static struct client_place_entry *find(const struct client_places *places, kv_slice key)
{
    if (places->count == 0) { /* most clients never hear of a placed key: they do not even hash */
        return NULL;
    }
    struct client_place_entry *entry = probe(places, hash_of(key));
    return entry->group != 0 ? entry : NULL;
}

static struct client_place place_of(const struct client_place_entry *entry)
{
    return (struct client_place){{entry->group}, {{entry->clock}, {entry->version_group}}};
}

/* Later entries move into the gap, unless that would put them before their first position. */
static void remove_entry(struct client_places *places, const struct client_place_entry *entry)
{
    struct client_place_entry *entries = places->entries;
    uint32_t gap = (uint32_t)(entry - entries);
    for (uint32_t at = wrap(places, gap + 1); entries[at].group != 0; at = wrap(places, at + 1)) {
        if (wrap(places, at - (uint64_t)entries[at].hash) >= wrap(places, at - gap)) {
            entries[gap] = entries[at];
            gap = at;
        }
    }
    entries[gap] = (struct client_place_entry){0};
    places->count--;
}

static void grow(struct client_places *places)
{
    const struct client_places old = *places;
    places->capacity = MAX(2 * old.capacity, CAPACITY_MIN);
    places->entries = kv_alloc_zero(places->capacity, sizeof *places->entries);
    for (uint32_t i = 0; i < old.capacity; i++) {
        if (old.entries[i].group != 0) {
            *probe(places, old.entries[i].hash) = old.entries[i];
        }
    }
    kv_free(old.entries);
}

/* The search begins where the new key belongs, so that the table stays evenly filled. */
static void evict_near(struct client_places *places, uint64_t hash)
{
    uint32_t at = wrap(places, hash);
    while (places->entries[at].group == 0 || places->entries[at].is_used) {
        places->entries[at].is_used = false;
        at = wrap(places, at + 1);
    }
    remove_entry(places, &places->entries[at]);
}

bool client_places_look(const struct client_places *places, kv_slice key, struct client_place *ret)
{
    const struct client_place_entry *entry = find(places, key);
    if (entry == NULL) {
        return false;
    }
    *ret = place_of(entry);
    return true;
}

bool client_places_use(struct client_places *places, kv_slice key, struct client_place *ret)
{
    struct client_place_entry *entry = find(places, key);
    if (entry == NULL) {
        return false;
    }
    entry->is_used = true;
    *ret = place_of(entry);
    return true;
}

void client_places_set(struct client_places *places, kv_slice key, struct client_place place)
{
    KV_ASSERT(key.size > 0 && place.group.value != 0 && place.group.value < KV_GROUPS_MAX);
    const uint64_t hash = hash_of(key);
    const bool is_known = places->count > 0 && probe(places, hash)->group != 0;
    if (!is_known && places->count == CLIENT_PLACES_MAX) {
        evict_near(places, hash);
    } else if (!is_known && places->count == places->capacity / 4 * 3) {
        grow(places);
    }
    places->count += !is_known;
    *probe(places, hash) = (struct client_place_entry){
        .clock = place.version.clock.value,
        .hash = hash & HASH_MASK,
        .version_group = (uint8_t)MIN(place.version.group.value, UINT8_MAX),
        .group = place.group.value & 0x7fu,
        .is_used = is_known};
}

bool client_places_hear(struct client_places *places, kv_slice key, struct client_place place)
{
    const struct client_place_entry *entry = find(places, key);
    const kv_timestamp none = {{0}, {0}};
    place.version.group.value = MIN(place.version.group.value, UINT8_MAX);
    if (entry != NULL && kv_timestamp_compare(place_of(entry).version, none) != 0 &&
        kv_timestamp_compare(place.version, place_of(entry).version) <= 0) {
        return false;
    }
    client_places_set(places, key, place);
    return true;
}

void client_places_drop(struct client_places *places, kv_slice key)
{
    const struct client_place_entry *entry = find(places, key);
    if (entry != NULL) {
        remove_entry(places, entry);
    }
}

void client_places_clear(struct client_places *places)
{
    kv_free(places->entries);
    *places = (struct client_places){0};
}

void client_places_check(const struct client_places *places)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < places->capacity; i++) {
        const struct client_place_entry *entry = &places->entries[i];
        KV_ASSERT(entry->group == 0 || probe(places, entry->hash) == entry);
        count += entry->group != 0;
    }
    KV_ASSERT(count == places->count && count <= CLIENT_PLACES_MAX);
    KV_ASSERT(places->capacity * sizeof *places->entries <= CLIENT_PLACES_BYTES_MAX);
}
