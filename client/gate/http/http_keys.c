/* SPDX-License-Identifier: Apache-2.0 */
/* http_keys: a key as a resource. Its ETag is its version, and a precondition is a guard of the same transaction [RFC 9110, 13]. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "client/gate/http/http_internal.h"

#define ETAG_BYTES (2 * KV_VERSION_BYTES + sizeof "\"\"")

static kv_step step_of(const struct http_request *request, kv_step_code code)
{
    return (kv_step){.code = code, .key = {request->key.data, request->key.size}};
}

static void etag_of(kv_bytes version, char ret[ETAG_BYTES])
{
    *ret++ = '"';
    sodium_bin2hex(ret, ETAG_BYTES - 2, version.data, version.size);
    memcpy(ret + 2 * version.size, "\"", sizeof "\"");
}

/* With what the last row, of a STAT, says. */
static void send_described(struct http_request *request, unsigned code,
                           struct MHD_Response *response, const kv_result *result)
{
    const uint32_t row = kv_result_count(result) - 1;
    char text[ETAG_BYTES];
    if (kv_result_end(result, row) != 0) {
        snprintf(text, sizeof text, "%" PRId64, kv_result_end(result, row));
        http_with(response, "Kv-End", text);
    }
    etag_of(kv_result_version(result, row), text);
    http_send(request, code, http_with(response, "ETag", text));
}

static bool send_unmet(struct http_request *request)
{
    return http_send(
        request, MHD_HTTP_PRECONDITION_FAILED,
        http_error("MISMATCH", "the key is not as If-Match or If-None-Match says; not executed"));
}

/* ---- GET ---- */

static bool names_etag(const char *list, const char *etag)
{
    return strcmp(list, "*") == 0 || strstr(list, etag) != NULL;
}

/* So that a browser shows what it can. */
static const char *type_of(kv_bytes value)
{
    json_t *text = value.size == 0 || memchr(value.data, '\0', value.size) != NULL
                       ? NULL
                       : json_stringn(value.data, value.size);
    const char *type = text == NULL ? "application/octet-stream" : "text/plain; charset=utf-8";
    json_decref(text);
    return type;
}

void http_on_get(struct http_request *request)
{
    const kv_step steps[] = {step_of(request, KV_STEP_GET), step_of(request, KV_STEP_STAT)};
    const char *wanted = http_header(request, "If-Match"),
               *known = http_header(request, "If-None-Match");
    kv_op op = {.code = KV_OP_TXN, .steps = steps, .step_count = 2};
    kv_result *result;
    char etag[ETAG_BYTES];
    kv_status status = kv_execute(request->client, &op, &result);
    if (kv_result_end(result, 1) != 0 && kv_result_end(result, 1) <= gate_unix_us() / 1000) {
        kv_result_free(result);
        op.no_wait = true; /* [gate.md, R18] now it is ordered, and has a time of its own */
        status = kv_execute(request->client, &op, &result);
    }
    const kv_bytes value = kv_result_value(result, 0);
    etag_of(kv_result_version(result, 1), etag);
    if (status != KV_OK || !kv_result_present(result, 0)) {
        http_send_failure(request, status == KV_OK ? KV_NOT_FOUND : status, /* wrote */ false);
    } else if (wanted != NULL && !names_etag(wanted, etag)) {
        send_unmet(request);
    } else {
        send_described(
            request, known != NULL && names_etag(known, etag) ? MHD_HTTP_NOT_MODIFIED : MHD_HTTP_OK,
            http_response(type_of(value), gate_slice(value)), result);
    }
    kv_result_free(result);
}

/* ---- PUT and DELETE ---- */

/* Also without its quotes, which a shell takes away. */
static bool etag_parse(const char *text, struct kv_buffer *ret)
{
    const char *error;
    text += text[0] == '"';
    return kvctl_decode(KVCTL_ENCODING_HEX, kv_bytes_of(text, strcspn(text, "\"")), ret, &error) &&
           ret->size == KV_VERSION_BYTES;
}

