/* SPDX-License-Identifier: Apache-2.0 */
/* http_keys: a key as a resource. Its ETag is its version, and a precondition is a guard of the
 * same transaction [RFC 9110, 13]. */
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>

#include "client/gate/http/http_internal.h"
#include "multicast/base/limits.h"

#define ETAG_BYTES (2 * KV_VERSION_BYTES + sizeof "\"\"")

/* Copies of a value: in the client's frame, as a result or command, and in the response. */
#define VALUE_COPIES 3

/* Tries of a write whose preconditions are not guards, while others keep changing the key. */
#define TRIES_MAX 16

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

/* Send a response with the ETag and expiry time of the result's last row, which is a STAT's. */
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

/* Whether a list of entity tags has this one. A weak tag counts only in a weak comparison. A tag
 * may lack its quotes, which a shell takes away. */
static bool names_etag(const char *list, const char *etag, bool weakly)
{
    const size_t digits = strlen(etag) - strlen("\"\"");
    if (strcmp(list, "*") == 0) {
        return true;
    }
    while (*(list += strspn(list, ", \t")) != '\0') {
        const bool weak = strncmp(list, "W/", strlen("W/")) == 0;
        list += weak ? strlen("W/") : 0;
        const bool quoted = *list == '"';
        const char *tag = list + quoted;
        const size_t size = strcspn(tag, quoted ? "\"" : ", \t");
        const char *end = tag + size + (quoted && tag[size] == '"');
        list = end + strcspn(end, ", \t");
        if ((weakly || !weak) && size == digits && memcmp(tag, etag + 1, size) == 0 &&
            list == end && (!quoted || tag[size] == '"')) {
            return true;
        }
    }
    return false;
}

struct conditions {
    const char *wanted, *unwanted; /* If-Match, If-None-Match; NULL: not given */
    struct kv_buffer texts[2];
};

static struct conditions conditions_of(const struct http_request *request)
{
    struct conditions conditions = {0};
    conditions.wanted = http_field(request, "If-Match", &conditions.texts[0]);
    conditions.unwanted = http_field(request, "If-None-Match", &conditions.texts[1]);
    return conditions;
}

static void conditions_close(struct conditions *conditions)
{
    kv_buffer_close(&conditions->texts[0]);
    kv_buffer_close(&conditions->texts[1]);
}

/* ---- GET ---- */

/* A read that takes longer than both is taken to wait for a lock or a leader. */
#define QUICK_READ_US          250000
#define QUICK_READ_ROUND_TRIPS 4

/* Text is served as text, so that a browser shows it. */
static const char *type_of(kv_bytes value)
{
    json_t *text = value.size == 0 || memchr(value.data, '\0', value.size) != NULL
                       ? NULL
                       : json_stringn(value.data, value.size);
    const char *type = text == NULL ? "application/octet-stream" : "text/plain; charset=utf-8";
    json_decref(text);
    return type;
}

/* A read needs room for the largest value. One that waits for a lock or a leader would keep that
 * from other keys, so it gives the room back and waits with its last step alone, which has no
 * value. Later reads of that partition begin so, until one is answered.
 * False: the gateway is out of memory, and has said so. */
