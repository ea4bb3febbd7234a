/* SPDX-License-Identifier: Apache-2.0 */
/* lua_rows: the rows that the calls of one message share; see lua_internal.h. The node checks each
 * use (LP21), so forgetting a row or keeping a wrong one costs only time. */
#include <string.h>
#include <xxhash.h>

#include "partition/calls/lua/lua_internal.h"

#define ROWS_MAX   2048
#define SLOTS      ((size_t)2 * ROWS_MAX)
#define ROOM_BYTES ((size_t)512 * 1024)

static struct {
    struct row {
        struct lua_frame frame;
        bool is_known;
        uint16_t *slot;
    } all[ROWS_MAX];
    uint16_t slots[SLOTS]; /* a row's index plus one; 0: none */
    uint16_t count;
    size_t used;
    uint8_t room[ROOM_BYTES];
} rows;

static uint16_t *slot_of(kv_slice key)
{
    size_t at = XXH3_64bits(key.data, key.size) % SLOTS;
    while (rows.slots[at] != 0 && !kv_slice_equal(rows.all[rows.slots[at] - 1].frame.first, key)) {
        at = (at + 1) % SLOTS;
    }
    return &rows.slots[at];
}

static kv_slice keep(kv_slice bytes)
{
    uint8_t *copy = rows.room + rows.used;
    rows.used += bytes.size;
    return kv_slice_of(bytes.size == 0 ? copy : memcpy(copy, bytes.data, bytes.size), bytes.size);
}

void rows_clear(void)
{
    while (rows.count > 0) {
        *rows.all[--rows.count].slot = 0;
    }
    memset(rows.room, 0, rows.used);
    rows.used = 0;
}

void rows_forget(kv_slice key)
{
    const uint16_t found = *slot_of(key);
    if (found != 0) {
        rows.all[found - 1].is_known = false;
    }
}

void rows_keep(kv_slice key, kv_slice value, bool exists)
{
    if (value.size > LUA_KEPT_VALUE_BYTES) {
        rows_forget(key);
        return;
    }
    if (rows.count == ROWS_MAX || key.size + value.size > ROOM_BYTES - rows.used) {
        rows_clear();
    }
    uint16_t *slot = slot_of(key);
    if (*slot == 0) {
        rows.all[rows.count] =
            (struct row){.frame = {.kind = LUA_FRAME_KEPT, .first = keep(key)}, .slot = slot};
        *slot = ++rows.count;
    }
    struct row *row = &rows.all[*slot - 1];
    row->frame.second = keep(value);
    row->frame.number = exists;
    row->is_known = true;
}

const struct lua_frame *rows_find(kv_slice key)
{
    const uint16_t found = *slot_of(key);
    return found != 0 && rows.all[found - 1].is_known ? &rows.all[found - 1].frame : NULL;
}
