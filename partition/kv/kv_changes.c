/* SPDX-License-Identifier: Apache-2.0 */
/* kv_changes: see the header. What is written to the ring is a sequence of records, none of which goes around the end of the ring: before
 * one that would, the rest of the ring is left as a blank. */
#include "partition/kv/kv_changes.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "multicast/wire/users.h"

/* Records begin at multiples of this. */
#define RECORD_ALIGN 8

struct change_record {
    uint64_t position; /* 0: a blank */
    uint64_t clock;
    uint32_t bytes; /* of all of it, rounded up */
    uint32_t value_size;
    uint16_t key_size;
    uint16_t group;
    uint16_t place;        /* among those of its command */
    uint8_t member;        /* as in wire_change */
    uint8_t kind : 3;      /* enum wire_change_kind */
    bool inside : 1;       /* a struct change_link stands in front of its key */
    bool has_previous : 1; /* a struct change_previous and its value follow the value */
    bool in_order : 1;
    bool is_replaced : 1;
    uint64_t shown; /* where the record begins whose change is given under this one's index */
};

struct change_previous {
    uint64_t clock;
    uint32_t value_size;
    uint32_t group;
};

/* The changes that were made inside locks form a list, newest first. */
struct change_link {
    uint64_t before; /* kv_changes.inside_last, and */
    uint64_t newest; /* kv_changes.inside_newest, before it was added */
};

/* A change inside a lock, by a command that was delivered after one that had to wait. */
struct overtaker {
    uint64_t hash; /* of its key */
    uint64_t at;   /* where its record begins */
};

_Static_assert(sizeof(struct change_record) % RECORD_ALIGN == 0, "what is behind one is aligned");
_Static_assert((KV_CHANGES_BYTES & (KV_CHANGES_BYTES - 1)) == 0, "offsets are masked");
_Static_assert((KV_CHANGES_POSITIONS & (KV_CHANGES_POSITIONS - 1)) == 0, "slots are masked");
_Static_assert((KV_CHANGES_BYTES_MIN & (KV_CHANGES_BYTES_MIN - 1)) == 0, "and before it has grown");
_Static_assert((KV_CHANGES_POSITIONS_MIN & (KV_CHANGES_POSITIONS_MIN - 1)) == 0, "as well");
_Static_assert(UINT16_MAX < WIRE_WATCH_WHOLE_PLACES, "every place has a whole index");
_Static_assert(2 * KV_VALUE_BYTES_MAX + KV_KEY_BYTES_MAX + 2 * sizeof(struct change_record) <
                   KV_CHANGES_BYTES / 2,
               "any change fits behind a blank");

static struct kv_changes_slot *slot_of(const struct kv_changes *changes, uint64_t position)
{
    return &changes->slots[position & (changes->slot_count - 1)];
}

static size_t place_of(const struct kv_changes *changes, uint64_t written)
{
    return (size_t)(written & (changes->ring_bytes - 1));
}

static struct change_record *record_of(const struct kv_changes *changes, uint64_t written)
{
    return (struct change_record *)(void *)(changes->ring + place_of(changes, written));
}

/* The record there, and how many bytes to the next one. NULL: a blank. */
static const struct change_record *record_at(const struct kv_changes *changes, uint64_t written,
                                             uint64_t *ret_bytes)
{
    const size_t place = place_of(changes, written);
    const size_t left = changes->ring_bytes - place;
    const struct change_record *record =
        (const struct change_record *)(const void *)(changes->ring + place);
    if (left < sizeof(*record) || record->position == 0) {
        *ret_bytes = left;
        return NULL;
    }
    *ret_bytes = record->bytes;
    return record;
}

static uint64_t limit_of(const struct kv_changes *changes)
{
    return KV_CHANGES_BYTES - changes->spared_bytes;
}

static uint64_t positions_max(const struct kv_changes *changes)
{
    return MAX(limit_of(changes) / (KV_CHANGES_BYTES / KV_CHANGES_POSITIONS),
               KV_CHANGES_POSITIONS_MIN);
}

/* Forget the oldest changes until at most `kept` bytes are left. */
static void forget_oldest(struct kv_changes *changes, uint64_t kept)
{
    while (changes->written - changes->oldest > kept) {
        uint64_t size;
        const struct change_record *record = record_at(changes, changes->oldest, &size);
        if (record != NULL && record->position >= changes->floor) {
            changes->floor = record->position + 1;
        }
        changes->oldest += size;
    }
}