static bool read_value(struct http_request *request, kv_op op, kv_status *ret_status,
                       kv_result **ret)
{
    const size_t room = (size_t)VALUE_COPIES * KV_VALUE_BYTES_MAX;
    const size_t before = gate_share_bytes(&request->share);
    const uint64_t until_us = kv_now_us() + request->gate->timeout_ms * 1000;
    if (!http_reserve(request, room)) {
        return false;
    }
    atomic_bool *slow =
        &request->http->slow[kv_client_partition_of(request->client, op.steps[0].key)];
    if (op.stale_ok || op.token.clock != 0) { /* it may pass what others wait for */
        *ret_status = http_execute(request, &op, ret);
        return true;
    }
    if (!*slow) {
        const uint64_t soon_us = kv_now_us() + QUICK_READ_US +
                                 QUICK_READ_ROUND_TRIPS * kv_client_round_trip_us(request->client);
        op.deadline_us = soon_us < until_us ? soon_us : 0;
        *ret_status = http_execute(request, &op, ret);
        if (*ret_status != KV_UNAVAILABLE || op.deadline_us == 0) {
            return true;
        }
        kv_result_free(*ret);
        *slow = true;
    }
    gate_share_set(&request->share, before);
    const kv_op wait = {.code = KV_OP_TXN,
                        .steps = &op.steps[op.step_count - 1],
                        .step_count = 1,
                        .deadline_us = until_us};
    *ret_status = http_execute(request, &wait, ret);
    if (*ret_status != KV_OK) {
        return true;
    }
    *slow = false;
    kv_result_free(*ret);
    if (!http_reserve(request, room)) {
        return false;
    }
    op.deadline_us = 0;
    *ret_status = http_execute(request, &op, ret);
    return true;
}

void http_on_get(struct http_request *request)
{
    const kv_step steps[] = {step_of(request, KV_STEP_GET), step_of(request, KV_STEP_STAT)};
    kv_op op = {.code = KV_OP_TXN, .steps = steps, .step_count = 2};
    kv_result *result = NULL;
    kv_status status = KV_OK;
    char etag[ETAG_BYTES];
    struct kv_buffer snapshot = {0};
    if (!http_flag(request, "stale", &op.stale_ok) || !http_read_tokens(request, &op)) {
        return;
    }
    const bool past = http_parameter(request, "snapshot", &snapshot);
    if (past && op.token.clock != 0) {
        kv_buffer_close(&snapshot);
        http_send_bad(request, "a snapshot cannot be read under a lock; omit lock_token");
        return;
    }
    const bool read = past ? http_reserve(request, (size_t)VALUE_COPIES * KV_VALUE_BYTES_MAX)
                           : read_value(request, op, &status, &result);
    if (read && past) {
        status = http_get_at(request, (const char *)snapshot.data, &result);
    }
    kv_buffer_close(&snapshot);
    if (!read) {
        return;
    }
    struct conditions conditions = conditions_of(request);
    if (!op.stale_ok && op.token.clock == 0 && kv_result_end(result, 1) != 0 &&
        kv_result_end(result, 1) <= gate_unix_us() / 1000) {
        kv_result_free(result);
        op.no_wait = true; /* [gate.md, R18] now it is ordered, and has a time of its own */
        status = http_execute(request, &op, &result);
    }
    const kv_bytes value = kv_result_value(result, 0);
    etag_of(kv_result_version(result, past ? 0 : 1), etag);
    if (status != KV_OK || !kv_result_present(result, 0)) {
        http_send_failure(request, status == KV_OK ? KV_NOT_FOUND : status, /* wrote */ false);
    } else if (conditions.wanted != NULL &&
               !names_etag(conditions.wanted, etag, /* weakly */ false)) {
        http_send_unmet(request);
    } else {
        const bool known =
            conditions.unwanted != NULL && names_etag(conditions.unwanted, etag, /* weakly */ true);
        request->response_bytes = value.size;
        send_described(
            request, known ? MHD_HTTP_NOT_MODIFIED : MHD_HTTP_OK,
            http_with(http_response(type_of(value), gate_slice(value)), "Accept-Ranges", "none"),
            result);
    }
    conditions_close(&conditions);
    kv_result_free(result);
}

/* ---- PUT and DELETE ---- */

