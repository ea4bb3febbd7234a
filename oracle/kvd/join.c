/* SPDX-License-Identifier: Apache-2.0 */
/* join: see the header. */
#include "oracle/kvd/join.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "client/lib/admin/kv_directory.h"
#include "multicast/base/address.h"
#include "multicast/net/names.h"
#include "multicast/node/membership/node_directory.h"
#include "multicast/wire/codec.h"
#include "oracle/kvd/monitor/monitor_log.h"

/* The node that is asked may hear of `kvctl node add` a moment later: so often, with this pause. */
#define ASKS_MAX     20
#define ASK_PAUSE_MS 100

/* Between two tries of --or-join. */
#define WAIT_PAUSE_MS 500

/* Several times what nodes take to connect again. */
#define OVERHEAR_US 5000000

static enum status ask(const struct join_settings *settings, struct wire_directory *ret,
                       struct node_error *error)
{
    const kv_client_options options = {.struct_size = sizeof options,
                                       .cluster_name =
                                           settings->file == NULL ? NULL : settings->file->name,
                                       .identity = settings->identity,
                                       .keyless = settings->identity == NULL};
    kv_client *client = NULL;
    kv_status status = kv_client_open(settings->endpoints, &options, &client);
    for (uint32_t asks = 0; status == KV_OK && asks < ASKS_MAX; asks++) {
        status = kv_directory_get(client, ret);
        if (status != KV_OK || ret->wanted.nodes[settings->self.value].state != WIRE_NODE_NONE) {
            break;
        }
        (void)kv_client_run(client, ASK_PAUSE_MS);
    }
    (void)snprintf(error->text, sizeof error->text, "--join %.100s: %s", settings->endpoints,
                   client == NULL ? "expected the HOST:PORT of a node, of at most 121 bytes"
                                  : kv_client_error(client));
    kv_client_close(&client);
    return status == KV_OK ? STATUS_OK : status == KV_UNAVAILABLE ? STATUS_NETWORK : STATUS_INVALID;
}

/* The founders may not have started yet, and with TLS they refuse a node that was not added. */
static void await_addition(const struct join_settings *settings, struct wire_directory *ret)
{
    struct node_error last = {"none yet"};
    for (;;) {
        struct node_error error;
        char line[2 * NODE_ERROR_BYTES];
        const bool answered = ask(settings, ret, &error) == STATUS_OK;
        const enum wire_node_state state =
            answered ? ret->wanted.nodes[settings->self.value].state : WIRE_NODE_NONE;
        if (state != WIRE_NODE_NONE && state != WIRE_NODE_PARKED) {
            return;
        }
        if (answered) {
            error.text[0] = '\0';
        }
        if (strcmp(error.text, last.text) != 0) {
            (void)snprintf(
                line, sizeof line,
                "waiting until this node is added by 'kvctl node resize' or 'kvctl node add'%s%s",
                error.text[0] == '\0' ? "" : "; ", error.text);
            monitor_log(NODE_INFO, line, NULL);
            last = error;
        }
        (void)poll(NULL, 0, WAIT_PAUSE_MS);
    }
}

/* The directory of a NEWS for this node in the frame, if there is one. */
static bool read_news(kv_slice frame, kv_node_id self, struct wire_directory *ret)
{
    struct wire_frame_reader reader = {0};
    struct wire_message message;
    bool found = false;
    const bool ours = wire_frame_open(&reader, frame) == STATUS_OK && reader.from.value != 0 &&
                      kv_node_equal(reader.to, self);
    while (ours && !found && wire_frame_next(&reader, &message) == STATUS_OK) {
        found = message.kind == WIRE_MESSAGE_NEWS &&
                wire_directory_decode(message.as.news.directory, ret) == STATUS_OK;
    }
    wire_frame_reader_close(&reader);
    return found;
}

