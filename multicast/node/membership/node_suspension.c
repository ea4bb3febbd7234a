/* SPDX-License-Identifier: Apache-2.0 */
/* node_suspension: see the header. */
#include "multicast/node/membership/node_suspension.h"

#include <stdio.h>
#include <string.h>

#include "multicast/node/membership/membership_internal.h"

/* A leader must outlast a replica's silence by this many election timeouts. A leader that needs the
 * replica has stepped down by then (check-quorum). */
#define OUTLAST_TIMEOUTS 3

/* The node's status reports a loss that cannot be repaired for as long as this file exists. */
#define ALARM_FILE "ALARM"

static void raise_alarm(struct node *node, const char *what)
{
    struct file_path path;
    char text[WIRE_ALARM_BYTES_MAX];
    node_complain(node, NODE_ERROR, "ALARM: %s", what);
    if (file_path_join(&path, node->settings.directory, ALARM_FILE, NULL) == STATUS_OK) {
        snprintf(text, sizeof text, "%.400s; remove %.400s once this is resolved", what, path.text);
        (void)file_replace(NULL, path.text, kv_slice_of_text(text), NULL);
    }
}

bool node_suspension_is_stuck(const struct node *node, const struct node_member *member)
{
    const uint64_t patience_us = (OUTLAST_TIMEOUTS + 1) * node->settings.election_timeout_us;
    const kv_instant last = member->membership->leader_heard_at.us > member->suspended_at.us
                                ? member->membership->leader_heard_at
                                : member->suspended_at;
    return node_is_suspended(member) && node->now.us - last.us > patience_us;
}

void node_suspension_alarm(const struct node *node, struct kv_buffer *ret)
{
    static const char stuck[] =
        "its data contradicts what other nodes recorded, so it waits until they form a "
        "majority without it; to continue with the remaining data, stop all nodes and remove "
        "the PEERS file of each; acknowledged writes may be lost then";
    struct file_path path;
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        if (member->suspension == NODE_SUSPENDED_CONTRADICTED &&
            node_suspension_is_stuck(node, member)) {
            kv_buffer_append(ret, stuck, strlen(stuck));
            return;
        }
    }
    const size_t before = ret->size;
    if (file_path_join(&path, node->settings.directory, ALARM_FILE, NULL) != STATUS_OK ||
        file_load(NULL, path.text, WIRE_ALARM_BYTES_MAX, ret, NULL) != STATUS_OK) {
        ret->size = before;
    }
}

static bool lacks_checkpoint(const struct node_member *member)
{
    return node_is_suspended(member) && member->suspension != NODE_SUSPENDED_CONTRADICTED;
}

static void suspend_as_contradicted(struct node *node, struct node_member *member)
{
    const bool is_blank = raft_is_blank(order_raft(member->order));
    if (is_blank && !lacks_checkpoint(member)) {
        return; /* a blank replica promises nothing anyway */
    }
    /* Record this for a replica that lacks its checkpoint too, since that may be put back. */
    node->membership->peers.record.suspended.bits |= kv_group_set_of(member->group).bits;
    if (!is_blank) {
        node_suspend(node, member, NODE_SUSPENDED_CONTRADICTED);
    }
}

void node_suspension_resume(struct node *node)
{
    const kv_group_set before = node->membership->peers.record.suspended;
    node->membership->peers.record.suspended.bits = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (kv_group_set_has(before, node->members[i].group)) {
            suspend_as_contradicted(node, &node->members[i]);
        }
    }
}

/* A replica that has followed a leader since then has that leader's log. The harm is done, and the
 * group may need this replica to bring back one that knew better. */
void node_suspension_on_old_copy(struct node *node, kv_node_id peer, bool used)
{
    bool late = false;
    node_complain(node, NODE_ERROR,
                  "ALARM: %s is an old copy: node %u has seen this node at a later state",
                  node->settings.directory, (unsigned)peer.value);
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (used || member->membership->took_part ||
            node->config->groups[member->group.value].count == 1) {
            late = true;
        } else {
            suspend_as_contradicted(node, member);
        }
    }
    (void)node_peers_sync(node);
    if (late) {
        raise_alarm(
            node, "it served requests from an old copy of its data directory; acknowledged writes "
                  "may be lost");
    }
}

