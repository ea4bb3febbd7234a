/* SPDX-License-Identifier: Apache-2.0 */
/* api_server: a multicast_service behind the driver's node_application.
 *
 * 1. The answers of a group are kept here (api_answers.h), so that a service need not know about sessions.
 * 2. Positions are counted here, and saved with the service's state (api_checkpoints.h). */
#include <stdio.h>
#include <string.h>

#include "multicast/api/api_answers.h"
#include "multicast/api/api_calls.h"
#include "multicast/api/api_checkpoints.h"
#include "multicast/base/assert.h"
#include "multicast/base/clock.h"
#include "multicast/multicast.h"
#include "multicast/node/node.h"

_Static_assert(MULTICAST_GROUPS_MAX == KV_GROUPS_MAX, "a set of groups is the same everywhere");
_Static_assert(MULTICAST_BODY_BYTES_MAX == KV_BODY_BYTES_MAX, "so is the largest body");
_Static_assert(MULTICAST_ERROR_BYTES == NODE_ERROR_BYTES, "and an error's text");

struct multicast_server {
    struct node_config config;
    struct node *node;
    multicast_server_settings settings;
    multicast_run run;                       /* NULL: services have no threads */
    multicast_checkpoint_ops checkpoint_ops; /* zero: they have no checkpoints */
    bool lacks_callbacks;                    /* one of them cannot execute messages */
    struct node_error refusal;               /* why one of them has not loaded a snapshot */
};

struct multicast_checkpoint {
    struct kv_buffer *bytes;
};

struct member {
    multicast_server *server;
    kv_group_id group;
    struct state *checkpoints; /* NULL: it has none */
    multicast_service service;
    struct api_answers answers;
    struct api_calls *calls; /* NULL: it has no threads */
    uint64_t delivered;
    kv_timestamp cursor; /* of the last of them */
};

static enum node_admission decide(const struct member *member, const struct wire_request *request,
                                  struct node_answer *ret)
{
    const struct api_answer *answer = NULL;
    if (kv_session_is_none(request->id.session) || request->id.attempt != 0 ||
        request->floor >= request->id.sequence) {
        return NODE_MALFORMED;
    }
    switch (api_answers_find(&member->answers, request->id, &answer)) {
    case API_ANSWER_NONE:
        return member->calls == NULL ? NODE_ADMIT : api_calls_admit(member->calls, request->id);
    case API_ANSWER_DROPPED:
        return NODE_REFUSED;
    case API_ANSWER_KNOWN:
        *ret = (struct node_answer){.id = request->id,
                                    .timestamp = answer->timestamp,
                                    .index = answer->index,
                                    .body = kv_buffer_slice(&answer->body)};
        return NODE_RECORDED;
    }
    KV_UNREACHABLE();
}

static struct node_verdict admit(void *state, const struct wire_request *request,
                                 struct node_answer *ret)
{
    return (struct node_verdict){.admission = decide(state, request, ret)};
}

static void give_answer(void *state, const struct node_port *port, const struct wire_entry *entry,
                        kv_timestamp timestamp, kv_slice body)
{
    struct member *member = state;
    api_answers_add(&member->answers, entry->id, entry->floor, timestamp, entry->index, body);
    node_port_answer(
        port, &(struct node_answer){
                  .id = entry->id, .timestamp = timestamp, .index = entry->index, .body = body});
}

static void count_work(void *state, uint64_t took_ns)
{
    const struct member *member = state;
    if (member->checkpoints != NULL) {
        api_checkpoints_count_work(member->checkpoints, took_ns);
    }
}

static void deliver(void *state, const struct node_port *port,
                    const struct order_delivery *delivery)
{
    struct member *member = state;
    struct wire_entry *entry = delivery->entry;
    const kv_timestamp timestamp = delivery->timestamp;
    if (member->calls != NULL && kv_message_id_is_own(entry->id)) {
        api_calls_close(member->calls, port, wire_entry_body(entry));
        return;
    }
    member->delivered++;
    member->cursor = timestamp;
    if (member->calls != NULL) {
        api_calls_open(member->calls, entry, timestamp, member->delivered);
        return;
    }
    multicast_bytes answer = {NULL, 0};
    const multicast_message message = api_message_of(entry, timestamp, member->delivered);
    const uint64_t began_ns = kv_monotonic_ns();
    member->service.ops->deliver(member->service.state, &message, &answer);
    count_work(member, kv_monotonic_ns() - began_ns);
    KV_ASSERT(answer.size <= MULTICAST_BODY_BYTES_MAX);
    give_answer(member, port, entry, timestamp, kv_slice_of(answer.data, answer.size));
}

