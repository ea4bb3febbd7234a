/* SPDX-License-Identifier: Apache-2.0 */
/* view: see the header. */
#include "client/gate/redis/commands/view.h"

#include <string.h>

#include "multicast/base/limits.h"

struct redis_copy {
    struct redis_copy *next;
    uint8_t bytes[];
};

struct redis_entry *redis_view_add(struct redis_view *view, kv_slice key, const kv_slice *stored)
{
    if (view->count == view->capacity) {
        view->capacity = 2 * view->capacity + 1;
        view->entries = kv_realloc(view->entries, view->capacity * sizeof *view->entries);
    }
    struct redis_entry *entry = &view->entries[view->count++];
    *entry = (struct redis_entry){.key = key};
    if (stored != NULL) {
        entry->value = (struct redis_value){.kind = redis_kind_of(*stored), .bytes = *stored};
    }
    return entry;
}

struct redis_entry *redis_view_find(struct redis_view *view, kv_slice key)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const uint32_t at = (view->found + i) % view->count;
        if (kv_slice_equal(view->entries[at].key, key)) {
            view->found = at;
            return &view->entries[at];
        }
    }
    return NULL;
}

kv_slice redis_view_keep(struct redis_view *view, kv_slice bytes)
{
    struct redis_copy *copy = kv_alloc(sizeof *copy + bytes.size);
    copy->next = view->copies;
    view->copies = copy;
    if (bytes.size > 0) {
        memcpy(copy->bytes, bytes.data, bytes.size);
    }
    return kv_slice_of(copy->bytes, bytes.size);
}

const char *redis_view_seal(struct redis_view *view)
{
    for (uint32_t i = 0; i < view->count; i++) {
        struct redis_value *value = &view->entries[i].value;
        if (!view->entries[i].changed) {
            continue;
        }
        if (redis_value_seal(value).size > KV_VALUE_BYTES_MAX) {
            return "ERR the value would exceed its limit of 1 MiB; nothing was changed";
        }
        if (value->kind == REDIS_STRING && redis_is_reserved(value->bytes)) {
            return "ERR a string cannot begin with the bytes FF FF FF 6B 76 01; nothing was "
                   "changed";
        }
    }
    return NULL;
}

void redis_view_clear(struct redis_view *view)
{
    while (view->count > 0) {
        redis_value_close(&view->entries[--view->count].value);
    }
    while (view->copies != NULL) {
        struct redis_copy *copy = view->copies;
        view->copies = copy->next;
        kv_free(copy);
    }
    view->found = 0;
}

void redis_view_close(struct redis_view *view)
{
    redis_view_clear(view);
    kv_free(view->entries);
    *view = (struct redis_view){0};
}

void redis_entry_set(struct redis_entry *entry, kv_slice string)
{
    redis_value_close(&entry->value);
    entry->value = (struct redis_value){.kind = REDIS_STRING, .bytes = string};
    entry->changed = true;
}

void redis_entry_remove(struct redis_entry *entry)
{
    if (redis_entry_exists(entry)) {
        redis_value_close(&entry->value);
        redis_entry_persist(entry);
        entry->changed = true;
    }
}

void redis_entry_changed(struct redis_entry *entry, enum redis_kind kind)
{
    entry->value.kind = kind;
    entry->value.opened = true;
    entry->changed = true;
    if (entry->value.count == 0) {
        redis_entry_remove(entry);
    }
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
