/* SPDX-License-Identifier: Apache-2.0 */
/* range_answer: a scan is first executed as it was asked for. Only if that page has a reserved key
 * is it read again, in one part on each side of those keys. */
#include "client/format/range_answer.h"

#include <inttypes.h>
#include <string.h>

#include "client/format/operation.h"
#include "multicast/base/assert.h"

/* ---- Deleting ---- */

int64_t format_deleted_count(const kv_result *result, uint32_t row, uint32_t count)
{
    uint64_t sum = 0;
    for (uint32_t step = row; step < row + count; step++) {
        const kv_slice digits = format_slice(kv_result_value(result, step));
        uint64_t number = 0;
        for (size_t i = 0; i < digits.size; i++) {
            number = 10 * number + (uint64_t)(digits.data[i] - '0');
        }
        sum += number;
    }
    return (int64_t)sum;
}

kv_bytes kvctl_deleted_text(const kv_result *result, uint32_t row,
                            char room[KVCTL_DELETED_TEXT_BYTES])
{
    (void)snprintf(room, KVCTL_DELETED_TEXT_BYTES, "%" PRId64,
                   format_deleted_count(result, row, 2));
    return kv_bytes_of(room, strlen(room));
}

void kvctl_txn_join_rows(const uint32_t continued[KVCTL_TXN_PARTS], const kv_result *result,
                         enum kvctl_encoding encoding, json_t *answer)
{
    json_t *rows = json_object_get(answer, "rows");
    const bool held = json_is_true(json_object_get(answer, "guards_held"));
    const uint32_t of_branch = continued[held ? KVCTL_TXN_THEN : KVCTL_TXN_ELSE];
    for (uint32_t row = (uint32_t)json_array_size(rows); row-- > 0;) {
        if (kvctl_txn_is_continued(of_branch, row)) {
            char room[KVCTL_DELETED_TEXT_BYTES];
            json_t *count = kvctl_bytes_json(encoding, kvctl_deleted_text(result, row, room));
            json_array_set_new(json_array_get(rows, row), 1, count);
            json_array_remove(rows, row + 1);
        }
    }
}

/* ---- Reading ---- */

static struct wire_range range_of(const kv_op *op)
{
    return (struct wire_range){format_slice(op->from), format_slice(op->to)};
}

static kv_op_code code_to_read(const struct format_range *range, kv_op_code code)
{
    return range->keys_only && code == KV_OP_SCAN ? KV_OP_KEYS : code;
}

static void aim_at(struct format_range *range, kv_op_code code, struct wire_range part)
{
    if (wire_range_is_empty(part)) { /* An empty page still has the fields of an answer. */
        part.from = format_reserved_range().from;
        part.to = part.from;
    }
    range->cursor.op.code = code_to_read(range, code);
    range->cursor.op.from = format_bytes(part.from);
    range->cursor.op.to = format_bytes(part.to);
}

static void begin_first_side(struct format_range *range)
{
    const struct wire_range rest = range_of(&range->cursor.op);
    const bool reverse = range->asked.code == KV_OP_SCAN_REVERSE;
    range->phase = FORMAT_FIRST_SIDE;
    aim_at(range, range->asked.code,
           reverse ? format_above_reserved(rest) : format_below_reserved(rest));
}

static void begin_second_side(struct format_range *range)
{
    const struct wire_range all = range_of(&range->asked);
    const bool reverse = range->asked.code == KV_OP_SCAN_REVERSE;
    range->phase = FORMAT_SECOND_SIDE;
    aim_at(range, range->asked.code,
           reverse ? format_below_reserved(all) : format_above_reserved(all));
}

static struct wire_range reserved_part(const struct format_range *range)
{
    return wire_range_common(range_of(&range->asked), format_reserved_range());
}

/* Returns whether the answer has room for a row. */
static bool set_page_limit(struct format_range *range)
{
    if (range->asked.code == KV_OP_COUNT) {
        return true;
    }
    const uint64_t limit = range->limit == 0 ? KV_SCAN_ROWS_MAX : range->limit;
    const uint64_t left = limit > range->count ? limit - range->count : 0;
    range->cursor.op.limit = left < KV_SCAN_ROWS_MAX ? (uint32_t)left : KV_SCAN_ROWS_MAX;
    return left > 0 && (range->bytes_max == 0 || range->bytes < range->bytes_max);
}