/* A blank reaches to the end of the ring, which is about to move. So the record before the blank
 * takes over its bytes. `lap` is where the newest round through the ring begins. */
static void absorb_blank(struct kv_changes *changes, uint64_t lap)
{
    struct change_record *last = NULL;
    for (uint64_t at = changes->oldest, size; at < lap; at += size) {
        if (record_at(changes, at, &size) != NULL) {
            last = record_of(changes, at);
        } else if (last != NULL) {
            last->bytes += (uint32_t)size;
        } else {
            changes->oldest = lap;
        }
    }
}

/* Each record keeps its offset, and moves to the place that this has in the larger ring. */
static void grow_ring(struct kv_changes *changes, uint64_t size)
{
    const uint64_t before = changes->ring_bytes;
    const uint64_t lap = before == 0 ? 0 : changes->written - place_of(changes, changes->written);
    absorb_blank(changes, lap);
    changes->ring = kv_realloc(changes->ring, size);
    changes->ring_bytes = size;
    const uint64_t bounds[] = {changes->oldest, MAX(lap, changes->oldest), changes->written};
    for (uint32_t i = 0; i < 2; i++) {
        memmove(changes->ring + place_of(changes, bounds[i]),
                changes->ring + (bounds[i] & (before - 1)), bounds[i + 1] - bounds[i]);
    }
}

/* Resize the ring for a record of `bytes`, with which its command has `command_bytes`. */
__attribute__((noinline)) static void fit_ring(struct kv_changes *changes, uint64_t bytes,
                                               uint64_t command_bytes)
{
    const uint64_t limit = limit_of(changes);
    const uint64_t wanted = MIN(changes->written - changes->oldest + bytes, limit);
    const uint64_t needed = MAX(wanted, MIN(2 * command_bytes, KV_CHANGES_BYTES));
    uint64_t size = MAX(changes->ring_bytes, KV_CHANGES_BYTES_MIN);
    while (size < needed) {
        size *= 2;
    }
    if (size > changes->ring_bytes) {
        grow_ring(changes, size);
        return;
    }
    /* The newest changes fill the first `limit` bytes now, so they can stay where they are. */
    const uint64_t place = place_of(changes, changes->written);
    if (size > limit && needed <= limit && place <= limit && place + bytes > limit) {
        forget_oldest(changes, place);
        changes->ring = kv_realloc(changes->ring, limit);
        changes->ring_bytes = limit;
    }
}

/* Room for a record of so many bytes in one piece, behind a blank if need be. */
static struct change_record *take_room(struct kv_changes *changes, uint32_t bytes,
                                       uint64_t command_bytes)
{
    const uint64_t limit = limit_of(changes);
    const bool is_full = changes->written - changes->oldest + bytes > changes->ring_bytes;
    if ((changes->ring_bytes < limit ? is_full : changes->ring_bytes > limit) ||
        2 * command_bytes > changes->ring_bytes) {
        fit_ring(changes, bytes, command_bytes);
    }
    const size_t left = changes->ring_bytes - place_of(changes, changes->written);
    const bool blank = left < bytes;
    forget_oldest(changes, changes->ring_bytes - (blank ? left + bytes : bytes));
    if (blank) {
        if (left >= sizeof(struct change_record)) {
            memset(changes->ring + place_of(changes, changes->written), 0,
                   sizeof(struct change_record));
        }
        changes->written += left;
    }
    return record_of(changes, changes->written);
}

/* A table in which so many positions in a row have slots of their own, or one of the greatest size. */
static void resize_slots(struct kv_changes *changes, uint64_t positions)
{
    const struct kv_changes before = *changes;
    uint64_t count = KV_CHANGES_POSITIONS_MIN;
    while (count < positions_max(changes) && count < positions) {
        count *= 2;
    }
    changes->slots = kv_alloc_zero(count, sizeof(*changes->slots));
    changes->slot_count = count;
    for (uint64_t i = 0; i < before.slot_count; i++) {
        const struct kv_changes_slot *slot = &before.slots[i];
        if (slot->position >= before.floor && slot->position != 0) {
            *slot_of(changes, slot->position) = *slot;
        }
    }
    kv_free(before.slots);
}

