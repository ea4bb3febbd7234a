/* SPDX-License-Identifier: Apache-2.0 */
/* operation_answer: kv_result to JSON answers. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "client/format/json_text.h"
#include "client/format/operation.h"
#include "client/lib/kv_simple.h"
#include "partition/command/receipt.h"

#include <sodium.h>

const char *format_outcome(kv_op_code code, kv_status status)
{
    if (status == KV_OK) {
        return "ok";
    }
    return format_is_write(code) && kv_status_in_doubt(status) ? "in_doubt" : "failed";
}

/* Values, or [key, value] for each row; null for what is not there. */
static json_t *row_json(bool pairs, const kv_result *result, uint32_t i,
                        enum kvctl_encoding encoding)
{
    json_t *value = kv_result_present(result, i)
                        ? format_bytes_json(encoding, kv_result_value(result, i))
                        : json_null();
    if (!pairs) {
        return value;
    }
    json_t *pair = json_array();
    json_array_append_new(pair, format_bytes_json(encoding, kv_result_key(result, i)));
    json_array_append_new(pair, value);
    return pair;
}

static json_t *rows_json(bool pairs, const kv_result *result, enum kvctl_encoding encoding)
{
    json_t *rows = json_array();
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        json_array_append_new(rows, row_json(pairs, result, i, encoding));
    }
    return rows;
}

/* Only the last row of a page is read again, for the bound of the next one. */
static json_t *page_json(const kv_result *result, enum kvctl_encoding encoding)
{
    json_t *rows = json_array();
    struct kv_buffer scratch = {0};
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        json_t *row = encoding == KVCTL_ENCODING_UTF8 && i + 1 < kv_result_count(result)
                          ? format_json_written_row(kv_result_key(result, i),
                                                    kv_result_value(result, i), &scratch)
                          : NULL;
        json_array_append_new(rows, row != NULL ? row : row_json(true, result, i, encoding));
    }
    kv_buffer_close(&scratch);
    return rows;
}

static json_t *timestamp_json(uint64_t timestamp)
{
    return format_text_json("%llu", (unsigned long long)timestamp);
}

/* What the oracle says of each key. That a key lives away from home shows that it exists; of one at
 * home the oracle cannot know. */
static json_t *where_json(const kv_result *result)
{
    json_t *keys = json_array();
    for (uint32_t i = 0; i < kv_result_places(result); i++) {
        const kv_place place = kv_result_place(result, i);
        const bool placed = place.version != 0;
        json_t *key = json_object();
        json_object_set_new(key, "partition", json_integer(place.partition));
        json_object_set_new(key, "placed", json_boolean(placed));
        json_object_set_new(key, "exists", placed ? json_true() : json_null());
        json_object_set_new(key, "since", placed ? timestamp_json(place.version) : json_null());
        json_array_append_new(keys, key);
    }
    return keys;
}

/* A short text as a string; longer ones are cut. */
static void text_of(kv_bytes bytes, char text[32])
{
    snprintf(text, 32, "%.*s", (int)(bytes.size < 31 ? bytes.size : 31),
             bytes.size == 0 ? "" : (const char *)bytes.data);
}

static json_t *partitions_json(const kv_result *result)
{
    json_t *partitions = json_array();
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        char number[32], placed[32];
        uint64_t parsed = 0;
        json_t *partition = json_object();
        text_of(kv_result_key(result, i), number);
        text_of(kv_result_value(result, i), placed);
        format_number_parse(number, UINT32_MAX, &parsed);
        json_object_set_new(partition, "partition", json_integer((json_int_t)parsed));
        format_number_parse(placed, INT64_MAX, &parsed);
        json_object_set_new(partition, "placed", json_integer((json_int_t)parsed));
        json_array_append_new(partitions, partition);
    }
    return partitions;
}

/* "create 2", "move 1 2", "delete 2" as fields. */
static void set_change(json_t *json, const char *text)
{
    unsigned first = 0, second = 0;
    char word[16] = "";
    const int count = sscanf(text, "%15s %u %u", word, &first, &second);
    const bool created = strcmp(word, "create") == 0;
    json_object_set_new(json, "change", json_string(word));
    json_object_set_new(json, "from", created ? json_null() : json_integer(first));
    json_object_set_new(json, "to",
                        created      ? json_integer(first)
                        : count == 3 ? json_integer(second)
                                     : json_null());
}

static json_t *history_json(const kv_result *result, enum kvctl_encoding encoding)
{
    json_t *changes = json_array();
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        char text[32];
        json_t *change = json_object();
        text_of(kv_result_value(result, i), text);
        json_object_set_new(change, "key", format_bytes_json(encoding, kv_result_key(result, i)));
        set_change(change, text);
        json_object_set_new(change, "timestamp",
                            timestamp_json(kv_result_place(result, i).version));
        json_array_append_new(changes, change);
    }
    return changes;
}

