/* SPDX-License-Identifier: Apache-2.0 */
/* http_ranges: /v1/keys as a range, to list, count or delete; and snapshots. A snapshot's name says
 * where its parts are, so any gateway can read it. */
#include "client/format/flight.h"
#include "client/format/operation.h"
#include "client/format/parse.h"
#include "client/format/range_answer.h"
#include "client/gate/http/http_internal.h"

#include <string.h>
#include <strings.h>

enum { PREFIX, PREFIX_END, FROM, TO, LIMIT, SNAPSHOT, TEXTS };

bool http_flag(struct http_request *request, const char *name, bool *ret)
{
    struct kv_buffer text = {0};
    const char *word = http_parameter(request, name, &text) ? (const char *)text.data : "false";
    *ret = strcasecmp(word, "true") == 0 || strcmp(word, "1") == 0;
    const bool known = *ret || strcasecmp(word, "false") == 0 || strcmp(word, "0") == 0;
    kv_buffer_close(&text);
    if (!known) {
        http_send_bad(
            request,
            "reverse, count, list, stale, versions, keys_only and all must be true or false");
        return false;
    }
    return true;
}

/* The part of the prefix between `from` and `to`; it borrows from the texts. */
static kv_op range_of(const struct http_request *request, struct kv_buffer texts[TEXTS])
{
    (void)http_parameter(request, "prefix", &texts[PREFIX]);
    (void)http_parameter(request, "from", &texts[FROM]);
    (void)http_parameter(request, "to", &texts[TO]);
    const kv_slice prefix = kv_buffer_slice(&texts[PREFIX]), from = kv_buffer_slice(&texts[FROM]);
    kvctl_prefix_end(gate_bytes(prefix), &texts[PREFIX_END]);
    const kv_slice end = kv_buffer_slice(&texts[PREFIX_END]), to = kv_buffer_slice(&texts[TO]);
    return (kv_op){.code = KV_OP_SCAN,
                   .from = gate_bytes(kv_slice_compare(from, prefix) > 0 ? from : prefix),
                   .to = gate_bytes(
                       end.size == 0 || (to.size > 0 && kv_slice_compare(to, end) < 0) ? to : end)};
}

static void close_texts(struct kv_buffer texts[TEXTS])
{
    for (int i = 0; i < TEXTS; i++) {
        kv_buffer_close(&texts[i]);
    }
}

/* "next" is the `from` of the next page, or in reverse its `to`, percent-encoded. */
static void add_next(json_t *answer, bool reverse)
{
    const json_t *rows = json_object_get(answer, "result");
    const json_t *last = json_array_get(json_array_get(rows, json_array_size(rows) - 1), 0);
    const json_t *text = json_is_string(last) ? last : json_object_get(last, "hex");
    struct kv_buffer key = {0}, after = {0}, encoded = {0};
    const struct kv_buffer *next = reverse ? &key : &after;
    const char *error;
    if (json_is_true(json_object_get(answer, "more")) &&
        kvctl_decode(text == last ? KVCTL_ENCODING_UTF8 : KVCTL_ENCODING_HEX,
                     kv_bytes_of(json_string_value(text), json_string_length(text)), &key,
                     &error) &&
        (reverse || kvctl_key_after(kv_bytes_of(key.data, key.size), &after))) {
        for (size_t i = 0; i < next->size; i++) {
            kv_buffer_append(&encoded, "%", 1);
            kvctl_encode(KVCTL_ENCODING_HEX, kv_bytes_of(next->data + i, 1), &encoded);
        }
        json_object_set_new(answer, "next", json_stringn((const char *)encoded.data, encoded.size));
    }
    kv_buffer_close(&key);
    kv_buffer_close(&after);
    kv_buffer_close(&encoded);
}

static void on_listed(void *request, kv_status status, bool in_doubt, json_t *answer)
{
    add_next(answer, /* reverse */ false);
    http_send_answer(request, status, in_doubt, answer);
}

static kv_status read_cluster(void *request, const kv_op *op, kv_result **ret)
{
    return http_execute(request, op, ret);
}

/* One page or count. `name` is that of a snapshot, "new", or NULL; a count or a forward
 * scan always has a snapshot, which gives the versions. */
static void send_page(struct http_request *request, const struct kvctl_operation *asked,
                      const char *name)
{
    const kv_op *op = &asked->op;
    const bool skips = !asked->all && format_skips_reserved(op->from);
    kv_snapshot *snapshot = NULL;
    struct format_range page = {.reserved = skips ? FORMAT_RESERVED_SKIPPED : FORMAT_RESERVED_SHOWN,
                                .limit = op->limit,
                                .keys_only = asked->keys_only,
                                .bytes_max = FORMAT_RANGE_BYTES_MAX,
                                .wants_json = true,
                                .encoding = KVCTL_ENCODING_UTF8};
    kv_status status = KV_OK;
    const bool opens = name == NULL ? op->code != KV_OP_SCAN_REVERSE : strcmp(name, "new") == 0;
    if (opens || name != NULL) {
        status = opens ? kv_snapshot_open(request->client, op->from, op->to, 0, &snapshot)
                       : kv_snapshot_attach(request->client, name, &snapshot);
        if (status == KV_OK) {
            status = format_range_read(&page, op, kv_read_snapshot, snapshot);
        }
    } else {
        status = format_range_read(&page, op, read_cluster, request);
    }
    if (status == KV_OK) {
        json_t *answer = json_incref(page.json);
        add_next(answer, op->code == KV_OP_SCAN_REVERSE);
        if (name != NULL) {
            json_object_set_new(answer, "snapshot", json_string(kv_snapshot_name(snapshot)));
        }
        http_send_answer(request, status, /* in_doubt */ false, answer);
    } else {
        http_send_failure(request, status, /* wrote */ false);
    }
    json_decref(page.json);
    if (opens && (name == NULL || status != KV_OK)) {
        kv_snapshot_close(&snapshot);
    }
    kv_snapshot_detach(&snapshot);
}