/* Have a slot for this position, and for all others that are still known. False: it is too old for that. */
static bool reach_position(struct kv_changes *changes, uint64_t position)
{
    if (position == changes->newest) {
        return position >= changes->floor; /* An earlier key of the command has made the slot. */
    }
    const uint64_t newest = position > changes->newest ? position : changes->newest;
    const bool below = changes->lowest == 0 || position < changes->lowest;
    uint64_t lowest = below ? position : changes->lowest;
    lowest = lowest < changes->floor ? changes->floor : lowest;
    if (newest - lowest >= changes->slot_count && changes->slot_count < positions_max(changes)) {
        resize_slots(changes, newest - lowest + 1);
    }
    if (newest - lowest >= changes->slot_count) {
        changes->floor = newest - changes->slot_count + 1;
    }
    changes->newest = newest;
    changes->lowest = lowest < changes->floor ? changes->floor : lowest;
    return position >= changes->floor;
}

static uint8_t *key_of(struct change_record *record)
{
    return (uint8_t *)(record + 1) + (record->inside ? sizeof(struct change_link) : 0);
}

static uint64_t hash_of(struct change_record *record)
{
    return XXH3_64bits(key_of(record), record->key_size);
}

/* By hash, and then newest first. */
static int compare_overtakers(const void *left, const void *right)
{
    const struct overtaker *a = left, *b = right;
    if (a->hash != b->hash) {
        return a->hash < b->hash ? -1 : 1;
    }
    return (a->at < b->at) - (a->at > b->at);
}

/* Once for each command, so that its cost is not the product of its keys and the holder's. */
static void list_overtakers(struct kv_changes *changes, uint64_t position)
{
    struct kv_buffer *list = &changes->overtakers;
    struct change_link link = {changes->inside_last, changes->inside_newest};
    kv_buffer_clear(list);
    kv_buffer_reserve(list, sizeof(struct overtaker));
    while (link.newest > position && link.before >= changes->oldest) {
        struct change_record *held = record_of(changes, link.before);
        if (held->position > position) {
            const struct overtaker overtaker = {hash_of(held), link.before};
            kv_buffer_append(list, &overtaker, sizeof overtaker);
        }
        memcpy(&link, held + 1, sizeof link);
    }
    qsort(list->data, list->size / sizeof(struct overtaker), sizeof(struct overtaker),
          compare_overtakers);
    changes->overtaken = position;
}

