/* SPDX-License-Identifier: Apache-2.0 */
/* view: see the header. */
#include "client/gate/redis/commands/view.h"

#include <string.h>
#include <xxhash.h>

#include "multicast/base/grow.h"
#include "multicast/base/limits.h"

/* So few entries are searched without a hash table. */
#define UNINDEXED_MAX 32

static void close_value(struct redis_value *value)
{
    kv_buffer_close(&value->own);
    *value = (struct redis_value){0};
}

uint8_t *redis_value_grow(struct redis_value *value, size_t size)
{
    struct kv_buffer *own = &value->own;
    if (own->data == NULL) {
        kv_buffer_reserve(own, 1); /* so that an empty one has an address */
        kv_buffer_append(own, value->bytes.data, value->bytes.size);
    }
    if (size > own->size) {
        kv_buffer_reserve(own, size - own->size);
        memset(own->data + own->size, 0, size - own->size);
        own->size = size;
    }
    value->bytes = kv_buffer_slice(own);
    value->items = NULL;
    return own->data;
}

struct redis_entry *redis_view_add(struct redis_view *view, kv_slice key, const kv_slice *stored)
{
    KV_GROW(view->entries, view->count, view->capacity);
    struct redis_entry *entry = &view->entries[view->count++];
    *entry = (struct redis_entry){.key = key};
    if (stored != NULL) {
        entry->value = (struct redis_value){.kind = redis_kind_of(*stored), .bytes = *stored};
    }
    return entry;
}

/* The key's slot, or the free one where it belongs. At least half of the slots are free. */
static uint32_t *slot_of(const struct redis_view *view, kv_slice key)
{
    for (uint64_t at = XXH3_64bits(key.data, key.size);; at++) {
        uint32_t *slot = &view->slots[at % view->slot_count];
        if (*slot == 0 || kv_slice_equal(view->entries[*slot - 1].key, key)) {
            return slot;
        }
    }
}

static void update_index(struct redis_view *view)
{
    if (view->indexed == 0 || 2 * view->count > view->slot_count) {
        kv_free(view->slots);
        view->slot_count = 4 * view->count;
        view->slots = kv_alloc_zero(view->slot_count, sizeof *view->slots);
        view->indexed = 0;
    }
    for (; view->indexed < view->count; view->indexed++) {
        uint32_t *slot = slot_of(view, view->entries[view->indexed].key);
        if (*slot == 0) {
            *slot = view->indexed + 1;
        }
    }
}

void redis_view_truncate(struct redis_view *view, uint32_t count)
{
    if (count < view->count) {
        view->count = count;
        view->indexed = 0;
    }
}

void redis_view_count(struct redis_view *view, struct redis_entry *entry)
{
    view->pager.bytes = view->pager.bytes - entry->counted + entry->value.own.size;
    entry->counted = entry->value.own.size;
}

struct redis_entry *redis_view_find(struct redis_view *view, kv_slice key)
{
    if (view->count > UNINDEXED_MAX) {
        update_index(view);
        const uint32_t number = *slot_of(view, key);
        return number == 0 ? NULL : &view->entries[number - 1];
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const uint32_t at = (view->found + i) % view->count;
        if (kv_slice_equal(view->entries[at].key, key)) {
            view->found = at;
            return &view->entries[at];
        }
    }
    return NULL;
}

static void seal(void *context)
{
    struct redis_view *view = context;
    for (uint32_t i = 0; i < view->count; i++) {
        struct redis_value *value = &view->entries[i].value;
        if (!view->entries[i].changed || value->kind == REDIS_NONE) {
            continue;
        }
        if (value->items != NULL) {
            value->bytes = redis_collection_seal(value->items, view->nonce);
        } else if (value->bytes.size > KV_VALUE_BYTES_MAX) {
            redis_pager_leave(&view->pager,
                              "ERR the value would exceed its limit of 1 MiB; nothing was changed");
        } else if (value->kind == REDIS_STRING && redis_is_reserved(value->bytes)) {
            redis_pager_leave(&view->pager, "ERR a string cannot begin with the bytes FF FF FF 6B "
                                            "76 01; nothing was changed");
        }
    }
}

bool redis_view_seal(struct redis_view *view)
{
    return redis_pager_try(&view->pager, seal, view);
}

void redis_view_clear(struct redis_view *view)
{
    while (view->count > 0) {
        close_value(&view->entries[--view->count].value);
    }
    redis_pager_clear(&view->pager);
    view->lacks_ttls = false;
    view->found = 0;
    view->indexed = 0;
}

void redis_view_close(struct redis_view *view)
{
    redis_view_clear(view);
    redis_pager_close(&view->pager);
    kv_free(view->entries);
    kv_free(view->slots);
    view->slots = NULL;
    view->entries = NULL;
    view->capacity = 0;
}

void redis_entry_set(struct redis_entry *entry, kv_slice string)
{
    close_value(&entry->value);
    entry->value = (struct redis_value){.kind = REDIS_STRING, .bytes = string};
    entry->changed = true;
}

void redis_entry_remove(struct redis_entry *entry)
{
    if (redis_entry_exists(entry)) {
        close_value(&entry->value);
        redis_entry_persist(entry);
        entry->changed = true;
    }
}

void redis_entry_changed(struct redis_entry *entry)
{
    const struct redis_collection *items = entry->value.items;
    if (redis_count(items) == 0 && items->kind != REDIS_STREAM) {
        redis_entry_remove(entry);
    } else {
        entry->value.kind = items->kind;
        entry->changed = true;
    }
}

void redis_entry_store(struct redis_entry *entry, struct redis_collection *items)
{
    redis_entry_remove(entry);
    entry->value.items = items;
    redis_entry_changed(entry);
}

int64_t redis_entry_end(struct redis_view *view, const struct redis_entry *entry)
{
    if (entry->life != REDIS_LIFE_KEPT || entry->end_ms != 0 || entry->ttl_ms == 0 ||
        entry->ttl_ms == REDIS_TTL_LEASE) {
        return entry->end_ms;
    }
    if (entry->ttl_ms == REDIS_TTL_UNKNOWN) {
        view->lacks_ttls = true;
        return 0;
    }
    return view->now_ms + entry->ttl_ms;
}

void redis_entry_expire(const struct redis_view *view, struct redis_entry *entry,
                        enum redis_life life, int64_t end_ms)
{
    entry->life = life;
    entry->end_ms = end_ms;
    if (end_ms <= view->now_ms) {
        redis_entry_remove(entry);
    }
}

void redis_entry_persist(struct redis_entry *entry)
{
    entry->life = REDIS_LIFE_ENDS;
    entry->end_ms = 0;
}