void format_range_begin(struct format_range *range, const kv_op *op)
{
    range->asked = *op;
    kv_cursor_init(&range->cursor, NULL, NULL, op);
    range->cursor.op.code = code_to_read(range, op->code);
    (void)set_page_limit(range);
    if (wire_range_is_empty(reserved_part(range))) {
        range->reserved = FORMAT_RESERVED_SHOWN;
    }
    if (range->reserved == FORMAT_RESERVED_UNREAD ||
        (range->reserved == FORMAT_RESERVED_SKIPPED && op->code == KV_OP_COUNT)) {
        begin_first_side(range);
    }
}

static bool has_reserved(const kv_result *page)
{
    for (uint32_t row = 0; row < kv_result_count(page); row++) {
        if (format_is_reserved(kv_result_key(page, row))) {
            return true;
        }
    }
    return false;
}

/* The keys that were left out add only to the digest. */
static void take_reserved(struct format_range *range, const kv_result *count)
{
    json_t *digest = kvctl_bytes_json(KVCTL_ENCODING_HEX, kv_result_digest(count));
    range->json = kvctl_pages_join(
        json_pack("{s[] s[] so}", "result", "versions", "digest", digest), range->json);
    begin_second_side(range);
}

static void add_page(struct format_range *range, const kv_result *page)
{
    const bool counts = range->asked.code == KV_OP_COUNT;
    range->count += counts ? (uint64_t)kv_result_number(page) : kv_result_count(page);
    for (uint32_t row = 0; row < kv_result_count(page); row++) {
        range->bytes += kv_result_key(page, row).size + kv_result_value(page, row).size;
    }
    kv_cursor_pass(&range->cursor, page);
    range->more = range->cursor.more || range->phase == FORMAT_FIRST_SIDE;
    if (range->wants_json) {
        json_t *json = kvctl_answer_json(range->asked.code, KV_OK, page, range->encoding, false);
        json_t *rows = json_object_get(json, "result");
        for (size_t row = 0; range->keys_only && row < json_array_size(rows); row++) {
            json_array_remove(json_array_get(rows, row), 1);
        }
        range->json = kvctl_pages_join(range->json, json);
        json_object_set_new(range->json, counts ? "result" : "more",
                            counts ? json_integer((json_int_t)range->count)
                                   : json_boolean(range->more));
    }
}

bool format_range_take(struct format_range *range, kv_status status, const kv_result *page)
{
    KV_ASSERT(range->phase != FORMAT_DONE);
    range->status = status;
    if (status != KV_OK) {
        range->phase = FORMAT_DONE;
        return false;
    }
    if (range->phase == FORMAT_BETWEEN) {
        take_reserved(range, page);
        return false;
    }
    if (range->phase == FORMAT_WHOLE && range->reserved != FORMAT_RESERVED_SHOWN &&
        has_reserved(page)) {
        begin_first_side(range);
        return false;
    }
    add_page(range, page);
    if (!range->more || !set_page_limit(range) || (range->limit == 0 && range->cursor.more)) {
        range->phase = FORMAT_DONE;
    } else if (!range->cursor.more && range->reserved == FORMAT_RESERVED_SKIPPED &&
               json_object_get(range->json, "digest") != NULL) {
        range->phase = FORMAT_BETWEEN;
        aim_at(range, KV_OP_COUNT, reserved_part(range));
    } else if (!range->cursor.more) {
        begin_second_side(range);
    }
    return true;
}

bool format_range_next(struct format_range *range, kv_reader *read, void *source, kv_result **page)
{
    for (;;) {
        kv_result_free(*page);
        *page = NULL;
        if (range->phase == FORMAT_DONE) {
            return false;
        }
        const kv_status status = read(source, &range->cursor.op, page);
        if (format_range_take(range, status, *page)) {
            return true;
        }
    }
}

kv_status format_range_read(struct format_range *range, const kv_op *op, kv_reader *read,
                            void *source)
{
    kv_result *page = NULL;
    format_range_begin(range, op);
    while (format_range_next(range, read, source, &page)) {
    }
    return range->status;
}