/* The first overtaker whose hash is not lower, or `end`. */
static const struct overtaker *find_overtaker(const struct overtaker *first,
                                              const struct overtaker *end, uint64_t hash)
{
    while (first < end) {
        const struct overtaker *middle = first + (end - first) / 2;
        if (middle->hash < hash) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    return first;
}

/* The record's command has waited for a lock. Each change of its key that the holder made meanwhile
 * moves up to the index before, and this change takes the last one. */
__attribute__((noinline)) static void put_after_holders(struct kv_changes *changes,
                                                        struct change_record *record)
{
    if (changes->overtaken != record->position) {
        list_overtakers(changes, record->position);
    }
    const kv_slice key = kv_slice_of(key_of(record), record->key_size);
    const uint64_t hash = hash_of(record);
    const struct overtaker *first = (const void *)changes->overtakers.data;
    const struct overtaker *end = first + changes->overtakers.size / sizeof *first;
    for (const struct overtaker *next = find_overtaker(first, end, hash);
         next < end && next->hash == hash && next->at >= changes->oldest; next++) {
        struct change_record *held = record_of(changes, next->at);
        if (kv_slice_equal(key, kv_slice_of(key_of(held), held->key_size))) {
            const uint64_t shown = held->shown;
            held->shown = record->shown;
            record->shown = shown;
        }
    }
}

static void write_previous(uint8_t *at, const struct wire_previous *previous)
{
    const struct change_previous head = {previous->version.clock.value,
                                         (uint32_t)previous->value.size,
                                         previous->version.group.value};
    memcpy(at, &head, sizeof head);
    if (previous->value.size > 0) {
        memcpy(at + sizeof head, previous->value.data, previous->value.size);
    }
}

static struct wire_previous read_previous(const uint8_t *at)
{
    struct change_previous head;
    memcpy(&head, at, sizeof head);
    return (struct wire_previous){true,
                                  {{head.clock}, {(uint16_t)head.group}},
                                  kv_slice_of(at + sizeof head, head.value_size)};
}

/* `previous` may be NULL. */
static inline void add(struct kv_changes *changes, uint64_t position, kv_timestamp version,
                       kv_slice key, const kv_slice *value, uint8_t kind,
                       const struct wire_previous *previous)
{
    const size_t tail =
        previous == NULL ? 0 : sizeof(struct change_previous) + previous->value.size;
    const uint32_t value_size = value == NULL ? 0 : (uint32_t)value->size;
    const size_t head =
        sizeof(struct change_record) + (changes->inside ? sizeof(struct change_link) : 0);
    const uint32_t whole = (uint32_t)(head + key.size + value_size + tail + RECORD_ALIGN - 1);
    const uint32_t bytes = whole & ~(uint32_t)(RECORD_ALIGN - 1);
    if (position == 0 || position < changes->floor || !reach_position(changes, position)) {
        if (changes->inside_newest >= changes->floor && changes->inside_newest > 0) {
            changes->floor = changes->inside_newest + 1; /* it may belong at one of those indexes */
        }
        return;
    }
    struct kv_changes_slot *slot = slot_of(changes, position);
    const uint64_t earlier_bytes = slot->position == position ? changes->written - slot->begin : 0;
    struct change_record *record = take_room(changes, bytes, earlier_bytes + bytes);
    if (slot->position != position) {
        *slot = (struct kv_changes_slot){.position = position, .begin = changes->written};
    }
    KV_ASSERT(slot->count < UINT16_MAX);
    *record = (struct change_record){.position = position,
                                     .clock = version.clock.value,
                                     .bytes = bytes,
                                     .value_size = value_size,
                                     .key_size = (uint16_t)key.size,
                                     .group = version.group.value,
                                     .place = (uint16_t)slot->count,
                                     .member = changes->member,
                                     .kind = kind & 7U,
                                     .inside = changes->inside,
                                     .has_previous = previous != NULL,
                                     .in_order = changes->in_order,
                                     .is_replaced = changes->is_replaced,
                                     .shown = changes->written};
    uint8_t *at = key_of(record);
    if (key.size > 0) {
        memcpy(at, key.data, key.size);
    }
    if (value_size > 0) {
        memcpy(at + key.size, value->data, value_size);
    }
    if (previous != NULL) {
        write_previous(at + key.size + value_size, previous);
    }
    if (changes->inside) {
        const struct change_link link = {changes->inside_last, changes->inside_newest};
        memcpy(record + 1, &link, sizeof link);
        changes->inside_last = changes->written;
        changes->inside_newest = position > link.newest ? position : link.newest;
    } else if (position < changes->inside_newest && kind != WIRE_CHANGE_RANGE) {
        put_after_holders(changes, record);
        slot->has_waited = changes->may_have_waited;
    }
    changes->written += bytes;
    slot->end = changes->written;
    slot->count++;
    slot->gap = slot->gap || kind == WIRE_CHANGE_RANGE || slot->count > WIRE_WATCH_PLACES;
}

static uint8_t kind_of(const struct kv_changes *changes, const kv_slice *value)
{
    return value != NULL      ? WIRE_CHANGE_PUT
           : changes->expires ? WIRE_CHANGE_EXPIRED
                              : WIRE_CHANGE_DELETED;
}

/* Every put comes here, so this has its own copy of `add`, without the previous value. */
__attribute__((flatten)) void kv_changes_add(struct kv_changes *changes, uint64_t position,
                                             kv_timestamp version, kv_slice key,
                                             const kv_slice *value)
{
    add(changes, position, version, key, value, kind_of(changes, value), /* previous */ NULL);
}

bool kv_changes_take_previous(struct kv_changes *changes, uint64_t position, size_t bytes)
{
    if (changes->previous_position != position) {
        changes->previous_position = position;
        changes->previous_bytes = 0;
    }
    if (changes->previous_bytes + bytes > KV_CHANGES_PREVIOUS_BYTES_MAX) {
        return false;
    }
    changes->previous_bytes += bytes;
    return true;
}

void kv_changes_add_with(struct kv_changes *changes, uint64_t position, kv_timestamp version,
                         kv_slice key, const kv_slice *value, const struct wire_previous *previous)
{
    add(changes, position, version, key, value, kind_of(changes, value),
        previous->known ? previous : NULL);
}

void kv_changes_add_range(struct kv_changes *changes, uint64_t position, kv_timestamp version,
                          struct wire_range range)
{
    add(changes, position, version, range.from, &range.to, WIRE_CHANGE_RANGE, /* previous */ NULL);
}

static struct wire_change change_of(const struct kv_changes *changes,
                                    const struct change_record *indexed, unsigned wants)
{
    KV_ASSERT(indexed->shown >= changes->oldest); /* else the floor is above it */
    struct change_record *record = record_of(changes, indexed->shown);
    const uint8_t *at = key_of(record);
    struct wire_change change = {
        .index = indexed->position * wire_watch_places(wants) + indexed->place,
        .kind = (enum wire_change_kind)record->kind,
        .version = {{record->clock}, {record->group}},
        .key = kv_slice_of(at, record->key_size),
        .value = kv_slice_of(at + record->key_size, record->value_size),
        .in_order = indexed->in_order && (wants & WIRE_WATCH_WHOLE) != 0,
        .member = wire_watch_member(wants, record->member),
    };
    if (record->is_replaced && (wants & WIRE_WATCH_WHOLE) == 0) {
        change.version = wire_version_replaced(change.version);
    }
    if (record->has_previous && (wants & WIRE_WATCH_PREVIOUS) != 0) {
        change.previous = read_previous(at + record->key_size + record->value_size);
    }
    return change;
}

static bool begins_with(kv_slice key, kv_slice prefix)
{
    return key.size >= prefix.size &&
           (prefix.size == 0 || memcmp(key.data, prefix.data, prefix.size) == 0);
}

static struct wire_range cut_to(struct wire_range range, kv_slice prefix,
                                uint8_t room[KV_KEY_BYTES_MAX])
{
    return wire_range_common(range, wire_range_of_prefix(prefix, room));
}

static bool concerns(const struct wire_change *change, kv_slice prefix)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const struct wire_range range = {change->key, change->value};
    return change->kind == WIRE_CHANGE_RANGE ? !wire_range_is_empty(cut_to(range, prefix, room))
                                             : begins_with(change->key, prefix);
}

