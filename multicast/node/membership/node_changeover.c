/* SPDX-License-Identifier: Apache-2.0 */
/* node_changeover: the first start on data that are below WIRE_LEVEL_BASE, and what a node does
 * when it meets an older one (docs/operations/upgrade.md).
 *
 * This version cannot serve beside such a node, and the old program cannot open a directory that
 * this one has changed. A node that is upgraded by mistake must therefore stay as it was.
 *
 * CO1 Such a node changes no file until a majority of the nodes that vote in some group, itself
 *     included, has sent frames of the base or above. The old nodes then cannot serve without the
 *     new ones anyway.
 * CO2 Until then it sends only HELLO, and no cluster id. An older node takes its level from any
 *     frame with that id, so it would otherwise rise behind its operator's back.
 * CO3 Any frame below the base ends the start. An older node that runs soon sends one.
 * CO4 An empty node fails before it takes anything from a cluster below the base, whose level it
 *     would raise. An older node sends such frames without a cluster id also while it bootstraps or
 *     is empty, so those count only if they show that the sender has data.
 * CO5 A restored node without a cluster id fails beside an older one, whose restore may differ.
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
    "if other nodes run the new kvd already, stop that node, and start the new kvd there; "        \
    "if the cluster runs version 0.13, start the old kvd again, and first raise the level with "   \
    "'kvctl upgrade'; otherwise make a backup, stop all nodes, and start the new kvd on all of "   \
    "them"

struct roll_call {
    uint32_t voters, answers;
    bool is_missing[KV_NODES_MAX + 1];
};

static struct roll_call begin_roll_call(const struct node *node)
{
    struct roll_call call = {0};
    for (uint32_t i = 0; i < node->config->node_count; i++) {
        const kv_node_id id = node->config->nodes[i].node;
        if (node_peers_votes_somewhere(node, id)) {
            call.voters++;
            call.answers += kv_node_equal(id, node->self);
            call.is_missing[id.value] = !kv_node_equal(id, node->self);
        }
    }
    return call;
}

static bool has_majority(const struct roll_call *call)
{
    return call->voters == 0 || 2 * call->answers > call->voters;
}

static void report_missing(struct node *node, const struct roll_call *call)
{
    char list[KV_NODES_MAX * sizeof ", 192"] = "";
    char text[NODE_ERROR_BYTES];
    size_t used = 0;
    for (unsigned id = 1; id <= KV_NODES_MAX; id++) {
        if (call->is_missing[id]) {
            used +=
                (size_t)snprintf(list + used, sizeof list - used, "%s%u", used > 0 ? ", " : "", id);
        }
    }
    snprintf(text, sizeof text,
             "the data directory does not show feature level %d; changing nothing until %u of the "
             "%u nodes with replicas run this version; start or reconnect node %.300s",
             WIRE_LEVEL_BASE, call->voters / 2 + 1, call->voters, list);
    node_report(node, "%s", text);
    if (node->settings.observer != NULL) {
        node->settings.observer->waits(node->settings.observer, text);
    }
}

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
    struct roll_call call = begin_roll_call(node);
    kv_instant greet_at = {0};
    report_missing(node, &call);
    while (!has_majority(&call)) {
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
            if (frame->version < WIRE_LEVEL_BASE) { /* [CO3] an older node's frame ends the start */
                snprintf(error->text, sizeof error->text, OLD_PEER "; nothing was changed; " REMEDY,
                         (unsigned)frame->from.value, (unsigned)frame->version, WIRE_LEVEL_BASE);
                return STATUS_VERSION;
            }
            if (call.is_missing[frame->from.value]) {
                call.is_missing[frame->from.value] = false;
                call.answers++;
                if (!has_majority(&call)) {
                    report_missing(node, &call);
                }
            }
        }
    }
    if (node->settings.observer != NULL) {
        node->settings.observer->waits(node->settings.observer, "");
    }
    return STATUS_OK;
}

enum status node_changeover_await(struct node *node, struct node_error *error)
{
    KV_ASSERT(node->log == NULL); /* [CO1] no file changes before a majority is new */
    const struct roll_call call = begin_roll_call(node);
    if (!node->settings.has_old_data || has_majority(&call)) {
        return STATUS_OK;
    }
    enum status status = node_auth_decide(node, error);
    status = status == STATUS_OK ? node_links_open(node, error) : status;
    status = status == STATUS_OK ? node_auth_secure(node, error) : status;
    if (status != STATUS_OK) {
        return status;
    }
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

static bool is_newly_restored(const struct node *node)
{
    return node_bootstrap_awaits_id_after_restore(node) && !node->membership->bootstrap.borrowed;
}

void node_changeover_on_old_peer(struct node *node, const struct wire_frame_reader *frame)
{
    kv_instant *quiet_until = &node->membership->level.quiet_until;
    if (node_bootstrap_is_open(node)) {
        node_fail(node, STATUS_VERSION, OLD_PEER "; " REMEDY, (unsigned)frame->from.value,
                  (unsigned)frame->version, WIRE_LEVEL_BASE);
    } else if (is_newly_restored(node)) { /* [CO5] an older node's restore may differ */
        node_fail(node, STATUS_VERSION,
                  "node %u runs an older kvd, which may restore a backup differently; stop it, and "
                  "restore and start all nodes with the new kvd",
                  (unsigned)frame->from.value);
    } else if (kv_instant_reached(*quiet_until, node->now)) {
        *quiet_until = kv_instant_add(node->now, COMPLAINT_US);
        node_complain(node, NODE_WARN, OLD_PEER "; stop that node, and start the new kvd there",
                      (unsigned)frame->from.value, (unsigned)frame->version, WIRE_LEVEL_BASE);
    }
}

static bool shows_data(const struct wire_message *message)
{
    /* A node that was added to a cluster says `exists` while it is empty, but names no layout. */
    return message->kind == WIRE_MESSAGE_APPEND || message->kind == WIRE_MESSAGE_SNAPSHOT_CHUNK ||
           (message->kind == WIRE_MESSAGE_ORIGIN && message->as.origin.exists &&
            message->as.origin.layout != 0);
}

bool node_changeover_takes_message(struct node *node, const struct wire_frame_reader *frame,
                                   const struct wire_message *message)
{
    if (node->settings.level_max == 0 || node_epoch(node).value != 0 ||
        node_config_find(node->config, frame->from) == NULL) {
        return true;
    }
    uint32_t *unanswered = &node->membership->bootstrap.of[frame->from.value].unanswered;
    const bool is_old = frame->version < WIRE_LEVEL_BASE;
    const bool is_check = message->kind == WIRE_MESSAGE_ORIGIN;
    const bool shows_restore = is_check && message->as.origin.restore.backup != 0;
    /* [CO4] An empty node takes nothing from an older cluster. */
    if (is_old && ((node_bootstrap_is_open(node) && shows_data(message)) ||
                   (is_newly_restored(node) && shows_restore))) {
        node_changeover_on_old_peer(node, frame);
        return false;
    }
    if (!is_old || (is_check && !message->as.origin.asks)) {
        *unanswered = 0;
    } else if (*unanswered < NODE_UNANSWERED_MAX && ++*unanswered == NODE_UNANSWERED_MAX) {
        node_complain(node, NODE_WARN, NODE_CHANGEOVER_DEAF_PEER, (unsigned)frame->from.value);
    }
    return true;
}
