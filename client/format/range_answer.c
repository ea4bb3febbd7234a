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

struct reading {
    format_range_reader reader;
    void *context;
    const kv_op *op;
    struct wire_range range;
    bool needs_digest; /* of the whole range */
    struct format_range_answer *answer;
};

static kv_status count_reserved(const struct reading *reading)
{
    const struct wire_range range = wire_range_common(reading->range, format_reserved_range());
    const kv_op op = {.code = KV_OP_COUNT,
                      .from = format_bytes(range.from),
                      .to = format_bytes(range.to),
                      .stale_ok = reading->op->stale_ok};
    if (wire_range_is_empty(range)) {
        return KV_OK;
    }
    return reading->reader(reading->context, &op, &reading->answer->reserved);
}

/* Add a page of one side to the answer, and take its rows off *rows_left. */
static kv_status read_side(const struct reading *reading, struct wire_range side,
                           uint32_t *rows_left)
{
    struct format_range_answer *answer = reading->answer;
    KV_ASSERT(*rows_left > 0); /* a limit of 0 would ask for a full page */
    KV_ASSERT(answer->page_count < sizeof answer->pages / sizeof answer->pages[0]);
    kv_op op = *reading->op;
    op.from = format_bytes(side.from);
    op.to = format_bytes(side.to);
    op.limit = *rows_left;
    if (wire_range_is_empty(side)) { /* An empty page still has the fields of an answer. */
        op.from = format_bytes(format_reserved_range().from);
        op.to = op.from;
    }
    kv_result **page = &answer->pages[answer->page_count++];
    const kv_status status = reading->reader(reading->context, &op, page);
    answer->more = kv_result_more(*page);
    *rows_left -= kv_result_count(*page);
    return status;
}

static kv_status read_both_sides(const struct reading *reading)
{
    struct format_range_answer *answer = reading->answer;
    const bool reverse = reading->op->code == KV_OP_SCAN_REVERSE;
    const struct wire_range below = format_below_reserved(reading->range);
    const struct wire_range above = format_above_reserved(reading->range);
    const uint32_t limit = reading->op->limit;
    uint32_t rows_left = limit == 0 || limit > KV_SCAN_ROWS_MAX ? KV_SCAN_ROWS_MAX : limit;

    kv_status status = read_side(reading, reverse ? above : below, &rows_left);
    if (status != KV_OK || answer->more || rows_left == 0) {
        answer->more = true;
        return status;
    }
    if (reading->needs_digest && kv_result_digest(answer->pages[0]).size > 0) {
        status = count_reserved(reading);
    }
    return status == KV_OK ? read_side(reading, reverse ? below : above, &rows_left) : status;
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

kv_status format_range_read(format_range_reader reader, void *context, const kv_op *op, bool skips,
                            struct format_range_answer *ret)
{
    const struct reading reading = {.reader = reader,
                                    .context = context,
                                    .op = op,
                                    .range = {format_slice(op->from), format_slice(op->to)},
                                    .needs_digest = true,
                                    .answer = ret};
    *ret = (struct format_range_answer){.code = op->code, .page_count = 1};
    kv_status status = reader(context, op, &ret->pages[0]);
    if (status != KV_OK) {
        return status;
    }
    if (op->code == KV_OP_COUNT) {
        ret->count = kv_result_number(ret->pages[0]);
        if (skips && ret->count > 0) {
            status = count_reserved(&reading);
            ret->count -= kv_result_number(ret->reserved);
        }
        return status;
    }
    ret->more = kv_result_more(ret->pages[0]);
    if (!skips || !has_reserved(ret->pages[0])) {
        return KV_OK;
    }
    format_range_answer_close(ret);
    return read_both_sides(&reading);
}

kv_status format_range_read_sides(format_range_reader reader, void *context, const kv_op *op,
                                  struct format_range_answer *ret)
{
    const struct reading reading = {.reader = reader,
                                    .context = context,
                                    .op = op,
                                    .range = {format_slice(op->from), format_slice(op->to)},
                                    .answer = ret};
    *ret = (struct format_range_answer){.code = op->code};
    const kv_status status = read_both_sides(&reading);
    if (status == KV_OK && op->code == KV_OP_COUNT) {
        ret->count = kv_result_number(ret->pages[0]) + kv_result_number(ret->pages[1]);
    }
    return status;
}

void format_range_answer_close(struct format_range_answer *answer)
{
    kv_result_free(answer->pages[0]);
    kv_result_free(answer->pages[1]);
    kv_result_free(answer->reserved);
    *answer = (struct format_range_answer){.code = answer->code};
}

/* A page without rows, which stands for the keys that were left out. */
static json_t *reserved_page_json(const kv_result *count)
{
    json_t *digest = kvctl_bytes_json(KVCTL_ENCODING_HEX, kv_result_digest(count));
    return json_pack("{s[] s[] so}", "result", "versions", "digest", digest);
}

json_t *format_range_answer_json(const struct format_range_answer *answer,
                                 enum kvctl_encoding encoding)
{
    json_t *json = NULL;
    if (answer->code != KV_OP_COUNT && answer->reserved != NULL) {
        json = reserved_page_json(answer->reserved);
    }
    for (uint32_t i = 0; i < answer->page_count; i++) {
        json_t *page = kvctl_answer_json(answer->code, KV_OK, answer->pages[i], encoding, false);
        json = kvctl_pages_join(json, page);
    }
    if (answer->code == KV_OP_COUNT) {
        json_object_set_new(json, "result", json_integer(answer->count));
    } else {
        json_object_set_new(json, "more", json_boolean(answer->more));
    }
    return json;
}
