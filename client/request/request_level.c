/* SPDX-License-Identifier: Apache-2.0 */
/* request_level: see the header. */
#include "client/request/request_level.h"

#include <string.h>
#include <sys/param.h>

/* A page has twice as many rows as the one before it had names, and at least so many. */
#define PAGE_ROWS_MIN 2

kv_slice request_name_by_separators(kv_slice key, size_t front, const char *separators)
{
    for (size_t i = MAX(front, 1); i < key.size; i++) {
        if (key.data[i] != '\0' && strchr(separators, key.data[i]) != NULL) {
            return kv_slice_of(key.data, i + 1);
        }
    }
    return key;
}

static void take_name(struct request_level *level, kv_slice key)
{
    const size_t front = MIN(level->front, key.size);
    if (level->separators != NULL) {
        const uint8_t last = key.data[key.size - 1];
        level->name = request_name_by_separators(key, front, level->separators);
        level->is_key =
            level->name.size == key.size &&
            (key.size <= MAX(front, 1) || last == '\0' || !strchr(level->separators, last));
        return;
    }
    const uint8_t *found =
        memmem(key.data + front, key.size - front, level->delimiter.data, level->delimiter.size);
    level->is_key = found == NULL;
    level->name = found == NULL
                      ? key
                      : kv_slice_of(key.data, (size_t)(found - key.data) + level->delimiter.size);
}

/* An empty key is the end of all keys. */
static void skip_to(struct request_level *level, kv_slice key)
{
    const kv_slice to = format_slice(level->cursor.op.to);
    if (key.size == 0 || (to.size > 0 && kv_slice_compare(key, to) >= 0)) {
        level->cursor.more = false;
        level->next_row = kv_result_count(level->cursor.page);
        return;
    }
    memmove(level->after, key.data, key.size);
    level->after_size = key.size;
    kv_cursor_skip_to(&level->cursor, format_bytes(key));
}

static bool turn_page(struct request_level *level)
{
    const kv_result *page = NULL;
    level->cursor.op.limit = MIN(MAX(2 * level->names_of_page, PAGE_ROWS_MIN), KV_SCAN_ROWS_MAX);
    level->names_of_page = 0;
    level->next_row = 0;
    return kv_cursor_next(&level->cursor, &page) && kv_result_count(page) > 0;
}

bool request_level_next(struct request_level *level)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    while (level->next_row < kv_result_count(level->cursor.page) || turn_page(level)) {
        level->row = level->next_row++;
        const kv_slice key = format_slice(kv_result_key(level->cursor.page, level->row));
        if (kv_slice_compare(key, kv_slice_of(level->after, level->after_size)) < 0) {
            continue;
        }
        if (wire_range_has(level->hidden, key)) {
            skip_to(level, level->hidden.to);
            continue;
        }
        take_name(level, key);
        level->names_of_page++;
        skip_to(level, level->is_key ? wire_key_after(key, room)
                                     : wire_range_of_prefix(level->name, room).to);
        return true;
    }
    return false;
}