/* Return whether the change can be given as the watcher wants it. */
static bool can_give(const struct kv_changes_slot *slot, const struct change_record *record,
                     const struct wire_change *change, unsigned wants)
{
    const bool is_range = change->kind == WIRE_CHANGE_RANGE;
    if ((wants & WIRE_WATCH_PREVIOUS) != 0 && !is_range && !change->previous.known) {
        return false;
    }
    return (wants & WIRE_WATCH_WHOLE) != 0 ? !slot->has_waited
                                           : !is_range && record->place < WIRE_WATCH_PLACES;
}

/* Return whether the watcher misses changes at this position. */
static bool has_gap(const struct kv_changes *changes, const struct kv_changes_slot *slot,
                    const struct machine_watch *watch)
{
    uint64_t size;
    if ((watch->wants & WIRE_WATCH_WHOLE) != 0 &&
        watch->from > slot->position * WIRE_WATCH_WHOLE_PLACES + slot->count) {
        return true; /* [history.md, H4] A history has begun to list the keys of a deleted range. */
    }
    const bool may_have = (watch->wants & WIRE_WATCH_PREVIOUS) != 0 ||
                          ((watch->wants & WIRE_WATCH_WHOLE) != 0 ? slot->has_waited : slot->gap);
    for (uint64_t at = slot->begin; may_have && at < slot->end; at += size) {
        const struct change_record *record = record_at(changes, at, &size);
        if (record == NULL) {
            continue;
        }
        const struct wire_change change = change_of(changes, record, watch->wants);
        if (!can_give(slot, record, &change, watch->wants) && concerns(&change, watch->prefix)) {
            return true;
        }
    }
    return false;
}

