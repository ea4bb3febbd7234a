/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq_watch: the watches of ZeroMQ peers. */
#include <errno.h>
#include <string.h>

#include "client/format/change.h"
#include "client/gate/access/account.h"
#include "client/gate/zeromq/zeromq_internal.h"
#include "client/request/request.h"

void zeromq_remove_watcher(struct zeromq_server *server, uint32_t i)
{
    struct watcher *watcher = server->watchers[i];
    server->watchers[i] = server->watchers[--server->watcher_count];
    if (watcher->opening) {
        pthread_join(watcher->opener, NULL);
    }
    kv_buffer_close(&watcher->prefix);
    request_watch_close(&watcher->listing);
    gate_account_give(server->account, &watcher->client);
    gate_share_close(&watcher->share);
    json_decref(watcher->id);
    json_decref(watcher->unsent);
    kv_free(watcher);
}

/* A string or {"hex": ...}; none is the empty one. */
static bool read_prefix(const json_t *prefix, struct kv_buffer *ret)
{
    const json_t *text = json_is_object(prefix) ? json_object_get(prefix, "hex") : prefix;
    const char *error;
    return prefix == NULL ||
           (json_is_string(text) &&
            format_decode(text == prefix ? KVCTL_ENCODING_UTF8 : KVCTL_ENCODING_HEX,
                          kv_bytes_of(json_string_value(text), json_string_length(text)), ret,
                          &error));
}

/* The client, which may be NULL, gives the reason. */
static json_t *with_status(json_t *json, kv_status status, const kv_client *client)
{
    struct request_caller failed = {0};
    request_caller_note(&failed, client);
    if (status != KV_OK) {
        json_object_update_new(json, json_pack("{ss ss so}", "status", "failed", "error",
                                               kv_status_name(status), "text",
                                               request_reason_json(&failed.reason, status, false)));
    }
    return json;
}

static void *open_watch(void *context)
{
    struct watcher *watcher = context;
    watcher->status = request_watch_open(&watcher->listing, watcher->client, &watcher->asked);
    return NULL;
}

/* Answer a watch if its thread ends within this time. This may remove the watcher. */
static void await_opener(struct zeromq_server *server, uint32_t i, uint64_t wait_us)
{
    struct watcher *watcher = server->watchers[i];
    const int64_t end_us = gate_unix_us() + (int64_t)wait_us;
    const struct timespec end = {end_us / 1000000, end_us % 1000000 * 1000};
    watcher->opening = pthread_timedjoin_np(watcher->opener, NULL, &end) != 0;
    server->opens_slowly = watcher->opening || watcher->status == KV_UNAVAILABLE;
    if (watcher->opening) {
        return;
    }
    if (watcher->status == KV_OK) {
        json_object_set_new(watcher->unsent, "positions",
                            request_watch_positions(&watcher->listing));
    }
    zeromq_answer(&watcher->to, with_status(watcher->unsent, watcher->status, watcher->client));
    watcher->unsent = NULL;
    if (watcher->status != KV_OK || watcher->cancelled) {
        zeromq_remove_watcher(server, i);
    }
}

/* KV_OK: it has taken the answer. */
static kv_status watch(const struct envelope *from, const struct kvctl_operation *operation,
                       json_t *json)
{
    struct zeromq_server *server = from->server;
    const json_t *last = json_object_get(operation->request, "from");
    struct gate_share share = gate_share_of(server->gate, server->account);
    if (server->watcher_count == WATCHES_MAX) {
        gate_log_limit(&server->logged_us,
                       "the gateway has reached its limit of 256 ZeroMQ watches");
        return KV_BUSY;
    }
    if (!gate_share_insist(&share, ADMISSION_DESCRIPTORS, server->gate->client_descriptors,
                           GATE_WAITING_PART)) {
        return KV_BUSY;
    }
    struct watcher *watcher = kv_alloc(sizeof *watcher);
    server->watchers[server->watcher_count++] = watcher;
    *watcher = (struct watcher){
        .to = *from, .id = json_incref(operation->id), .told_us = kv_now_us(), .share = share};
    const bool valid =
        read_prefix(json_object_get(operation->request, "prefix"), &watcher->prefix) &&
        (last == NULL || (json_is_string(last) &&
                          format_positions_parse(json_string_value(last), watcher->asked.positions,
                                                 &watcher->asked.position_count)));
    watcher->asked.all = json_is_true(json_object_get(operation->request, "all"));
    watcher->asked.prefix = gate_bytes(kv_buffer_slice(&watcher->prefix));
    watcher->asked.timeout_ms = server->gate->timeout_ms;
    kv_status status = valid ? gate_account_take(server->account, &watcher->client) : KV_INVALID;
    if (status == KV_OK && pthread_create(&watcher->opener, NULL, open_watch, watcher) != 0) {
        status = KV_BUSY;
    }
    if (status != KV_OK) {
        zeromq_remove_watcher(server, server->watcher_count - 1);
        return status;
    }
    /* In a healthy cluster, the watch sees the writes that its peer has sent right after it. */
    watcher->unsent = json;
    await_opener(server, server->watcher_count - 1,
                 server->opens_slowly ? 0 : 2 * gate_patience_us(server->client));
    return KV_OK;
}