static json_t *verdicts_json(const kv_result *result)
{
    json_t *verdicts = json_array();
    for (uint32_t i = 0; i < kv_result_places(result); i++) {
        const kv_place place = kv_result_place(result, i);
        json_t *verdict = json_object();
        json_object_set_new(verdict, "status",
                            json_string(place.status == KV_OK ? "ok" : "failed"));
        if (place.status != KV_OK) {
            json_object_set_new(verdict, "error", json_string(kv_status_name(place.status)));
        } else if (place.partition != 0) {
            json_object_set_new(verdict, "partition", json_integer(place.partition));
        }
        json_array_append_new(verdicts, verdict);
    }
    return verdicts;
}

static json_t *result_json(kv_op_code code, const kv_result *result, enum kvctl_encoding encoding)
{
    switch (code) {
    case KV_OP_GET:
    case KV_OP_TTL:
    case KV_OP_CALL:
        return kv_result_count(result) > 0 && kv_result_present(result, 0)
                   ? format_bytes_json(encoding, kv_result_value(result, 0))
                   : json_null();
    case KV_OP_INCR:
    case KV_OP_COUNT:
        return result == NULL ? json_null() : json_integer(kv_result_number(result));
    case KV_OP_DELETE_RANGE: /* in a transaction it has no result yet */
        return result == NULL ? json_true() : json_integer(kv_result_number(result));
    case KV_OP_MGET:
        return rows_json(false, result, encoding);
    case KV_OP_SCAN:
    case KV_OP_SCAN_REVERSE:
        return page_json(result, encoding);
    case KV_OP_WHERE:
        return where_json(result);
    case KV_OP_PARTITIONS:
        return partitions_json(result);
    case KV_OP_HISTORY:
        return history_json(result, encoding);
    case KV_OP_TXN:
    case KV_OP_DELETE:
    case KV_OP_MPUT:
    case KV_OP_CREATE:
    case KV_OP_MOVE:
    case KV_OP_MARK:
    case KV_OP_LOCK:
    case KV_OP_UNLOCK:
    case KV_OP_KEEPALIVE:
    case KV_OP_LOCKS:
    case KV_OP_SESSION:
    case KV_OP_SESSIONS:
    case KV_OP_KEYS:
    case KV_OP_CLIENT_END:
        KV_SIMPLE_MAP(KV_SIMPLE_CASE)
        return json_true();
    }
    return json_null();
}

/* What the guards `range` and `version` take. */
static void set_versions(json_t *json, kv_op_code code, const kv_result *result)
{
    json_object_set_new(json, "digest",
                        format_bytes_json(KVCTL_ENCODING_HEX, kv_result_digest(result)));
    if (code == KV_OP_COUNT) {
        return;
    }
    json_t *versions = json_array();
    for (uint32_t i = 0; i < kv_result_count(result); i++) {
        json_array_append_new(versions,
                              format_bytes_json(KVCTL_ENCODING_HEX, kv_result_version(result, i)));
    }
    json_object_set_new(json, "versions", versions);
}

/* What some operations have beside the result. */
static void set_more(json_t *json, kv_op_code code, kv_status status, const kv_result *result,
                     enum kvctl_encoding encoding)
{
    if ((status == KV_MISMATCH || status == KV_EXISTS) && kv_result_count(result) > 0 &&
        kv_result_present(result, 0)) {
        json_object_set_new(json, "present",
                            format_bytes_json(encoding, kv_result_value(result, 0)));
    }
    if ((code == KV_OP_SCAN || code == KV_OP_SCAN_REVERSE || code == KV_OP_HISTORY) &&
        status == KV_OK) {
        json_object_set_new(json, "more", json_boolean(kv_result_more(result)));
    }
    if (kv_result_digest(result).size > 0) {
        set_versions(json, code, result);
    }
    if (status == KV_DECLINED || status == KV_PROCEDURE_ERROR) {
        json_object_set_new(json, "why", format_bytes_json(encoding, kv_result_value(result, 0)));
    }
    if (status == KV_DECLINED &&
        (kv_result_number(result) & (WIRE_RECEIPT_JSON | WIRE_RECEIPT_NO_TEXT)) ==
            WIRE_RECEIPT_JSON) {
        json_object_set_new(json, "why_is_json", json_true());
    }
    if (code == KV_OP_TXN && status == KV_OK) {
        json_object_set_new(json, "guards_held", json_boolean(kv_result_number(result) != 0));
        json_object_set_new(json, "rows", rows_json(true, result, encoding));
        json_object_set_new(json, "partitions", json_integer(kv_result_partitions(result)));
    }
    if (code == KV_OP_CREATE || code == KV_OP_DELETE || code == KV_OP_MOVE) {
        json_object_set_new(json, "verdicts", verdicts_json(result));
    }
}