/* [watches.md, OW9] Append a piece for each of the user's prefixes. */
static void append_range(struct wire_change change, const struct machine_watch *watch,
                         struct kv_buffer *ret)
{
    uint8_t watched_room[KV_KEY_BYTES_MAX];
    uint8_t piece_room[KV_KEY_BYTES_MAX];
    const struct wire_range watched =
        cut_to((struct wire_range){change.key, change.value}, watch->prefix, watched_room);
    const kv_slice *prefixes = watch->user != NULL ? watch->user->prefixes : &watch->prefix;
    const uint32_t count = watch->user != NULL ? watch->user->prefix_count : 1;
    for (uint32_t i = 0; i < count; i++) {
        const struct wire_range piece = cut_to(watched, prefixes[i], piece_room);
        change.key = piece.from;
        change.value = piece.to;
        if (!wire_range_is_empty(piece)) {
            wire_changes_append(ret, &change);
        }
    }
}

/* The changes of one position. False: the answer is full, and goes on at ret->next. */
static bool read_position(const struct kv_changes *changes, const struct kv_changes_slot *slot,
                          const struct machine_watch *watch, struct kv_buffer *ret_bytes,
                          struct machine_changes *ret)
{
    KV_ASSERT(slot->begin >= changes->oldest && slot->end <= changes->written);
    if (has_gap(changes, slot, watch)) {
        ret->gap = ret->count == 0; /* else the changes before it go first */
        ret->more = !ret->gap;
        ret->next = (slot->position + ret->gap) * wire_watch_places(watch->wants);
        ret->first = ret->gap ? ret->next : ret->first;
        return false;
    }
    uint64_t size;
    for (uint64_t at = slot->begin; at < slot->end; at += size) {
        const struct change_record *record = record_at(changes, at, &size);
        if (record == NULL) {
            continue;
        }
        const struct wire_change change = change_of(changes, record, watch->wants);
        if (change.index < watch->from || !concerns(&change, watch->prefix)) {
            continue;
        }
        const size_t bytes = change.key.size + change.value.size + change.previous.value.size;
        if (ret->count > 0 && ret_bytes->size + bytes > watch->bytes_max) {
            ret->next = change.index;
            ret->more = watch->user != NULL; /* The user may see none of these changes. */
            return false;
        }
        if (change.kind == WIRE_CHANGE_RANGE) {
            append_range(change, watch, ret_bytes);
        } else {
            wire_changes_append(ret_bytes, &change);
        }
        ret->count++;
    }
    return true;
}

void kv_changes_read(const struct kv_changes *changes, const struct machine_watch *watch,
                     struct kv_buffer *ret_bytes, struct machine_changes *ret)
{
    const uint64_t places = wire_watch_places(watch->wants);
    const uint64_t first = watch->first > changes->floor ? watch->first : changes->floor;
    const uint64_t end = (watch->last + 1) * places;
    *ret = (struct machine_changes){.first = first * places, .next = end};
    if (watch->from < ret->first || watch->from >= end) {
        ret->gap = watch->from < ret->first;
        ret->next = ret->gap ? ret->first : watch->from;
        return;
    }
    const uint64_t last = watch->last < changes->newest ? watch->last : changes->newest;
    const uint64_t from = watch->from / places;
    uint32_t looked = 0;
    for (uint64_t at = from > changes->lowest ? from : changes->lowest; at <= last; at++) {
        const struct kv_changes_slot *slot = slot_of(changes, at);
        if (looked >= KV_CHANGES_LOOK) {
            ret->next = at * places;
            ret->more = true;
            return;
        }
        looked++;
        if (slot->position == at) {
            looked += slot->count;
            if (!read_position(changes, slot, watch, ret_bytes, ret)) {
                return;
            }
        }
    }
}

void kv_changes_limit(struct kv_changes *changes, uint64_t bytes)
{
    KV_ASSERT(bytes >= KV_CHANGES_BYTES_MIN && bytes <= KV_CHANGES_BYTES && powerof2(bytes));
    changes->spared_bytes = KV_CHANGES_BYTES - bytes;
    const uint64_t count = positions_max(changes);
    if (changes->slot_count > count) {
        changes->floor = MAX(changes->floor, changes->newest + 1 - MIN(count, changes->newest + 1));
        resize_slots(changes, count);
    }
}

void kv_changes_clear(struct kv_changes *changes)
{
    kv_free(changes->ring);
    kv_free(changes->slots);
    kv_buffer_close(&changes->overtakers);
    *changes = (struct kv_changes){.spared_bytes = changes->spared_bytes};
}
