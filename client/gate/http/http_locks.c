/* SPDX-License-Identifier: Apache-2.0 */
/* http_locks: locks and leases. The oracle has all of their state, so any gateway can renew or end
 * one, and none does so by itself. */
#include <poll.h>
#include <string.h>

#include "client/format/locks.h"
#include "client/gate/access/withdrawal.h"
#include "client/gate/http/http_internal.h"

/* Between two looks whether a released lock has gone. */
#define UNLOCK_LOOK_MS 5

static bool parse_token(struct http_request *request, const struct kv_buffer *text, kv_token *ret)
{
    if (strlen((const char *)text->data) != text->size ||
        !kvctl_token_parse((const char *)text->data, ret)) {
        http_send_bad(request, "a lock token or lease must have the form 1732700000000.1");
        return false;
    }
    return true;
}

static bool read_token(struct http_request *request, const char *name, kv_token *ret)
{
    struct kv_buffer text = {0};
    const bool valid = !http_parameter(request, name, &text) || parse_token(request, &text, ret);
    kv_buffer_close(&text);
    return valid;
}

bool http_read_tokens(struct http_request *request, kv_op *op)
{
    if (!read_token(request, "lock_token", &op->token) ||
        !read_token(request, "lease", &op->session)) {
        return false;
    }
    if (op->session.clock != 0 &&
        (op->token.clock != 0 ||
         MHD_lookup_connection_value(request->connection, MHD_GET_ARGUMENT_KIND, "ttl") != NULL)) {
        http_send_bad(request, "a put with a lease cannot have a ttl or a lock_token");
        return false;
    }
    return true;
}

/* ---- Taking ---- */

static kv_status ask(struct http_request *request, const kv_op *op, kv_token *ret)
{
    kv_result *result = NULL;
    const kv_status status = http_execute(request, op, &result);
    *ret = kv_result_token(result);
    kv_result_free(result);
    return status;
}

static kv_status tell(struct http_request *request, kv_op_code code, kv_token token)
{
    return ask(request, &(kv_op){.code = code, .token = token}, &(kv_token){0});
}

/* A grant that its caller never hears of has no use, so a failure is never in doubt. */
static void send_grant(struct http_request *request, const kv_op *op, kv_status status,
                       kv_token token)
{
    char text[KVCTL_TOKEN_BYTES_MAX];
    if (status != KV_OK) {
        http_send_failure(request, kv_status_in_doubt(status) ? KV_UNAVAILABLE : status,
                          /* wrote */ false);
        return;
    }
    kvctl_token_text(token, text);
    http_send(request, MHD_HTTP_CREATED,
              http_json(json_pack("{ss ss si}", "status", "ok",
                                  op->code == KV_OP_LOCK ? "lock_token" : "lease", text, "ttl_ms",
                                  (int)op->ttl_ms)));
}

static kv_status await_lock(struct http_request *request, kv_op op, uint64_t wait_ms, kv_token *ret)
{
    op.no_wait = false;
    op.deadline_us = kv_now_us() + 1000 * wait_ms;
    const kv_status status = ask(request, &op, ret);
    gate_share_hold(&request->share, ADMISSION_LOCK_WAITERS, 0);
    return status < 0 && kv_now_us() >= op.deadline_us ? KV_LOCKED : status;
}

