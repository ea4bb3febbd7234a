/* SPDX-License-Identifier: Apache-2.0 */
/* node_suspension: see the header. */
#include "multicast/node/membership/node_suspension.h"

#include <stdio.h>
#include <string.h>

#include "multicast/file/file_writer.h"
#include "multicast/node/base/node_internal.h"

/* Election timeouts for which a leader must outlast the silence of a member: one that needs it has
 * stepped down by then (check-quorum). */
#define OUTLAST_TIMEOUTS 3

/* A loss that cannot be mended is told in the node's status for as long as this file is there. */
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

bool node_suspension_is_stuck(const struct node *node, const struct node_suspended *suspension)
{
    const uint64_t patience_us = (OUTLAST_TIMEOUTS + 1) * node->settings.election_timeout_us;
    const kv_instant last =
        suspension->led_at.us > suspension->since.us ? suspension->led_at : suspension->since;
    return node_is_suspended(suspension) && node->now.us - last.us > patience_us;
}

void node_suspension_alarm(const struct node *node, struct kv_buffer *ret)
{
    static const char stuck[] =
        "its data contradicts what other nodes recorded, so it waits until they form a "
        "majority without it; to continue with the remaining data, stop all nodes and remove "
        "the PEERS file of each";
    struct file_path path;
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_suspended *suspension = &node->members[i].suspension;
        if (suspension->cause == NODE_SUSPENDED_CONTRADICTED &&
            node_suspension_is_stuck(node, suspension)) {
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

static bool lacks_checkpoint(const struct node_suspended *suspension)
{
    return node_is_suspended(suspension) && suspension->cause != NODE_SUSPENDED_CONTRADICTED;
}

static void suspend_as_contradicted(struct node *node, struct node_member *member)
{
    const bool is_blank = raft_is_blank(order_raft(member->order));
    if (is_blank && !lacks_checkpoint(&member->suspension)) {
        return; /* it promises nothing as it is */
    }
    /* Also of a replica that lacks its checkpoint, since that may be put back. */
    node->peers.record.suspended.bits |= kv_group_set_of(member->group).bits;
    if (!is_blank) {
        node_suspend(node, member, NODE_SUSPENDED_CONTRADICTED);
    }
}

void node_suspension_resume(struct node *node)
{
    const kv_group_set before = node->peers.record.suspended;
    node->peers.record.suspended.bits = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (kv_group_set_has(before, node->members[i].group)) {
            suspend_as_contradicted(node, &node->members[i]);
        }
    }
}

/* Who has followed a leader since has that leader's log: the harm is done, and the group may need
 * it to bring back one who knew better. */
void node_suspension_on_old_copy(struct node *node, kv_node_id peer, bool used)
{
    bool late = false;
    node_complain(node, NODE_ERROR,
                  "ALARM: %s is an old copy: node %u has seen this node at a later state",
                  node->settings.directory, (unsigned)peer.value);
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (used || member->suspension.took_part ||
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
    if (node_is_suspended(&member->suspension) || node->settings.level_max == 0) {
        return;
    }
    snprintf(text, sizeof text,
             "acknowledged writes are lost: the leader of group %u lacks committed entries; this "
             "node keeps them in %.200s.damaged-*",
             (unsigned)member->group.value, member->state_path);
    raise_alarm(node, text);
    suspend_as_contradicted(node, member);
    (void)node_peers_sync(node);
}

void node_suspension_on_message(struct node_suspended *suspension,
                                const struct wire_message *message, kv_instant now)
{
    if (message->kind == WIRE_MESSAGE_APPEND || message->kind == WIRE_MESSAGE_SNAPSHOT_CHUNK) {
        suspension->led_at = now;
    }
}

/* The member's log goes beside its checkpoint, entry behind entry: together they are all that it
 * knew. */
static enum status keep_entries(struct node *node, const struct node_member *member)
{
    const struct raft *raft = order_raft(member->order);
    struct file_writer *writer = NULL;
    struct file_path path;
    enum status status = file_path_join(&path, member->state_path, "entries", &node->failure_text);
    if (status == STATUS_OK) {
        status = file_writer_new(path.text, FILE_WRITER_REPLACE, &writer, &node->failure_text);
    }
    if (status != STATUS_OK) {
        return status;
    }
    for (uint64_t i = raft_snapshot_index(raft).value + 1; i <= raft_last(raft).value; i++) {
        kv_buffer_clear(&node->record);
        wire_entry_encode(raft_entry(raft, (kv_index){i}), &node->record);
        file_writer_put(writer, node->record.data, node->record.size);
    }
    return file_writer_commit(&writer, &node->failure_text);
}

static bool is_outlasted(const struct node *node, const struct node_suspended *suspension,
                         uint64_t timeouts)
{
    return node_is_suspended(suspension) &&
           suspension->led_at.us >
               suspension->since.us + timeouts * node->settings.election_timeout_us;
}

static enum status rebuild(struct node *node, struct node_member *member)
{
    struct node_error error = {"a checkpoint cannot be quarantined"};
    KV_ASSERT(is_outlasted(node, &member->suspension, OUTLAST_TIMEOUTS - 1)); /* SU2 */
    enum status status =
        lacks_checkpoint(&member->suspension) ? STATUS_OK : keep_entries(node, member);
    if (status != STATUS_OK) {
        return status;
    }
    node_complain(node, NODE_WARN, "group %u: rebuilding this replica from its peers",
                  (unsigned)member->group.value);
    if (member->suspension.cause != NODE_SUSPENDED_MISSING) {
        status = node_set_aside(node, member);
    }
    status = status == STATUS_OK ? node_void_records(node, member, &error) : status;
    return status == STATUS_OK ? STATUS_OK
                               : file_fail(&node->failure_text, status, "%s", error.text);
}

void node_suspension_tick(struct node *node)
{
    bool due = false;
    for (uint32_t i = 0; i < node->member_count; i++) {
        due = due || is_outlasted(node, &node->members[i].suspension, OUTLAST_TIMEOUTS);
    }
    /* The last timeout is for the leaders of the other groups to speak, too, so that the node is
     * opened again only once. */
    for (uint32_t i = 0; due && i < node->member_count && node->failure == STATUS_OK; i++) {
        if (is_outlasted(node, &node->members[i].suspension, OUTLAST_TIMEOUTS - 1)) {
            node->failure = rebuild(node, &node->members[i]);
        }
    }
    if (due && node->failure == STATUS_OK) {
        node->failure = file_fail(&node->failure_text, STATUS_END,
                                  "rebuilding the suspended replicas from their peers");
    }
}
