/* SPDX-License-Identifier: Apache-2.0 */
/* http_locks: locks and leases. The oracle has all of their state, so any gateway can renew or end
 * one, and none does so by itself. [gate.md]
 *
 * GT66 Nobody could release a grant whose token was never sent, so the gateway ends it. A caller
 *      that has closed its sending side may or may not have gone. It gets the response's head
 *      first, and the token only if its socket does not answer that with a reset.
 *
 * Tests. tests/gate/test_locks.py */
#include <linux/sockios.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>

#include "client/gate/access/withdrawal.h"
#include "client/gate/http/http_internal.h"
#include "client/request/request_lock.h"
#include "partition/command/try_lock.h"

/* A gap refuses an attempt that states this time, although some of it passes on the way. */
#define REFUSABLE_MS (WIRE_TRY_LOCK_MS + 1000)

/* A caller that has neither acknowledged nor refused a response's head by then gets its grant. */
#define ACKNOWLEDGE_US_MAX  1000000
#define ACKNOWLEDGE_POLL_MS 2

/* This wait is too short to queue for. It only asks for the withdrawal that a waiter gets. */
#define NOMINAL_WAIT_MS 1

/* The nodes get at least this time for a lock, because they refuse a request that has less time
 * than their backlog takes. A gap never holds a request with so little [lock-waits.md, LG5]. */
#define ANSWER_MS_MIN 1000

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

bool http_queue_ms(struct http_request *request, uint64_t *ret)
{
    const char *text = http_header(request, "Kv-Queue");
    return text != NULL && format_number_parse(text, UINT32_MAX, ret);
}

/* ---- Taking ---- */

/* A closed socket answers data with a reset, whereas a half-closed one acknowledges it. */
static bool is_reset(int socket)
{
    const uint64_t until_us = kv_now_us() + ACKNOWLEDGE_US_MAX;
    /* Setting this option sends the head, which libmicrohttpd may have corked. */
    (void)setsockopt(socket, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int));
    for (int unacknowledged = 1; unacknowledged > 0 && kv_now_us() < until_us;) {
        if (poll(&(struct pollfd){.fd = socket}, 1, ACKNOWLEDGE_POLL_MS) > 0) {
            return true;
        }
        (void)ioctl(socket, SIOCOUTQ, &unacknowledged);
    }
    return false;
}

/* [gate.md, GT66] libmicrohttpd asks for the body after it has written the head. */
static ssize_t grant_body_cb(void *context, uint64_t position, char *piece, size_t room)
{
    struct http_request *request = context;
    if (request->unsent_grant.clock != 0 && is_reset(http_socket(request))) {
        return MHD_CONTENT_READER_END_WITH_ERROR;
    }
    request->unsent_grant = (kv_token){0};
    const size_t size = MIN(room, request->output.size - (size_t)position);
    memcpy(piece, request->output.data + position, size);
    return (ssize_t)size;
}

static bool has_not_gone(void *context)
{
    (void)context;
    return false;
}

void http_grant_close(struct http_request *request)
{
    if (request->unsent_grant.clock == 0) {
        return;
    }
    request->caller.has_gone = has_not_gone; /* A busy gateway would abandon the release. */
    (void)request_unlock(&request->caller.base, request->unsent_grant);
    request->unsent_grant = (kv_token){0};
}

static void send_grant(struct http_request *request, const char *field,
                       const struct kvctl_operation *operation, kv_status status, kv_token token)
{
    char text[KVCTL_TOKEN_BYTES_MAX];
    if (status != KV_OK) {
        http_send_failure(request, status, /* wrote */ false);
        return;
    }
    format_token_text(token, text);
    json_t *answer =
        json_pack("{ss ss si}", "status", "ok", field, text, "ttl_ms", (int)operation->op.ttl_ms);
    if (!http_has_caller_gone(request)) {
        http_send(request, MHD_HTTP_CREATED, http_json(answer));
        return;
    }
    request->unsent_grant = token;
    format_line_append(&request->output, answer);
    const size_t size = request->output.size;
    struct MHD_Response *response =
        MHD_create_response_from_callback(size, size, grant_body_cb, request, NULL);
    http_send(request, MHD_HTTP_CREATED, http_with(response, "Content-Type", "application/json"));
}

