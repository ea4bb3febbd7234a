/* SPDX-License-Identifier: Apache-2.0 */
/* node_changeover: the first start on data that are below WIRE_LEVEL_BASE, and what a node does
 * when it meets an older one (docs/operations/upgrade.md).
 *
 * This version cannot serve beside such a node, and the old program cannot open a directory that
 * this one has changed. A node that is upgraded by mistake must therefore stay as it was.
 *
 * CO1 Such a node changes no file until a majority of the cluster's nodes, itself included, has
 *     sent frames of the base or above. The old nodes then cannot serve without the new ones
 *     anyway.
 * CO2 Until then it sends only HELLO, and no cluster id. A node of 0.12 takes its level from any
 *     frame with that id, so it would otherwise rise behind its operator's back.
 * CO3 Any frame below the base ends the start. An older node that runs soon sends one.
 *
 * Threads. The node's own.
 *
 * Tests. tests/compat/too_old.sh */
#include <stdio.h>
#include <string.h>

#include "multicast/node/membership/membership_internal.h"

/* The first HELLOs are lost while the links come up. */
#define HELLO_US 50000

/* The log names an older peer at most this often. */
#define COMPLAINT_US 60000000

#define OLD_PEER     "node %u runs an older kvd, at feature level %u, but this one needs level %d"
#define REMEDY                                                                                     \
    "if that is version 0.12, start the old kvd again, and first raise the level with 'kvctl "     \
    "upgrade'; otherwise make a backup, stop all nodes, and start the new kvd on all of them"

static void greet_peers(struct node *node, struct wire_frame_writer *frame)
{
    const struct wire_message hello = {.kind = WIRE_MESSAGE_HELLO,
                                       .as.hello = {WIRE_VERSION_MIN, node->settings.level_max}};
    for (uint32_t i = 0; i < node->config->node_count; i++) {
        const kv_node_id peer = node->config->nodes[i].node;
        if (!kv_node_equal(peer, node->self)) {
            wire_frame_begin(frame, node->cluster, node->self, peer);
            (void)!wire_frame_add(frame, &hello); /* One message always fits. */
            net_server_send_peer(node->net, peer, NET_PROMPT, wire_frame_finish(frame));
        }
    }
}

static bool is_from_peer(const struct node *node, const struct net_route *route,
                         const struct wire_frame_reader *frame)
{
    return frame->cluster.value == node->cluster.value && !kv_node_equal(frame->from, node->self) &&
           node_config_find(node->config, frame->from) != NULL &&
           net_server_who(node->net, route)->kind != KEYS_USER;
}

static enum status await_majority(struct node *node, struct wire_frame_writer *writer,
                                  struct wire_frame_reader *frame, struct node_error *error)
{
    bool has_answered[KV_NODES_MAX + 1] = {false};
    kv_instant greet_at = {0};
    for (uint32_t count = 1; 2 * count <= node->config->node_count;) {
        struct net_route route;
        kv_slice bytes;
        if (kv_instant_reached(greet_at, node_clock())) {
            greet_peers(node, writer);
            greet_at = kv_instant_add(node_clock(), HELLO_US);
        }
        if (net_server_receive(node->net, &route, &bytes) != STATUS_OK) {
            if (net_server_wait(node->net, HELLO_US)) {
                snprintf(error->text, sizeof error->text, "stopped; nothing was changed");
                return STATUS_END;
            }
        } else if (wire_frame_open(frame, bytes) != STATUS_CORRUPT &&
                   is_from_peer(node, &route, frame)) {
            if (frame->version < WIRE_LEVEL_BASE) { /* [CO3] */
                snprintf(error->text, sizeof error->text, OLD_PEER "; nothing was changed; " REMEDY,
                         (unsigned)frame->from.value, (unsigned)frame->version, WIRE_LEVEL_BASE);
                return STATUS_VERSION;
            }
            count += !has_answered[frame->from.value];
            has_answered[frame->from.value] = true;
        }
    }
    return STATUS_OK;
}

enum status node_changeover_await(struct node *node, struct node_error *error)
{
    KV_ASSERT(node->log == NULL); /* [CO1] */
    if (!node->settings.has_old_data || node->config->node_count == 1) {
        return STATUS_OK;
    }
    enum status status = node_auth_decide(node, error);
    status = status == STATUS_OK ? node_links_open(node, error) : status;
    status = status == STATUS_OK ? node_auth_secure(node, error) : status;
    if (status != STATUS_OK) {
        return status;
    }
    node_report(
        node,
        "the data are below feature level %d; changing nothing until %u of the %u nodes run "
        "this version",
        WIRE_LEVEL_BASE, node->config->node_count / 2 + 1, node->config->node_count);
    struct wire_frame_writer writer = {0};
    struct wire_frame_reader reader = {0};
    net_server_watch(node->net, node->settings.stop_fd);
    status = await_majority(node, &writer, &reader, error);
    wire_frame_writer_close(&writer);
    wire_frame_reader_close(&reader);

    /* Peers must not queue frames for a node that recovers its log. */
    net_server_close(&node->net);
    memset(&node->membership->links, 0, sizeof node->membership->links);
    return status;
}

void node_changeover_on_old_peer(struct node *node, const struct wire_frame_reader *frame)
{
    kv_instant *quiet_until = &node->membership->level.quiet_until;
    if (node_bootstrap_is_open(node)) {
        node_fail(node, STATUS_VERSION, OLD_PEER "; " REMEDY, (unsigned)frame->from.value,
                  (unsigned)frame->version, WIRE_LEVEL_BASE);
    } else if (kv_instant_reached(*quiet_until, node->now)) {
        *quiet_until = kv_instant_add(node->now, COMPLAINT_US);
        node_complain(node, NODE_WARN, OLD_PEER "; stop that node, and start the new kvd there",
                      (unsigned)frame->from.value, (unsigned)frame->version, WIRE_LEVEL_BASE);
    }
}