bool join_overhear(const struct join_settings *settings, struct wire_directory *ret)
{
    char endpoint[WIRE_ENDPOINT_BYTES_MAX];
    struct net_server *server = NULL;
    struct keys *keys = NULL;
    struct keys_error trouble;
    const char *why = NULL;
    bool found = false;
    (void)kv_address_with_scheme(kv_slice_of_text(settings->listen), endpoint, sizeof endpoint);
    const bool listens =
        (settings->identity == NULL ||
         keys_load(settings->identity, &keys, &trouble) == STATUS_OK) &&
        net_server_open(&(struct net_settings){.listen = endpoint}, &server, &why) == STATUS_OK &&
        net_server_secure(server, keys, /* closed */ keys != NULL);
    const uint64_t end_us = kv_now_us() + OVERHEAR_US;
    while (listens && !found && kv_now_us() < end_us) {
        struct net_route route;
        kv_slice frame;
        if (net_server_receive(server, &route, &frame) != STATUS_OK) {
            (void)net_server_wait(server, (uint64_t)ASK_PAUSE_MS * 1000);
        } else if (keys == NULL || net_server_who(server, &route)->kind == KEYS_NODE) {
            found = read_news(frame, settings->self, ret);
        }
    }
    net_server_close(&server);
    keys_drop(&keys);
    return found;
}

/* An address that others can use is where the node is from now on [N3]. */
static void listen_at(struct node_config_node *self, const struct join_settings *settings)
{
    struct names_endpoint parsed;
    const struct node_config *file = settings->file;
    if (settings->listen != NULL) {
        (void)kv_address_with_scheme(kv_slice_of_text(settings->listen), self->listen,
                                     sizeof self->listen);
        if (file == NULL && names_parse(self->listen, &parsed) && !names_is_wildcard(&parsed)) {
            (void)kv_address_with_scheme(kv_slice_of_text(settings->listen), self->endpoint,
                                         sizeof self->endpoint);
        }
    } else if (file != NULL && names_parse(file->nodes[0].listen, &parsed) &&
               names_is_wildcard(&parsed)) {
        const char *like = file->nodes[0].listen; /* on all addresses, as the founders do */
        const char *port = strrchr(self->endpoint, ':');
        char listen[sizeof self->listen] = "";
        (void)snprintf(listen, sizeof listen, "%.*s%.6s", (int)(strrchr(like, ':') - like), like,
                       port == NULL ? "" : port);
        memcpy(self->listen, listen, sizeof listen);
    }
}

enum status join_cluster(const struct join_settings *settings, struct wire_directory *ret,
                         struct node_config *ret_config, struct node_error *error)
{
    kv_group_set hosted;
    enum status status = node_directory_read(settings->directory, ret, &hosted, error);
    if (status == STATUS_NOT_FOUND && settings->file != NULL) {
        await_addition(settings, ret);
        status = STATUS_OK;
    }
    status = status == STATUS_NOT_FOUND ? ask(settings, ret, error) : status;
    /* The node that --join names may have been replaced. */
    if (status == STATUS_NETWORK && settings->listen != NULL && join_overhear(settings, ret)) {
        status = STATUS_OK;
    }
    if (status != STATUS_OK) {
        return status;
    }
    const enum wire_node_state state = ret->wanted.nodes[settings->self.value].state;
    const char *why =
        state == WIRE_NODE_NONE ? "is not in the cluster; get an id with 'kvctl node add'"
        : state == WIRE_NODE_OUT
            ? "was removed, and ids are never reused; get a new one with 'kvctl node add'"
        : ret->wanted.version == 0 ? "is in the cluster file; start it with --config"
                                   : NULL;
    if (why != NULL) {
        (void)snprintf(error->text, sizeof error->text, "cluster %s: node %u %s", ret->wanted.name,
                       (unsigned)settings->self.value, why);
        return STATUS_INVALID;
    }
    ret->wanted.nodes[settings->self.value].state =
        WIRE_NODE_IN; /* a parked node needs its entry too */
    node_config_of_directory(ret, ret_config);
    ret->wanted.nodes[settings->self.value].state = state;
    if (settings->file != NULL) {
        ret_config->security = settings->file->security;
    }
    for (uint32_t i = 0; i < ret_config->node_count; i++) {
        if (kv_node_equal(ret_config->nodes[i].node, settings->self)) {
            listen_at(&ret_config->nodes[i], settings);
        }
    }
    return STATUS_OK;
}