/* The usual preconditions are one guard, or none. False: these are not. */
static bool find_guard(const struct conditions *conditions, uint8_t version[KV_VERSION_BYTES],
                       kv_step *guard)
{
    const char *wanted = conditions->wanted, *unwanted = conditions->unwanted;
    char etag[ETAG_BYTES];
    if (wanted == NULL || unwanted != NULL) {
        guard->code = KV_GUARD_ABSENT;
        return wanted == NULL && (unwanted == NULL || strcmp(unwanted, "*") == 0);
    }
    if (strcmp(wanted, "*") == 0) {
        guard->code = KV_GUARD_EXISTS;
        return true;
    }
    const char *digits = wanted + (wanted[0] == '"');
    (void)sodium_hex2bin(version, KV_VERSION_BYTES, digits, strcspn(digits, "\""), NULL, NULL,
                         NULL);
    *guard = kv_step_of(KV_GUARD_VERSION, guard->key, kv_bytes_of(version, KV_VERSION_BYTES));
    etag_of(guard->value, etag);
    return strchr(wanted, ',') == NULL && strpbrk(wanted, " \t") == NULL &&
           names_etag(wanted, etag, /* weakly */ false);
}

/* Other preconditions are checked against the key's version, which then guards the write. *ret
 * stays NULL if they do not hold. */
static kv_status change_by_version(struct http_request *request,
                                   const struct conditions *conditions, kv_op op, kv_result **ret)
{
    const kv_step stat = step_of(request, KV_STEP_STAT);
    for (uint32_t tries = 0; tries < TRIES_MAX; tries++) {
        kv_result *seen;
        char etag[ETAG_BYTES];
        kv_status status = http_execute(request,
                                        &(kv_op){.code = KV_OP_TXN,
                                                 .steps = &stat,
                                                 .step_count = 1,
                                                 .no_wait = op.no_wait,
                                                 .token = op.token},
                                        &seen);
        const kv_step guard = kv_step_of(KV_GUARD_VERSION, stat.key, kv_result_version(seen, 0));
        const bool exists = guard.value.size > 0;
        etag_of(guard.value, etag);
        const bool holds = status == KV_OK &&
                           (conditions->wanted == NULL ||
                            (exists && names_etag(conditions->wanted, etag, /* weakly */ false))) &&
                           (conditions->unwanted == NULL || !exists ||
                            !names_etag(conditions->unwanted, etag, /* weakly */ true));
        op.guards = &guard;
        op.guard_count = 1;
        if (holds) {
            status = http_execute(request, &op, ret);
        } else if (kv_status_in_doubt(status)) {
            status = KV_UNAVAILABLE;
        }
        kv_result_free(seen);
        if (!holds || status != KV_OK || kv_result_number(*ret) == 1) {
            return status;
        }
        kv_result_free(*ret);
        *ret = NULL;
    }
    return KV_BUSY;
}

/* Do steps if the preconditions hold. False: it has its response. */
static bool change(struct http_request *request, const kv_step *steps, uint32_t count,
                   kv_result **ret)
{
    kv_op given = {0};
    if (!http_read_tokens(request, &given) ||
        !http_reserve(request, VALUE_COPIES * request->body.size)) {
        return false;
    }
    struct conditions conditions = conditions_of(request);
    uint8_t version[KV_VERSION_BYTES] = {0};
    kv_step guard = {.key = steps[0].key};
    const kv_op op = {.code = KV_OP_TXN,
                      .guards = &guard,
                      .guard_count = conditions.wanted != NULL || conditions.unwanted != NULL,
                      .steps = steps,
                      .step_count = count,
                      .token = given.token,
                      .session = given.session,
                      .no_wait = given.token.clock == 0};
    const kv_status status = find_guard(&conditions, version, &guard)
                                 ? http_execute(request, &op, ret)
                                 : change_by_version(request, &conditions, op, ret);
    conditions_close(&conditions);
    if (status != KV_OK) {
        http_send_failure(request, status, /* wrote */ true);
        return false;
    }
    if (kv_result_number(*ret) != 1) {
        http_send_unmet(request);
        return false;
    }
    return true;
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
    if (!good) {
        http_send_bad(request,
                      "ttl must be a number of seconds, or a duration of up to 49 days such "
                      "as 500ms or 5m");
        return false;
    }
    return true;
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
