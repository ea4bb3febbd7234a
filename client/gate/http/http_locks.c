/* SPDX-License-Identifier: Apache-2.0 */
/* http_locks: locks and leases. The oracle has all of their state, so any gateway can renew or end
 * one, and none does so by itself. */
#include <string.h>

#include "client/gate/access/withdrawal.h"
#include "client/gate/http/http_internal.h"
#include "client/request/request_lock.h"

static bool parse_token(struct http_request *request, const struct kv_buffer *text, kv_token *ret)
{
    if (strlen((const char *)text->data) != text->size ||
        !format_token_parse((const char *)text->data, ret)) {
        http_send_bad(request, "a lock token or lease must have the form 1732700000000.1");
        return false;
    }
    return true;
}

bool http_token(struct http_request *request, const char *name, kv_token *ret)
{
    struct kv_buffer text = {0};
    const bool valid = !http_parameter(request, name, &text) || parse_token(request, &text, ret);
    kv_buffer_close(&text);
    return valid;
}

/* ---- Taking ---- */

static void send_grant(struct http_request *request, const char *field,
                       const struct kvctl_operation *operation, kv_status status, kv_token token)
{
    char text[KVCTL_TOKEN_BYTES_MAX];
    if (status != KV_OK) {
        http_send_failure(request, status, /* wrote */ false);
        return;
    }
    format_token_text(token, text);
    http_send(request, MHD_HTTP_CREATED,
              http_json(json_pack("{ss ss si}", "status", "ok", field, text, "ttl_ms",
                                  (int)operation->op.ttl_ms)));
}

/* The first attempt does not wait, which tells a locked key from a cluster that does not answer. */
static void lock(struct http_request *request, const struct kvctl_operation *operation)
{
    struct gate_caller *caller = &request->caller;
    kv_token token;
    caller->withdraws = operation->timeout_ms > 0;
    kv_status status = request_grant(&caller->base, operation, /* waits */ false, &token);
    const bool waits = status == KV_LOCKED && operation->timeout_ms > 0 && !caller->abandoned;
    if (waits && gate_caller_begin_wait(caller, /* for_lock */ true) != KV_OK) {
        http_send_failure(request, KV_BUSY, /* wrote */ false);
        return;
    }
    if (waits) {
        status = request_grant(&caller->base, operation, /* waits */ true, &token);
    }
    caller->withdraws = false;
    if (status == KV_OK && operation->timeout_ms > 0 && http_has_caller_gone(request)) {
        (void)request_unlock(&caller->base, token);
        status = KV_UNAVAILABLE;
    }
    send_grant(request, "lock_token", operation, status, token);
    if (status < 0 || (waits && status != KV_OK)) {
        gate_withdraw_and_close(request->gate, &caller->base.client);
    }
}

void http_on_lock(struct http_request *request)
{
    struct kvctl_operation operation = {0};
    if (http_parse(request, "lock", &operation)) {
        lock(request, &operation);
    }
    format_operation_close(&operation);
}

void http_on_lease(struct http_request *request)
{
    struct kvctl_operation operation = {0};
    kv_token token;
    if (request->body.size == 0) {
        kv_buffer_append(&request->body, "{}", strlen("{}"));
    }
    if (http_parse(request, "lease", &operation)) {
        const kv_status status =
            request_grant(&request->caller.base, &operation, /* waits */ false, &token);
        send_grant(request, "lease", &operation, status, token);
    }
    format_operation_close(&operation);
}

/* ---- Listing, renewing and ending ---- */

void http_on_list_locks(struct http_request *request)
{
    json_t *answer = NULL;
    if (http_reserve(request, gate_scan_bytes(&(uint32_t){0}))) {
        const kv_status status = request_locks_json(&request->caller.base, &answer);
        http_send_answer(request, status, /* wrote */ false, answer);
    }
}

/* `gone` names the error for a lock or lease that has ended. Either route takes either token. */
static void on_token(struct http_request *request, bool ends, kv_status gone)
{
    struct request_caller *caller = &request->caller.base;
    kv_token token;
    if (!parse_token(request, &request->key, &token)) {
        return;
    }
    const kv_status status = ends ? request_unlock(caller, token) : request_renew(caller, token);
    if (status == KV_OK && ends) {
        request_await_release(caller, token, kv_now_us() + 1000 * caller->timeout_ms);
    }
    if (status == KV_OK) {
        http_send(request, MHD_HTTP_OK, http_done());
    } else if (status == KV_LOCK_LOST || status == KV_SESSION_ENDED) {
        http_send(request, MHD_HTTP_GONE, http_error(kv_status_name(gone), kv_status_text(gone)));
    } else {
        http_send_failure(request, status, /* wrote */ true);
    }
}

void http_on_renew_lock(struct http_request *request)
{
    on_token(request, /* ends */ false, KV_LOCK_LOST);
}

void http_on_unlock(struct http_request *request)
{
    on_token(request, /* ends */ true, KV_LOCK_LOST);
}

void http_on_renew_lease(struct http_request *request)
{
    on_token(request, /* ends */ false, KV_SESSION_ENDED);
}

void http_on_end_lease(struct http_request *request)
{
    on_token(request, /* ends */ true, KV_SESSION_ENDED);
}
