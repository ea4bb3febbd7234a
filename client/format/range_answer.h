/* SPDX-License-Identifier: Apache-2.0 */
/* range_answer: one answer to a scan, count or range delete that went around the reserved keys
 * (reserved.h). A digest still covers those keys, because the nodes check a range guard against the
 * whole range. One thread at a time uses an answer. */
#ifndef CLIENT_FORMAT_RANGE_ANSWER_H
#define CLIENT_FORMAT_RANGE_ANSWER_H

#include <jansson.h>

#include "client/format/reserved.h"
#include "client/format/txn.h"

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

/* Executes a read on a client, a snapshot or a transaction, with the results of kv_execute. */
typedef kv_status (*format_range_reader)(void *context, const kv_op *op, kv_result **ret);

/* The answer to one scan or count. It owns its results. */
struct format_range_answer {
    kv_op_code code;
    kv_result *pages[2]; /* in the order of the scan */
    uint32_t page_count;
    kv_result *reserved; /* the count of the keys that were left out, or NULL */
    bool more;           /* a scan may have further rows */
    int64_t count;       /* of a KV_OP_COUNT */
};

/* Execute a SCAN, SCAN_REVERSE or COUNT, and with `skips` leave the reserved keys out. A scan that
 * meets none takes one read. Close the answer whatever the status is. */
kv_status format_range_read(format_range_reader reader, void *context, const kv_op *op, bool skips,
                            struct format_range_answer *ret);

/* The same with `skips`, but no reserved key is read at all. An interactive transaction needs this,
 * because it conflicts with every change to what it has read. */
kv_status format_range_read_sides(format_range_reader reader, void *context, const kv_op *op,
                                  struct format_range_answer *ret);

void format_range_answer_close(struct format_range_answer *answer);

/* The same fields as kvctl_answer_json gives. The caller owns the object. */
json_t *format_range_answer_json(const struct format_range_answer *answer,
                                 enum kvctl_encoding encoding);

#endif