json_t *format_answer_json(kv_op_code code, kv_status status, const kv_result *result,
                           enum kvctl_encoding encoding, bool present_or_null)
{
    const bool absent = present_or_null && code == KV_OP_GET && status == KV_NOT_FOUND;
    const bool ok = status == KV_OK || absent;
    json_t *json = json_object();
    json_object_set_new(json, "op", json_string(format_op_name(code)));
    json_object_set_new(json, "status", json_string(ok ? "ok" : format_outcome(code, status)));
    json_object_set_new(json, "result",
                        status == KV_OK && (result != NULL || format_is_write(code))
                            ? result_json(code, result, encoding)
                            : json_null());
    if (!ok) {
        json_object_set_new(json, "error", json_string(kv_status_name(status)));
        json_object_set_new(json, "text", json_string(kv_status_text(status)));
    }
    if (result == NULL) {
        json_object_set_new(json, "group", json_integer(0));
        json_object_set_new(json, "index", json_integer(0));
        return json;
    }
    set_more(json, code, status, result, encoding);
    json_object_set_new(json, "group", json_integer(kv_result_group(result)));
    json_object_set_new(json, "index", json_integer((json_int_t)kv_result_index(result)));
    if (kv_result_timestamp(result) != 0) {
        json_object_set_new(json, "timestamp", timestamp_json(kv_result_timestamp(result)));
    }
    return json;
}

/* Bytes of a key in a text, before they are escaped. */
#define KEY_SHOWN_BYTES_MAX 120

void format_add_failed_step(const struct kvctl_txn *txn, kv_status status, const kv_result *result,
                            enum kvctl_encoding encoding, json_t *answer)
{
    enum kvctl_txn_part part;
    uint32_t index;
    const kv_step *step = status <= KV_OK || result == NULL
                              ? NULL
                              : format_failed_step(txn, kv_result_number(result), &part, &index);
    if (step == NULL) {
        return;
    }
    const char *branch = part == KVCTL_TXN_THEN ? "ops" : "else";
    struct kv_buffer key = {0};
    format_encode(KVCTL_ENCODING_ESCAPE,
                  kv_bytes_of(step->key.data, MIN(step->key.size, KEY_SHOWN_BYTES_MAX)), &key);
    json_object_set_new(answer, "step",
                        json_pack("{ss sI so}", "branch", branch, "index", (json_int_t)index, "key",
                                  format_bytes_json(encoding, step->key)));
    json_object_set_new(answer, "text",
                        format_text_json("%s (step %u, %s '%.*s'); nothing was changed",
                                         kv_status_text(status), index + 1,
                                         format_step_form_of(step->code)->word, (int)key.size,
                                         (const char *)key.data));
    kv_buffer_close(&key);
}

json_t *format_bad_request_json(const char *error)
{
    json_t *json = json_object();
    json_object_set_new(json, "status", json_string("failed"));
    json_object_set_new(json, "result", json_null());
    json_object_set_new(json, "error", json_string("BAD_REQUEST"));
    json_t *text = json_string(error); /* NULL if jansson cut a character in its own text */
    json_object_set_new(json, "text", text == NULL ? json_string("not a request") : text);
    return json;
}

static void join_arrays(json_t *before, json_t *page, const char *name)
{
    json_t *rows = json_object_get(before, name);
    if (json_array_extend(rows, json_object_get(page, name)) == 0) {
        json_object_set(page, name, rows);
    }
}

/* False: the page has none. */
static bool add_digest(const json_t *page, struct wire_digest *sum)
{
    const char *hex = json_string_value(json_object_get(page, "digest"));
    uint8_t bytes[WIRE_DIGEST_BYTES];
    if (hex == NULL ||
        sodium_hex2bin(bytes, sizeof bytes, hex, strlen(hex), NULL, NULL, NULL) != 0) {
        return false;
    }
    wire_digest_add(sum, wire_digest_read(bytes));
    return true;
}

void format_prefix_end(kv_bytes prefix, struct kv_buffer *end)
{
    const uint8_t *data = prefix.data;
    size_t size = prefix.size;
    while (size > 0 && data[size - 1] == 0xff) {
        size--;
    }
    if (size > 0) {
        const uint8_t last = (uint8_t)(data[size - 1] + 1);
        kv_buffer_append(end, data, size - 1);
        kv_buffer_append(end, &last, 1);
    }
}

bool format_key_after(kv_bytes key, struct kv_buffer *next)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const kv_slice given = kv_slice_of(key.data, key.size);
    const kv_slice after = key.size > KV_KEY_BYTES_MAX ? given : wire_key_after(given, room);
    kv_buffer_clear(next);
    kv_buffer_append(next, after.data, after.size);
    return next->size > 0;
}

json_t *format_pages_join(json_t *before, json_t *page)
{
    struct wire_digest sum = {0};
    uint8_t bytes[WIRE_DIGEST_BYTES];
    join_arrays(before, page, "result");
    if (add_digest(before, &sum) && add_digest(page, &sum)) {
        join_arrays(before, page, "versions");
        wire_digest_write(sum, bytes);
        json_object_set_new(
            page, "digest",
            format_bytes_json(KVCTL_ENCODING_HEX, kv_bytes_of(bytes, sizeof bytes)));
    }
    json_decref(before);
    return page;
}