/* Return the time within which the caller expects an answer. */
static int64_t expected_ms(struct http_request *request, int64_t wait_ms)
{
    uint64_t ms = UINT32_MAX;
    (void)http_queue_ms(request, &ms);
    if (wait_ms > 0 || http_header(request, "Kv-Would-Wait") == NULL) {
        ms = MIN(ms, (uint64_t)(wait_ms > 0 ? wait_ms : WIRE_TRY_LOCK_MS));
    }
    return (int64_t)MAX(ms, ANSWER_MS_MIN);
}

/* [lock-waits.md, LG8] To a caller that would wait, a gap is like a lock. Its attempt must state
 * enough time to be refused, or it would pass; but none states more than the gateway's timeout. */
static kv_status try_lock(struct http_request *request, struct kvctl_operation *operation,
                          kv_token *ret)
{
    struct request_caller *caller = &request->caller.base;
    const int64_t asked_ms = operation->op.number;
    if (operation->timeout_ms == 0 && http_header(request, "Kv-Would-Wait") != NULL &&
        request->caller.gate->timeout_ms >= REFUSABLE_MS) {
        operation->op.number = MAX(asked_ms, REFUSABLE_MS);
    }
    const kv_status status = request_grant(caller, operation, /* waits */ false, ret);
    if (status != KV_BUSY || operation->op.number <= WIRE_TRY_LOCK_MS) {
        return status;
    }
    operation->op.number = MIN(asked_ms, WIRE_TRY_LOCK_MS);
    if (strstr(caller->reason.error, WIRE_WHY_GAP) == NULL) {
        return request_grant(caller, operation, /* waits */ false, ret);
    }
    if (operation->timeout_ms == 0) { /* No key is locked, so the status's own text is wrong. */
        (void)snprintf(caller->reason.error, sizeof caller->reason.error, "%s; not executed",
                       WIRE_WHY_GAP);
        caller->reason.is_whole = true;
    }
    return KV_LOCKED;
}

/* The first attempt does not wait, which tells a locked key from a cluster that does not answer. A
 * caller that knows of the lock saves that attempt with Kv-Queue. */
static void lock(struct http_request *request, struct kvctl_operation *operation)
{
    struct gate_caller *caller = &request->caller;
    kv_token token = {0};
    const bool withdraws = operation->timeout_ms > 0;
    caller->withdraws = withdraws;
    if (operation->timeout_ms == NOMINAL_WAIT_MS) {
        operation->timeout_ms = 0;
    }
    operation->op.number = expected_ms(request, operation->timeout_ms);
    const bool queues = operation->timeout_ms > 0 && http_header(request, "Kv-Queue") != NULL;
    kv_status status = queues ? KV_LOCKED : try_lock(request, operation, &token);
    const bool waits = status == KV_LOCKED && operation->timeout_ms > 0 && !caller->abandoned;
    if (waits && gate_caller_begin_wait(caller, /* for_lock */ true) != KV_OK) {
        http_send_failure(request, KV_BUSY, /* wrote */ false);
        return;
    }
    if (waits) {
        status = request_grant(&caller->base, operation, /* waits */ true, &token);
    }
    const struct request_reason *reason = &caller->base.reason;
    if (queues && status == KV_LOCKED && reason->held[0] == '\0' && reason->reserved[0] == '\0') {
        /* No lock explains the wait, so the attempt that was skipped must tell the cause. */
        operation->timeout_ms = 0;
        operation->op.number = MIN(operation->op.number, WIRE_TRY_LOCK_MS);
        status = request_grant(&caller->base, operation, /* waits */ false, &token);
    }
    caller->withdraws = false;
    if (status == KV_OK && withdraws && http_has_caller_gone(request)) {
        request->unsent_grant = token;
        http_grant_close(request);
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
        (void)http_parameter(request, "key", &request->key);
        const kv_bytes key = gate_bytes(kv_buffer_slice(&request->key));
        const kv_status status = request_locks_json(&request->caller.base, key, &answer);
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