static kv_status unwatch(const struct envelope *from, const json_t *id)
{
    for (uint32_t i = 0; i < from->server->watcher_count; i++) {
        struct watcher *watcher = from->server->watchers[i];
        if (!watcher->cancelled && json_equal(watcher->id, id) &&
            memcmp(watcher->to.frames, from->frames, sizeof from->frames) == 0) {
            watcher->cancelled = true;
            if (!watcher->opening) {
                zeromq_remove_watcher(from->server, i);
            }
            return KV_OK;
        }
    }
    return KV_NOT_FOUND;
}

/* With "form" for "from", a watch would skip changes. */
static bool has_known_fields(json_t *request, bool opens)
{
    int all;
    json_t *any;
    return opens ? json_unpack(request, "{s?o so s?o s?o s?b !}", "id", &any, "op", &any, "prefix",
                               &any, "from", &any, "all", &all) == 0
                 : json_unpack(request, "{s?o so !}", "id", &any, "op", &any) == 0;
}

/* Answer what is no operation of a pipe. */
void zeromq_on_other(const struct envelope *from, const struct kvctl_operation *operation)
{
    const char *op = json_string_value(json_object_get(operation->request, "op"));
    if (op == NULL || (strcmp(op, "watch") != 0 && strcmp(op, "unwatch") != 0)) {
        zeromq_answer(from, request_refusal_json(operation));
        return;
    }
    const bool opens = strcmp(op, "watch") == 0;
    if (!has_known_fields(operation->request, opens)) {
        zeromq_answer(from,
                      request_refusal_json(&(struct kvctl_operation){
                          .id = operation->id,
                          .error = "unknown field: a watch has \"id\", \"prefix\", \"from\" and "
                                   "\"all\" (true or false), and an unwatch only \"id\""}));
        return;
    }
    json_t *json = json_pack("{sO ss ss}", "id", operation->id, "op", op, "status", "ok");
    const kv_status status = opens ? watch(from, operation, json) : unwatch(from, operation->id);
    if (!opens || status != KV_OK) {
        zeromq_answer(from, with_status(json, status, /* client */ NULL));
    }
}

/* NULL: there is nothing to tell. A long run of changes that are left out gives a quiet event, so
 * that it cannot hold up the other peers. */
static json_t *next_event(struct watcher *watcher)
{
    kv_change change;
    enum request_watched listed = REQUEST_WATCHED_HIDDEN;
    for (uint32_t count = 0; count < ITERATION_MAX && listed == REQUEST_WATCHED_HIDDEN; count++) {
        listed = request_watch_next(&watcher->listing, /* timeout_ms */ 0, &change);
    }
    const bool changed = listed == REQUEST_WATCHED_CHANGE;
    const bool is_due =
        listed == REQUEST_WATCHED_HIDDEN || kv_now_us() - watcher->told_us >= WATCH_QUIET_US;
    if (!changed && !is_due) {
        return NULL;
    }
    json_t *event = changed
                        ? request_watch_change_json(&watcher->listing, KVCTL_ENCODING_UTF8, &change)
                        : format_event_json("quiet");
    json_object_set(event, "id", watcher->id);
    json_object_set_new(event, "positions", request_watch_positions(&watcher->listing));
    watcher->told_us = kv_now_us();
    return event;
}

/* Returns whether the watcher has more events ready. This may remove the watcher. */
bool zeromq_serve_watcher(struct zeromq_server *server, uint32_t i)
{
    struct watcher *watcher = server->watchers[i];
    if (watcher->opening) {
        await_opener(server, i, 0);
        return false;
    }
    if (!gate_account_is_valid(server->account)) {
        zeromq_remove_watcher(server, i);
        return false;
    }
    for (uint32_t count = 0; count < ITERATION_MAX; count++) {
        if (watcher->unsent == NULL) {
            watcher->unsent = next_event(watcher);
        }
        const int failure =
            watcher->unsent == NULL
                ? EAGAIN
                : zeromq_send_json(&watcher->to, watcher->unsent, /* ret_size */ NULL);
        if (failure != 0) {
            if ((failure != EAGAIN && failure != ENOBUFS) || watcher->listing.status != KV_OK) {
                zeromq_remove_watcher(server, i);
            }
            return false;
        }
        json_decref(watcher->unsent);
        watcher->unsent = NULL;
    }
    return true;
}
