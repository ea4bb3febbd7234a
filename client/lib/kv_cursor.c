/* SPDX-License-Identifier: Apache-2.0 */
/* kv_cursor: a range, page by page. It uses only the public functions of a client. */
#include "client/lib/kv_cursor.h"
#include "client/lib/kv_pages.h"

#include <stdlib.h>
#include <string.h>

#include "partition/command/range.h"

kv_status kv_read_client(void *source, const kv_op *op, kv_result **ret)
{
    return kv_execute(source, op, ret);
}

kv_status kv_read_snapshot(void *source, const kv_op *op, kv_result **ret)
{
    return kv_snapshot_execute(source, op, ret);
}

kv_status kv_read_tx(void *source, const kv_op *op, kv_result **ret)
{
    return kv_tx_execute(source, op, ret);
}

static kv_slice slice_of(kv_bytes bytes)
{
    return kv_slice_of(bytes.data, bytes.size);
}

static kv_bytes copy_to(uint8_t *room, kv_bytes bytes)
{
    if (bytes.size > 0) {
        memmove(room, bytes.data, bytes.size);
    }
    return kv_bytes_of(room, bytes.size);
}

void kv_cursor_init(kv_cursor *cursor, kv_reader *read, void *source, const kv_op *op)
{
    *cursor = (kv_cursor){.read = read, .source = source, .op = *op, .more = true};
}

void kv_cursor_init_prefix(kv_cursor *cursor, kv_reader *read, void *source, kv_op_code code,
                           kv_bytes prefix)
{
    kv_cursor_init(cursor, read, source, &(kv_op){.code = code, .number = KV_SCAN_LOOSE});
    cursor->more = prefix.size <= KV_KEY_BYTES_MAX;
    if (cursor->more) {
        cursor->op.from = copy_to(cursor->from, prefix);
        cursor->op.to =
            kv_bytes_of(cursor->to, wire_range_of_prefix(slice_of(prefix), cursor->to).to.size);
    }
}

void kv_cursor_pass(kv_cursor *cursor, const kv_result *page)
{
    const uint32_t count = kv_result_count(page);
    cursor->more = count > 0 && kv_result_more(page);
    if (!cursor->more) {
        return;
    }
    const kv_bytes last = kv_result_key(page, count - 1);
    if (cursor->op.code == KV_OP_SCAN_REVERSE) {
        cursor->op.to = copy_to(cursor->to, last);
    } else {
        cursor->op.from =
            kv_bytes_of(cursor->from, wire_key_after(slice_of(last), cursor->from).size);
        cursor->more = cursor->op.from.size > 0;
    }
}

void kv_cursor_skip_to(kv_cursor *cursor, kv_bytes key)
{
    if (key.size <= KV_KEY_BYTES_MAX &&
        kv_slice_compare(slice_of(key), slice_of(cursor->op.from)) > 0) {
        cursor->op.from = copy_to(cursor->from, key);
    }
}

kv_status kv_cursor_finish(kv_cursor *cursor)
{
    kv_result_free(cursor->page);
    cursor->page = NULL;
    return cursor->status;
}

bool kv_cursor_next(kv_cursor *cursor, const kv_result **ret)
{
    *ret = NULL;
    if (cursor == NULL || !cursor->more) {
        return false;
    }
    (void)kv_cursor_finish(cursor);
    cursor->status = cursor->read(cursor->source, &cursor->op, &cursor->page);
    if (cursor->status != KV_OK) {
        return false;
    }
    kv_cursor_pass(cursor, cursor->page);
    *ret = cursor->page;
    return true;
}

kv_status kv_cursor_status(const kv_cursor *cursor)
{
    return cursor == NULL ? KV_INVALID : cursor->status;
}

kv_status kv_cursor_new(kv_reader *read, void *source, const kv_op *op, kv_cursor **ret)
{
    enum { BOUND_BYTES_MAX = KV_KEY_BYTES_MAX + 1 }; /* a key and a zero byte */
    *ret = NULL;
    if (source == NULL || op == NULL ||
        (op->code != KV_OP_SCAN && op->code != KV_OP_SCAN_REVERSE && op->code != KV_OP_KEYS) ||
        (op->from.data == NULL && op->from.size > 0) || (op->to.data == NULL && op->to.size > 0)) {
        return KV_INVALID;
    }
    if (op->from.size > BOUND_BYTES_MAX || op->to.size > BOUND_BYTES_MAX) {
        return KV_TOO_LARGE;
    }
    kv_cursor *cursor = malloc(sizeof *cursor + op->from.size + op->to.size);
    if (cursor == NULL) {
        return KV_CLOSED;
    }
    uint8_t *bounds = (uint8_t *)(cursor + 1);
    kv_cursor_init(cursor, read, source, op);
    cursor->op.from = copy_to(bounds, op->from);
    cursor->op.to = copy_to(bounds + op->from.size, op->to);
    *ret = cursor;
    return KV_OK;
}

void kv_cursor_close(kv_cursor **cursor)
{
    if (*cursor != NULL) {
        (void)kv_cursor_finish(*cursor);
        if ((*cursor)->close != NULL) {
            (*cursor)->close((*cursor)->source);
        }
        free(*cursor);
        *cursor = NULL;
    }
}

kv_bytes kv_prefix_end(kv_bytes prefix, void *room)
{
    uint8_t *bytes = room;
    kv_bytes end = copy_to(bytes, prefix);
    while (end.size > 0 && bytes[end.size - 1] == UINT8_MAX) {
        end.size--;
    }
    if (end.size > 0) {
        bytes[end.size - 1]++;
    }
    return end;
}