static bool read_state(void *state, kv_slice body, struct node_read_answer *ret)
{
    struct member *member = state;
    multicast_bytes answer = {NULL, 0};
    if (member->service.ops->read == NULL ||
        !member->service.ops->read(member->service.state, (multicast_bytes){body.data, body.size},
                                   &answer) ||
        answer.size > MULTICAST_BODY_BYTES_MAX) {
        return false;
    }
    ret->timestamp = member->cursor;
    ret->body = kv_slice_of(answer.data, answer.size);
    return true;
}

static void read_confirmed(void *state, const struct node_port *port, uint64_t token, kv_slice body)
{
    struct node_read_answer answer = {.token = token};
    if (read_state(state, body, &answer)) {
        node_port_answer_read(port, &answer);
    } else {
        node_port_refuse_read(port, token);
    }
}

/* ---- With or without threads ---- */

static uint32_t unfinished(const struct member *member)
{
    return member->calls == NULL ? 0 : api_calls_unfinished(member->calls);
}

static uint64_t run_read(void *state, const struct node_port *port, uint64_t token, kv_slice body)
{
    struct member *member = state;
    if (member->calls == NULL) {
        read_confirmed(member, port, token, body);
    } else {
        api_calls_read(member->calls, port, token, body);
    }
    return 0;
}

/* Only reads that wait for a thread have had no answer. */
static void drop_read(void *state, uint64_t token)
{
    api_calls_drop_read(((struct member *)state)->calls, token);
}

static bool stale_read(void *state, kv_slice body, struct node_read_answer *ret)
{
    return unfinished(state) == 0 && read_state(state, body, ret);
}

static void step(void *state, const struct node_port *port, struct node_event event)
{
    struct member *member = state;
    if (event.kind == NODE_EVENT_DELIVER) {
        deliver(member, port, event.as.delivery);
    } else if (event.kind == NODE_EVENT_TICK && member->calls != NULL) {
        api_calls_tick(member->calls, port);
    } else if (event.kind == NODE_EVENT_COPY) {
        api_checkpoints_on_copy(member->checkpoints, port->now, event.as.copy);
    }
}

static kv_instant deadline(const void *state)
{
    const struct member *member = state;
    return member->calls == NULL ? KV_INSTANT_NEVER : api_calls_deadline(member->calls);
}

static struct node_application_status status_of(const void *state)
{
    const struct member *member = state;
    const multicast_service_ops *ops = member->service.ops;
    return (struct node_application_status){.waiting = unfinished(member),
                                            .digest = ops->digest == NULL || unfinished(member) > 0
                                                          ? 0
                                                          : ops->digest(member->service.state),
                                            .keys = member->delivered,
                                            .sessions = api_answers_sessions(&member->answers)};
}

static void open_service(struct member *member)
{
    static const multicast_service_ops none;
    multicast_server *server = member->server;
    member->service = server->settings.service(member->group.value, server->settings.context);
    const multicast_service_ops *ops = member->service.ops;
    if (ops == NULL || (ops->deliver == NULL && server->run == NULL)) {
        server->lacks_callbacks = true;
    }
    member->service.ops = ops == NULL ? &none : ops;
}

static void close_service(struct member *member)
{
    if (member->service.ops->close != NULL) {
        member->service.ops->close(member->service.state);
    }
    api_answers_close(&member->answers);
}

static void destroy(void *state)
{
    struct member *member = state;
    api_calls_destroy(&member->calls);
    api_checkpoints_destroy(&member->checkpoints);
    close_service(member);
    kv_free(member);
}

/* ---- Checkpoints ----
 *
 *   u8 whether it has threads  u64 messages  cursor  answers  calls, with threads  the service */

void multicast_checkpoint_write(multicast_checkpoint *checkpoint, multicast_bytes bytes)
{
    kv_buffer_append(checkpoint->bytes, bytes.data, bytes.size);
}

static const char *seek_rest(void *state)
{
    const struct member *member = state;
    return member->calls == NULL ? NULL : api_calls_seek_rest(member->calls);
}

static bool save(void *state, struct kv_buffer *ret)
{
    const struct member *member = state;
    kv_le_write_u8(ret, member->calls != NULL);
    kv_le_write_u64(ret, member->delivered);
    kv_le_write_timestamp(ret, member->cursor);
    api_answers_save(&member->answers, ret);
    if (member->calls != NULL) {
        api_calls_save(member->calls, ret);
    }
    return member->server->checkpoint_ops.save(member->service.state, &(multicast_checkpoint){ret});
}