static void list(struct http_request *request, struct kv_buffer texts[TEXTS])
{
    kv_op op = range_of(request, texts);
    const bool named = http_parameter(request, "snapshot", &texts[SNAPSHOT]);
    bool reverse = false, count = false, all = false, versions = false, keys_only = false;
    uint64_t limit = 0;
    if (http_parameter(request, "limit", &texts[LIMIT]) &&
        (!kvctl_number_parse((const char *)texts[LIMIT].data, UINT32_MAX, &limit) || limit == 0)) {
        http_send_bad(request, "limit must be a number of rows, at least 1");
        return;
    }
    if (!http_flag(request, "reverse", &reverse) || !http_flag(request, "count", &count) ||
        !http_flag(request, "all", &all) || !http_flag(request, "versions", &versions) ||
        !http_flag(request, "keys_only", &keys_only)) {
        return;
    }
    const bool plain = !named && !reverse && !count && !versions;
    op.limit = count ? 0 : (uint32_t)limit;
    if (!http_reserve(request, gate_answer_bytes(&op))) {
        return;
    }
    if (count) {
        op.code = KV_OP_COUNT;
    } else if (reverse) {
        op.code = KV_OP_SCAN_REVERSE;
    }
    struct kvctl_operation asked = {.op = op, .all = all, .keys_only = keys_only};
    if (plain) {
        http_fly(request, &asked, on_listed);
    } else {
        send_page(request, &asked, named ? (const char *)texts[SNAPSHOT].data : NULL);
    }
}

void http_on_list(struct http_request *request)
{
    struct kv_buffer texts[TEXTS] = {0};
    list(request, texts);
    close_texts(texts);
}

/* A range that has keys on both sides of the reserved ones takes a transaction of two steps. */
static void delete_range(struct http_request *request, const kv_op *range)
{
    const kv_step asked = kv_step_of(KV_STEP_DELETE_RANGE, range->from, range->to);
    kv_step steps[2];
    const uint32_t count = kvctl_split_range_delete(&asked, steps);
    const kv_op whole = {.code = KV_OP_DELETE_RANGE, .from = steps[0].key, .to = steps[0].value};
    const kv_op halves = {.code = KV_OP_TXN, .steps = steps, .step_count = count};
    kv_result *result = NULL;
    const kv_status status = http_execute(request, count == 1 ? &whole : &halves, &result);
    if (status == KV_OK) {
        json_t *answer = kvctl_answer_json(whole.code, status, result, KVCTL_ENCODING_UTF8, false);
        if (count > 1) {
            json_object_set_new(answer, "result",
                                json_integer(format_deleted_count(result, 0, count)));
        }
        http_send_answer(request, status, /* in_doubt */ false, answer);
    } else {
        http_send_failure(request, status, /* wrote */ true);
    }
    kv_result_free(result);
}

void http_on_delete_range(struct http_request *request)
{
    struct kv_buffer texts[TEXTS] = {0};
    const kv_op op = range_of(request, texts);
    bool all = false;
    if (http_flag(request, "all", &all)) {
        if (all || op.from.size > 0 || op.to.size > 0) {
            delete_range(request, &op);
        } else {
            http_send_bad(request,
                          "an empty prefix matches all keys; add all=true if you mean that");
        }
    }
    close_texts(texts);
}

kv_status http_get_at(struct http_request *request, const char *name, kv_result **ret)
{
    const kv_op op = {.code = KV_OP_GET, .key = {request->key.data, request->key.size}};
    kv_snapshot *snapshot = NULL;
    kv_status status = kv_snapshot_attach(request->client, name, &snapshot);
    *ret = NULL;
    if (status == KV_OK) {
        status = kv_snapshot_execute(snapshot, &op, ret);
    }
    kv_snapshot_detach(&snapshot);
    return status;
}

void http_on_close_snapshot(struct http_request *request)
{
    kv_snapshot *snapshot = NULL;
    const kv_status status =
        kv_snapshot_attach(request->client, (const char *)request->key.data, &snapshot);
    kv_snapshot_close(&snapshot);
    if (status == KV_OK) {
        http_send(request, MHD_HTTP_NO_CONTENT, http_response("text/plain", (kv_slice){0}));
    } else {
        http_send_failure(request, status, /* wrote */ false);
    }
}
