/* SPDX-License-Identifier: Apache-2.0 */
/* http_turns: the turns of transactions that have had conflicts. [turns.md] A turn's name has all
 * that is needed to use or end it, so any gateway can do that. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/gate/http/http_internal.h"
#include "client/request/request_turn.h"

/* A name is the id and the set of groups, each with this many hex digits. */
#define DIGITS ((size_t)16)

static bool parse_turn(const char *text, struct kv_turn_grant *ret)
{
    char id[DIGITS + 1] = {0};
    if (strlen(text) != 2 * DIGITS || strspn(text, "0123456789abcdef") != 2 * DIGITS) {
        return false;
    }
    memcpy(id, text, DIGITS);
    *ret = (struct kv_turn_grant){.id = strtoull(id, NULL, 16) & ~WIRE_TURN_COMMITS,
                                  .groups.bits = strtoull(text + DIGITS, NULL, 16)};
    return true;
}

static bool is_wanted(void *context)
{
    struct http_request *request = context;
    return !request->gate->draining && !request->gate->stopping && !http_has_caller_gone(request);
}

static void take_turn(struct http_request *request, const struct kvctl_operation *txn,
                      struct kv_turn_wish wish)
{
    const uint64_t latest_us = request->arrived_us + 1000 * request->gate->timeout_ms;
    wish.until_us = txn->op.deadline_us != 0 ? txn->op.deadline_us : latest_us;
    wish.is_wanted = is_wanted;
    wish.context = request;
    struct kv_turn_grant turn = {0};
    if (gate_caller_begin_wait(&request->caller, /* for_lock */ false) == KV_OK) {
        turn = request_turn_take(request->caller.base.client, &txn->op, wish);
    }
    if (http_has_caller_gone(request)) {
        kv_turn_end(request->caller.base.client, &turn);
    }
    char name[2 * DIGITS + 1];
    (void)snprintf(name, sizeof name, "%016" PRIx64 "%016" PRIx64, turn.id, turn.groups.bits);
    http_send(request, MHD_HTTP_OK,
              http_json(json_pack("{ss ss? sb}", "status", "ok", "turn", turn.id == 0 ? NULL : name,
                                  "waited", turn.has_waited)));
}

/* *number stays as it is without that parameter. */
static bool read_number(const struct http_request *request, const char *name, uint64_t *number)
{
    struct kv_buffer text = {0};
    const bool is_valid = !http_parameter(request, name, &text) ||
                          format_number_parse((const char *)text.data, UINT32_MAX, number);
    kv_buffer_close(&text);
    return is_valid;
}

void http_on_take_turn(struct http_request *request)
{
    struct kvctl_operation operation = {0};
    uint64_t conflicts = 1, attempt_ms = 0;
    if (!read_number(request, "conflicts", &conflicts) ||
        !read_number(request, "attempt_ms", &attempt_ms)) {
        http_send_bad(request, "conflicts and attempt_ms must be whole numbers");
    } else if (http_parse(request, "txn", &operation)) {
        if (strcmp(format_op_name(operation.op.code), "txn") == 0) {
            take_turn(request, &operation,
                      (struct kv_turn_wish){.conflicts = (uint32_t)conflicts,
                                            .attempt_us = 1000 * attempt_ms});
        } else {
            http_send_bad(request, "a turn is for a transaction with \"guards\" and \"ops\", and "
                                   "this one has another \"op\"");
        }
    }
    format_operation_close(&operation);
}

void http_on_end_turn(struct http_request *request)
{
    struct kv_turn_grant turn;
    if (!parse_turn((const char *)request->key.data, &turn)) {
        http_send_bad(request, "a turn has 32 hex digits; use the name that POST /v1/turns gave");
        return;
    }
    kv_turn_end(request->caller.base.client, &turn);
    http_send(request, MHD_HTTP_OK, http_done());
}

void http_commit_in_turn(struct http_request *request, void (*commit)(struct http_request *request))
{
    struct kv_turn_grant turn = {0};
    const char *name = http_header(request, "Kv-Turn");
    if (name != NULL && !parse_turn(name, &turn)) {
        http_send_bad(request, "Kv-Turn has 32 hex digits; use the name that POST /v1/turns gave");
        return;
    }
    /* A shared client would name the turn in the requests of other callers too. */
    const kv_status status = turn.id != 0 && request->caller.base.client == NULL
                                 ? gate_caller_take_client(&request->caller, /* lasts */ false)
                                 : KV_OK;
    if (status != KV_OK) {
        http_send_failure(request, status, /* wrote */ false);
        return;
    }
    if (turn.id != 0) {
        kv_turn_name(request->caller.base.client, turn.id | WIRE_TURN_COMMITS);
    }
    commit(request);
    if (request->caller.base.client != NULL) { /* An abandoned request has closed it. */
        kv_turn_end(request->caller.base.client, &turn);
    }
}