static const char *load(void *state, kv_slice bytes, bool replaces)
{
    struct member *member = state;
    struct kv_le_reader reader = {.rest = bytes};
    if (kv_le_read_u8(&reader) != (member->calls != NULL)) {
        return member->calls != NULL ? "it was saved by a service without threads"
                                     : "it was saved by a service with threads";
    }
    if (replaces) {
        if (member->calls != NULL) {
            api_calls_clear(member->calls);
        }
        close_service(member);
        open_service(member);
    }
    member->delivered = kv_le_read_u64(&reader);
    member->cursor = kv_le_read_timestamp(&reader);
    api_answers_load(&member->answers, &reader);
    if (member->calls != NULL) {
        api_calls_load(member->calls, &reader);
    }
    if (reader.failed) {
        return "it has an unknown format";
    }
    if (member->server->lacks_callbacks) {
        return "the service's new instance lacks its callbacks";
    }
    const multicast_bytes saved = {reader.rest.data, reader.rest.size};
    return member->server->checkpoint_ops.load(member->service.state, saved)
               ? NULL
               : "the service's load callback refuses it";
}

/* ---- The server ---- */

static void report(const char *line, void *context)
{
    const multicast_server *server = context;
    if (server->settings.report != NULL) {
        server->settings.report(line, server->settings.report_context);
    }
}

static struct node_application make_application(kv_group_id group, void *context)
{
    static const struct node_application_ops ops = {
        .step = step,
        .deadline = deadline,
        .admit = admit,
        .read = run_read,
        .drop_read = drop_read,
        .stale_read = stale_read,
        .status = status_of,
        .destroy = destroy,
    };
    multicast_server *server = context;
    struct member *member = kv_alloc_zero(1, sizeof *member);
    member->server = server;
    member->group = group;
    open_service(member);
    if (server->run != NULL) {
        member->calls = api_calls_new(
            group, &member->service, server->run,
            (struct api_calls_owner){member, give_answer, read_confirmed, count_work});
    }
    if (server->checkpoint_ops.save == NULL) {
        return (struct node_application){.ops = &ops, .state = member};
    }
    member->checkpoints = api_checkpoints_new(
        group, (struct api_checkpoints_owner){member, seek_rest, save, load, &server->refusal});
    return (struct node_application){.ops = &ops,
                                     .state = member,
                                     .checkpoint_ops = &api_checkpoint_ops,
                                     .checkpoints = member->checkpoints};
}

static multicast_status refuse(char *error, const char *text)
{
    if (error != NULL) {
        snprintf(error, MULTICAST_ERROR_BYTES, "%s", text);
    }
    return MULTICAST_INVALID;
}

static multicast_status make_config(const multicast_cluster *cluster, struct node_config *ret,
                                    char *error)
{
    if (cluster->name == NULL || cluster->name[0] == '\0' ||
        strlen(cluster->name) > NODE_CONFIG_NAME_BYTES_MAX || cluster->group_count < 2 ||
        cluster->group_count > KV_GROUPS_MAX || cluster->node_count < 1 ||
        cluster->node_count > KV_NODES_MAX || cluster->nodes == NULL) {
        return refuse(error, "a cluster needs a name of at most 64 bytes, 2 to 64 groups, and at "
                             "least one node");
    }
    *ret = (struct node_config){.partitions = cluster->group_count - 1,
                                .node_count = cluster->node_count,
                                .group_count = cluster->group_count};
    snprintf(ret->name, sizeof ret->name, "%s", cluster->name);
    for (uint32_t i = 0; i < cluster->node_count; i++) {
        const multicast_node *node = &cluster->nodes[i];
        if (node->node < 1 || node->node > KV_NODES_MAX || node->endpoint == NULL ||
            strlen(node->endpoint) >= WIRE_ENDPOINT_BYTES_MAX ||
            (i > 0 && node_config_find(ret, (kv_node_id){(uint16_t)node->node}) != NULL)) {
            return refuse(error, "each node needs an endpoint and a unique id from 1 to 192");
        }
        ret->nodes[i].node.value = (uint16_t)node->node;
        snprintf(ret->nodes[i].endpoint, sizeof ret->nodes[i].endpoint, "%s", node->endpoint);
    }
    node_config_spread(ret, NODE_CONFIG_MEMBERS_DEFAULT);
    return MULTICAST_OK;
}

