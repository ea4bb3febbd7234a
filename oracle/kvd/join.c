/* SPDX-License-Identifier: Apache-2.0 */
/* join: see the header. */
#include "oracle/kvd/join.h"

#include <stdio.h>

#include "client/lib/kv_directory.h"
#include "multicast/net/names.h"
#include "multicast/node/node_directory.h"

/* The node that is asked may hear of `kvctl node add` a moment later: so often, with this pause. */
#define ASKS_MAX     20
#define ASK_PAUSE_MS 100

static enum status ask(const struct join_settings *settings, struct wire_directory *ret,
                       struct node_error *error)
{
    const kv_client_options options = {.struct_size = sizeof options,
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
                   client == NULL ? "give HOST:PORT of a node" : kv_client_error(client));
    kv_client_close(&client);
    return status == KV_OK ? STATUS_OK : status == KV_UNAVAILABLE ? STATUS_NETWORK : STATUS_INVALID;
}

/* An address that others can use is where the node is from now on [N3]. */
static void listen_at(struct node_config_node *self, const char *listen)
{
    struct names_endpoint parsed;
    (void)snprintf(self->listen, sizeof self->listen, "tcp://%.100s", listen);
    if (names_parse(self->listen, &parsed) && !names_is_wildcard(&parsed)) {
        (void)snprintf(self->endpoint, sizeof self->endpoint, "tcp://%.100s", listen);
    }
}

enum status join_cluster(const struct join_settings *settings, struct wire_directory *ret,
                         struct node_config *ret_config, struct node_error *error)
{
    kv_group_set hosted;
    enum status status = node_directory_read(settings->directory, ret, &hosted, error);
    status = status == STATUS_NOT_FOUND ? ask(settings, ret, error) : status;
    if (status != STATUS_OK) {
        return status;
    }
    const enum wire_node_state state = ret->wanted.nodes[settings->self.value].state;
    const char *why =
        state == WIRE_NODE_NONE ? "is none of its nodes; 'kvctl node add' gives an id"
        : state == WIRE_NODE_OUT
            ? "has been removed, and an id is not given again; 'kvctl node add' gives a new one"
        : ret->wanted.version == 0 ? "is one of the cluster file; start it with --config"
                                   : NULL;
    if (why != NULL) {
        (void)snprintf(error->text, sizeof error->text, "cluster %s: node %u %s", ret->wanted.name,
                       (unsigned)settings->self.value, why);
        return STATUS_INVALID;
    }
    node_config_of_directory(ret, ret_config);
    for (uint32_t i = 0; i < ret_config->node_count && settings->listen != NULL; i++) {
        if (kv_node_equal(ret_config->nodes[i].node, settings->self)) {
            listen_at(&ret_config->nodes[i], settings->listen);
        }
    }
    return STATUS_OK;
}
