/* SPDX-License-Identifier: Apache-2.0 */
/* range_answer: one answer to a scan, count or range delete that went around the reserved keys
 * (reserved.h). A digest still covers those keys, because the nodes check a range guard against the
 * whole range. One thread at a time uses an answer. */
#ifndef CLIENT_FORMAT_RANGE_ANSWER_H
#define CLIENT_FORMAT_RANGE_ANSWER_H

#include <jansson.h>

#include "client/format/reserved.h"
#include "client/format/txn.h"
#include "client/lib/kv_cursor.h"

/* The number of keys that `count` range deletes have deleted, from `row` on. */
int64_t format_deleted_count(const kv_result *result, uint32_t row, uint32_t count);

/* The same for the two halves of a split step, as the text of a row. It borrows from `room`. */
enum { KVCTL_DELETED_TEXT_BYTES = 24 };
kv_bytes kvctl_deleted_text(const kv_result *result, uint32_t row,
                            char room[KVCTL_DELETED_TEXT_BYTES]);

/* Make one row of the two halves of each split step, in the JSON answer to a transaction.
 * `continued` is that of its struct kvctl_txn. */
void kvctl_txn_join_rows(const uint32_t continued[KVCTL_TXN_PARTS], const kv_result *result,
                         enum kvctl_encoding encoding, json_t *answer);

/* Whether a reader leaves the reserved keys out. An interactive transaction must not even read
 * them, because it conflicts with every change to what it has read. */
enum format_reserved { FORMAT_RESERVED_SHOWN, FORMAT_RESERVED_SKIPPED, FORMAT_RESERVED_UNREAD };

/* For an answer that is held whole: the size of its rows beyond which it takes no further page. */
#define FORMAT_RANGE_BYTES_MAX ((size_t)16 * 1024 * 1024)

/* Reads one SCAN, SCAN_REVERSE or COUNT, in as many pages as its limit needs. It must not be
 * copied. */
struct format_range {
    /* The caller sets these. */
    enum format_reserved reserved;
    uint64_t limit;   /* rows; 0: as many as one page has */
    size_t bytes_max; /* 0: no limit */
    bool keys_only;   /* a row of the JSON is [key]; a reverse page still has its values */
    bool wants_json;
    enum kvctl_encoding encoding;

    /* The answer so far. */
    kv_status status;
    uint64_t count; /* of rows, or of the keys that were counted */
    size_t bytes;
    bool more;    /* a scan may have further rows */
    json_t *json; /* as of kvctl_answer_json; the caller frees it */

    enum { FORMAT_WHOLE, FORMAT_FIRST_SIDE, FORMAT_BETWEEN, FORMAT_SECOND_SIDE, FORMAT_DONE } phase;
    kv_op asked;
    kv_cursor cursor; /* unless it is done, its `op` is the next read */
};

/* Borrows the bounds of `op`, and ignores its limit. */
void format_range_begin(struct format_range *range, const kv_op *op);

/* Takes the outcome of the next read. Returns whether the page is part of the answer. */
bool format_range_take(struct format_range *range, kv_status status, const kv_result *page);

/* Reads up to the next page of the answer. It frees the one in *page, which begins as NULL. False:
 * the answer is complete, or `status` says why not. */
bool format_range_next(struct format_range *range, kv_reader *read, void *source, kv_result **page);

/* Begins, and reads the whole answer. */
kv_status format_range_read(struct format_range *range, const kv_op *op, kv_reader *read,
                            void *source);

#endif