static multicast_status status_of_node(enum status status)
{
    switch (status) {
    case STATUS_OK:
        return MULTICAST_OK;
    case STATUS_NETWORK:
        return MULTICAST_NETWORK;
    case STATUS_INVALID:
    case STATUS_NOT_FOUND:
        return MULTICAST_INVALID;
    case STATUS_TOO_LARGE:
    case STATUS_IO:
    case STATUS_NO_SPACE:
    case STATUS_LOCKED:
    case STATUS_VERSION:
    case STATUS_FOREIGN:
    case STATUS_CORRUPT:
    case STATUS_FULL:
    case STATUS_NOT_LEADER:
    case STATUS_UNAVAILABLE:
    case STATUS_END:
    case STATUS_UNSAFE:
    case STATUS_EXISTS:
        return MULTICAST_STORAGE;
    }
    return MULTICAST_STORAGE;
}

static multicast_status read_config(const multicast_server_settings *settings,
                                    struct node_config *ret, char *error)
{
    struct node_config_error wrong = {{0}};
    if (settings->cluster_file == NULL) {
        return make_config(settings->cluster, ret, error);
    }
    return node_config_read(settings->cluster_file, ret, &wrong) == STATUS_OK
               ? MULTICAST_OK
               : refuse(error, wrong.text);
}

static multicast_status open_node(multicast_server *server, char *error)
{
    const multicast_server_settings *settings = &server->settings;
    const struct node_settings node = {
        .config = &server->config,
        .self = {(uint16_t)settings->node},
        .directory = settings->directory,
        .unsafe_no_sync = settings->unsafe_no_sync,
        .stop_fd = settings->stop_fd,
        .election_timeout_us = (uint64_t)settings->election_timeout_ms * 1000,
        .application = make_application,
        .application_context = server,
        .report = report,
        .report_context = server,
    };
    struct node_error failure = {{0}};
    if (server->checkpoint_ops.save == NULL && api_checkpoints_exist(node.directory, &failure)) {
        return refuse(error, failure.text); /* SV4 */
    }
    const multicast_status status = status_of_node(node_open(&node, &server->node, &failure));
    if (server->lacks_callbacks) {
        return refuse(error, "each service needs ops, and a deliver callback unless it is opened "
                             "with a run callback");
    }
    if (status != MULTICAST_OK && error != NULL) {
        memcpy(error, failure.text, sizeof failure.text);
    }
    return status;
}

static multicast_status open_server(const multicast_server_settings *settings, multicast_run run,
                                    multicast_checkpoint_ops ops, multicast_server **ret,
                                    char *error)
{
    *ret = NULL;
    if (settings->service == NULL || settings->directory == NULL || settings->node > KV_NODES_MAX ||
        (settings->cluster_file == NULL && settings->cluster == NULL)) {
        return refuse(error, "service, directory, node and cluster are all required");
    }
    multicast_server *server = kv_alloc_zero(1, sizeof *server);
    server->settings = *settings;
    server->run = run;
    server->checkpoint_ops = ops;
    multicast_status status = read_config(settings, &server->config, error);
    if (status == MULTICAST_OK) {
        status = open_node(server, error);
    }
    if (status != MULTICAST_OK) {
        multicast_server_close(server);
        return status;
    }
    *ret = server;
    return MULTICAST_OK;
}

multicast_status multicast_server_open(const multicast_server_settings *settings,
                                       multicast_server **ret, char *error)
{
    return multicast_server_open_threaded(settings, NULL, ret, error);
}

multicast_status multicast_server_open_threaded(const multicast_server_settings *settings,
                                                multicast_run run, multicast_server **ret,
                                                char *error)
{
    return open_server(settings, run, (multicast_checkpoint_ops){0}, ret, error);
}

multicast_status multicast_server_open_checkpointed(const multicast_server_settings *settings,
                                                    multicast_run run,
                                                    const multicast_checkpoint_ops *ops,
                                                    multicast_server **ret, char *error)
{
    if (ops == NULL || ops->save == NULL || ops->load == NULL) {
        *ret = NULL;
        return refuse(error, "checkpoints need both callbacks, save and load");
    }
    return open_server(settings, run, *ops, ret, error);
}

multicast_status multicast_server_run(multicast_server *server, char *error)
{
    struct node_error node_error = {{0}};
    multicast_status status = status_of_node(node_run(server->node, &node_error));
    if (status != MULTICAST_OK && error != NULL) {
        const bool is_known = server->refusal.text[0] != '\0';
        memcpy(error, is_known ? server->refusal.text : node_error.text, sizeof node_error.text);
    }
    return status == MULTICAST_OK ? MULTICAST_OK : MULTICAST_STORAGE;
}

void multicast_server_close(multicast_server *server)
{
    if (server != NULL) {
        node_close(&server->node);
        kv_free(server);
    }
}