/* Do steps if the preconditions hold. False: it has its response. */
static bool change(struct http_request *request, const kv_step *steps, uint32_t count,
                   kv_result **ret)
{
    const char *wanted = http_header(request, "If-Match"),
               *unwanted = http_header(request, "If-None-Match");
    struct kv_buffer version = {0};
    kv_step guards[2];
    kv_op op = {
        .code = KV_OP_TXN, .guards = guards, .steps = steps, .step_count = count, .no_wait = true};
    bool possible = true;
    if ((wanted != NULL && strchr(wanted, ',') != NULL) ||
        (unwanted != NULL && strcmp(unwanted, "*") != 0)) {
        return http_send_bad(request,
                             "a write takes If-Match with one ETag or *, and If-None-Match: *");
    }
    if (wanted != NULL) {
        const bool any = strcmp(wanted, "*") == 0;
        possible = any || etag_parse(wanted, &version);
        guards[op.guard_count++] =
            kv_step_of(any ? KV_GUARD_EXISTS : KV_GUARD_VERSION, steps[0].key,
                       kv_bytes_of(version.data, version.size));
    }
    if (unwanted != NULL) {
        guards[op.guard_count++] = step_of(request, KV_GUARD_ABSENT);
    }
    const kv_status status = possible ? kv_execute(request->client, &op, ret) : KV_OK;
    kv_buffer_close(&version);
    if (status != KV_OK) {
        http_send_failure(request, status, /* wrote */ true);
        return false;
    }
    return kv_result_number(*ret) == 1 || send_unmet(request);
}

/* Seconds, or a time with its unit; 0: none is given. False: it has its response. */
static bool read_ttl(struct http_request *request, uint64_t *ret_ms)
{
    struct kv_buffer text = {0};
    uint64_t seconds = 0;
    if (!http_parameter(request, "ttl", &text)) {
        return true;
    }
    const bool plain = kvctl_number_parse((const char *)text.data, UINT32_MAX, &seconds);
    *ret_ms = 1000 * seconds;
    const bool good = (plain || kvctl_ttl_parse((const char *)text.data, ret_ms)) && *ret_ms > 0;
    kv_buffer_close(&text);
    return good ||
           http_send_bad(
               request, "ttl is a number of seconds, or a time of up to 49 days as in 500ms or 5m");
}

static struct MHD_Response *done(void)
{
    return http_json(json_pack("{ss}", "status", "ok"));
}

void http_on_put(struct http_request *request)
{
    const kv_step stat = step_of(request, KV_STEP_STAT);
    kv_step steps[] = {
        stat,
        kv_step_of(KV_STEP_PUT, stat.key, kv_bytes_of(request->body.data, request->body.size)),
        stat, stat};
    kv_result *result = NULL;
    uint64_t ttl_ms = 0;
    if (!read_ttl(request, &ttl_ms)) {
        return;
    }
    if (ttl_ms > 0) {
        steps[2] = kv_step_number(KV_STEP_LAST, stat.key, (int64_t)ttl_ms);
    }
    if (change(request, steps, ttl_ms > 0 ? 4 : 3, &result)) {
        send_described(request, kv_result_present(result, 0) ? MHD_HTTP_OK : MHD_HTTP_CREATED,
                       done(), result);
    }
    kv_result_free(result);
}

void http_on_delete(struct http_request *request)
{
    const kv_step step = step_of(request, KV_STEP_DELETE);
    kv_result *result = NULL;
    const bool executed = change(request, &step, 1, &result);
    if (executed && kv_result_present(result, 0)) {
        http_send(request, MHD_HTTP_OK, done());
    } else if (executed) {
        http_send_failure(request, KV_NOT_FOUND, /* wrote */ false);
    }
    kv_result_free(result);
}
