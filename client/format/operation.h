/* SPDX-License-Identifier: Apache-2.0 */
/* operation: operations and answers as JSON, the forms of kvctl pipe and of -o json.
 *
 *   in   {"id": any, "op": "put", "key": bytes, "value": bytes}, one per line
 *   out  {"id": any, "op": "put", "status": "ok", "result": true, "group": 1, "index": 17, ...}
 *
 * bytes is a string (UTF-8), or {"hex": "..."} for bytes that are not. A definitive NO is status
 * "failed" with the name of the kv_status; status "in_doubt" is a write that may have been
 * executed or may yet be. docs/clients/kvctl.md has every form.
 *
 * The functions are pure. Hostile lines are refused by size, by nesting, and by the form of
 * every field. */
#ifndef KVCTL_OPERATION_H
#define KVCTL_OPERATION_H

#include <jansson.h>

#include "client/format/exit_code.h"
#include "client/format/json.h"
#include "client/format/parse.h"
#include "client/format/txn.h"

/* Bytes of one line: the largest command (4 MiB of keys and values) with every byte as two hex
 * digits, or the largest value with every byte as \u00NN, and room for field names. */
#define KVCTL_LINE_BYTES_MAX (16 * 1024 * 1024)

/* Brackets open at once: requests need four; an id may be any JSON, but not a bomb. */
#define KVCTL_NESTING_MAX 16

/* One request. Zero-initialised is valid to close. */
struct kvctl_operation {
    kv_op op;
    json_t *id;             /* what to echo; JSON null if the request has none */
    json_t *ignored;        /* names of the fields that mean nothing to it; NULL: none */
    json_t *request;        /* owns the strings that op borrows */
    struct kv_buffer bytes; /* what {"hex"} decoded to */
    kv_bytes *keys, *values;
    struct kv_buffer borrowed; /* the steps of a call */
    struct kvctl_txn txn;
    int64_t timeout_ms; /* 0: the default; the caller turns it into a deadline */
    bool all;           /* a scan also lists the gateway's reserved keys */
    bool keys_only;     /* a scan leaves the values out */
    bool versions;      /* an mget also gives them */
    bool is_json;       /* a call's argument is JSON as it is, and so is its answer */
    char error[160];    /* why it is not a request */
};

/* Read one line. False if it is not a request; error then says why, and id is what could be
 * found. Close it in any case. Unless `is_strict`, unknown fields are listed in `ignored`. */
bool format_operation_parse(struct kvctl_operation *operation, const char *line, size_t size,
                            bool is_strict);
/* The same, always strict, where a request without "op" is one of that name. Only `op` can ask for a "lock", whose
 * timeout_ms is its time to wait, or a "lease". */
bool format_operation_parse_as(struct kvctl_operation *operation, const char *op, const char *line,
                               size_t size);
void format_operation_close(struct kvctl_operation *operation);

/* The name of an operation's code, "put_if_absent". */
const char *format_op_name(kv_op_code code);

/* An answer without id: op, status, result, group, index and the rest; of create, delete and move a
 * verdict for each key. present_or_null:
 * NOT_FOUND of a get is an answer (null), not a failure. result may be NULL. */
json_t *format_answer_json(kv_op_code code, kv_status status, const kv_result *result,
                           enum kvctl_encoding encoding, bool present_or_null);

/* Name the step that has failed a transaction, if that is known, in "step" and "text". */
void format_add_failed_step(const struct kvctl_txn *txn, kv_status status, const kv_result *result,
                            enum kvctl_encoding encoding, json_t *answer);

/* An answer to a line that is no request. */
json_t *format_bad_request_json(const char *error);

/* "ok", "failed" or "in_doubt". */
const char *format_outcome(kv_op_code code, kv_status status);

/* The end of the range of keys that begin with prefix: its successor, or empty if there is none
 * (all bytes 0xff). Appended to *end. */
void format_prefix_end(kv_bytes prefix, struct kv_buffer *end);

/* Make *next the least key behind this one. False: there can be none. */
bool format_key_after(kv_bytes key, struct kv_buffer *next);

/* The answer of a scan, out of that for the pages so far (may be NULL) and that for the next one. Takes both. */
json_t *format_pages_join(json_t *before, json_t *page);

#endif