/* It asks without waiting first: that tells a locked key from a cluster that does not answer. */
void http_on_lock(struct http_request *request)
{
    struct kvctl_operation operation = {0};
    kv_token token;
    if (http_parse(request, "lock", &operation)) {
        operation.op.no_wait = true;
        request->withdraws = operation.timeout_ms > 0;
        kv_status status = ask(request, &operation.op, &token);
        const bool waits =
            status == KV_LOCKED && operation.timeout_ms > 0 && request->client != NULL;
        if (waits &&
            !gate_share_await(&request->share, ADMISSION_LOCK_WAITERS, 1, ADMISSION_WHOLE)) {
            http_send_refusal(request);
            kvctl_operation_close(&operation);
            return;
        }
        if (waits) {
            status = await_lock(request, operation.op, (uint64_t)operation.timeout_ms, &token);
        }
        request->withdraws = false;
        if (status == KV_OK && operation.timeout_ms > 0 && http_has_caller_gone(request)) {
            (void)tell(request, KV_OP_UNLOCK, token);
            status = KV_UNAVAILABLE;
        }
        send_grant(request, &operation.op, status, token);
        if (status < 0 || (waits && status != KV_OK)) {
            gate_withdraw_and_close(request->gate, &request->client);
        }
    }
    kvctl_operation_close(&operation);
}

void http_on_lease(struct http_request *request)
{
    struct kvctl_operation operation = {0};
    kv_token token;
    if (http_parse(request, "lease", &operation)) {
        const kv_status status = ask(request, &operation.op, &token);
        send_grant(request, &operation.op, status, token);
    }
    kvctl_operation_close(&operation);
}

/* ---- Listing, renewing and ending ---- */

void http_on_list_locks(struct http_request *request)
{
    kv_result *locks = NULL;
    if (!http_reserve(request, gate_answer_bytes(&(kv_op){.code = KV_OP_SCAN}))) {
        return;
    }
    const kv_status status = http_execute(request, &(kv_op){.code = KV_OP_LOCKS}, &locks);
    if (status == KV_OK) {
        http_send_answer(request, status, /* in_doubt */ false,
                         json_pack("{ss so sb}", "status", "ok", "result",
                                   format_locks_json(locks, KVCTL_ENCODING_UTF8), "more",
                                   kv_result_more(locks)));
    } else {
        http_send_failure(request, status, /* wrote */ false);
    }
    kv_result_free(locks);
}

/* The partitions learn of an UNLOCK a moment after its answer. The caller's next PUT must not find
 * the key locked. */
static void await_release(struct http_request *request, kv_token token)
{
    const kv_op op = {.code = KV_OP_LOCKS,
                      .deadline_us = kv_now_us() + 1000 * request->gate->timeout_ms};
    for (bool held = true; held && kv_now_us() < op.deadline_us;) {
        kv_result *locks = NULL;
        held = http_execute(request, &op, &locks) == KV_OK && format_locks_have(locks, token);
        kv_result_free(locks);
        (void)poll(NULL, 0, held ? UNLOCK_LOOK_MS : 0);
    }
}

/* `gone` names the error for a lock or lease that has ended. */
static void on_token(struct http_request *request, kv_op_code code, kv_status gone)
{
    kv_token token;
    if (!parse_token(request, &request->key, &token)) {
        return;
    }
    const kv_status status = tell(request, code, token);
    if (status == KV_OK && code == KV_OP_UNLOCK && gone == KV_LOCK_LOST) {
        await_release(request, token);
    }
    if (status == KV_OK) {
        http_send(request, MHD_HTTP_OK, http_json(json_pack("{ss}", "status", "ok")));
    } else if (status == KV_LOCK_LOST || status == KV_SESSION_ENDED) {
        http_send(request, MHD_HTTP_GONE, http_error(kv_status_name(gone), kv_status_text(gone)));
    } else {
        http_send_failure(request, status, /* wrote */ true);
    }
}

void http_on_renew_lock(struct http_request *request)
{
    on_token(request, KV_OP_KEEPALIVE, KV_LOCK_LOST);
}

void http_on_unlock(struct http_request *request)
{
    on_token(request, KV_OP_UNLOCK, KV_LOCK_LOST);
}

void http_on_renew_lease(struct http_request *request)
{
    on_token(request, KV_OP_KEEPALIVE, KV_SESSION_ENDED);
}

void http_on_end_lease(struct http_request *request)
{
    on_token(request, KV_OP_UNLOCK, KV_SESSION_ENDED);
}