void node_suspension_on_contradiction(struct node *node, struct node_member *member)
{
    char text[NODE_ERROR_BYTES];
    if (node_is_suspended(member) || node->settings.level_max == 0) {
        return;
    }
    snprintf(text, sizeof text,
             "acknowledged writes are lost: the leader of group %u lacks committed entries; this "
             "node keeps them in %.200s.damaged-*",
             (unsigned)member->group.value, node_storage_path(member));
    raise_alarm(node, text);
    suspend_as_contradicted(node, member);
    (void)node_peers_sync(node);
}

/* The difference may come from the log, so replaying that would only repeat it. */
void node_suspension_on_outvoted(struct node *node, const struct node_member *member)
{
    static const char why[] = "its state differs from the majority's";
    node->membership->peers.record.suspended.bits |= kv_group_set_of(member->group).bits;
    if (!node_peers_sync(node)) {
        node_distrust(node, member, why);
        return;
    }
    node_fail(node, STATUS_END, "ALARM: group %u in %s: %s; this node will keep it in %s.damaged-*",
              (unsigned)member->group.value, node->settings.directory, why,
              node_storage_path(member));
}

/* A truncated log looks like one that a power cut has torn. In a larger group the peers notice. */
void node_suspension_check_end(struct node *node, const struct node_member *member,
                               kv_index committed)
{
    const struct raft *raft = order_raft(member->order);
    const struct wire_config *config = raft_config(raft);
    if (config->count == 1 && kv_node_equal(config->members[0].node, node->self) && !member->lost &&
        committed.value > raft_last(raft).value) {
        raise_alarm(node, "the end of its log is missing; acknowledged writes may be lost");
    }
}

void node_suspension_on_role(struct node_member *member)
{
    if (raft_leader(order_raft(member->order)).value != 0) {
        member->membership->took_part = true;
    }
}

void node_suspension_on_message(struct node_member *member, const struct wire_message *message,
                                kv_instant now)
{
    if (message->kind == WIRE_MESSAGE_APPEND || message->kind == WIRE_MESSAGE_SNAPSHOT_CHUNK) {
        member->membership->leader_heard_at = now;
    }
}

static bool is_outlasted(const struct node *node, const struct node_member *member,
                         uint64_t timeouts)
{
    return node_is_suspended(member) &&
           member->membership->leader_heard_at.us >
               member->suspended_at.us + timeouts * node->settings.election_timeout_us;
}

static void rebuild(struct node *node, struct node_member *member)
{
    struct node_error error = {"a checkpoint cannot be quarantined"};
    struct file_error file_error = {{0}};
    /* [SU2] Files go only under a lasting leader. */
    KV_ASSERT(is_outlasted(node, member, OUTLAST_TIMEOUTS - 1));
    enum status status =
        lacks_checkpoint(member) ? STATUS_OK : node_set_entries_aside(node, member, &file_error);
    if (status != STATUS_OK) {
        node_fail(node, status, "%s", file_error.text);
        return;
    }
    node_complain(node, NODE_WARN, "group %u: rebuilding this replica from its peers",
                  (unsigned)member->group.value);
    if (member->suspension != NODE_SUSPENDED_MISSING) {
        status = node_set_aside(node, member);
    }
    status = status == STATUS_OK ? node_void_records(node, member, &error) : status;
    if (status != STATUS_OK) {
        node_fail(node, status, "%s", error.text);
    }
}

void node_suspension_tick(struct node *node)
{
    bool due = false;
    for (uint32_t i = 0; i < node->member_count; i++) {
        due = due || is_outlasted(node, &node->members[i], OUTLAST_TIMEOUTS);
    }
    /* The last timeout is for the leaders of the other groups to speak, too, so that the node is
     * opened again only once. */
    for (uint32_t i = 0; due && i < node->member_count && node->failure == STATUS_OK; i++) {
        if (is_outlasted(node, &node->members[i], OUTLAST_TIMEOUTS - 1)) {
            rebuild(node, &node->members[i]);
        }
    }
    if (due) {
        node_fail(node, STATUS_END, "rebuilding the suspended replicas from their peers");
    }
}
