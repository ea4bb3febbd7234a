/* SPDX-License-Identifier: Apache-2.0 */
/* node_members: members come and go while the node runs. [docs/internals/protocol/elastic.md, N6,
 * N7]
 *
 * The file DIRECTORY says which groups have a member here. What is on disk of any other group is
 * void: it is removed when the member goes, and again before one comes, so a kill in between leaves
 * nothing that could be believed. */
#include <stdio.h>

#include "multicast/node/base/node_host.h"
#include "multicast/node/base/node_internal.h"

static void remove_state(const struct node *node, kv_group_id group)
{
    char path[NODE_PATH_BYTES];
    if (snprintf(path, sizeof path, "%s/state/%u", node->settings.directory,
                 (unsigned)group.value) < (int)sizeof path) {
        file_remove_tree(path);
    }
}

static void open_member(struct node *node, kv_group_id group)
{
    const kv_group_set hosted = {node->directory.hosted.bits | kv_group_set_of(group).bits};
    struct node_error error = {"the file DIRECTORY cannot be written"};
    remove_state(node, group);
    enum status status = node_member_begin(node, group, &error);
    if (status == STATUS_OK && !node_directory_save(node, hosted)) {
        status = STATUS_IO;
    }
    if (status != STATUS_OK) {
        node->failure = file_fail(&node->failure_text, status, "%s", error.text);
        return;
    }
    if (node->writer == NULL) {
        node_writer_open(node);
    }
    node_report(node,
                "group %u: adding a replica on this node; asking peers whether to "
                "bootstrap or rejoin",
                (unsigned)group.value);
}

/* [N6] That it is not wanted is no reason: the others may still need its vote. */
static bool is_gone(const struct node *node, const struct node_member *member)
{
    const struct wire_directory *copy = &node->directory.copy;
    const struct wire_members *known = &copy->members[member->group.value];
    return copy->wanted.nodes[node->self.value].state == WIRE_NODE_OUT ||
           (wire_config_find(&known->config, node->self) == NULL &&
            known->index.value >= raft_config_index(order_raft(member->order)).value);
}

/* The last member takes its place, so no other thread may have either of them. */
static void maybe_close_member(struct node *node, struct node_member *member)
{
    const kv_group_id group = member->group;
    struct node_member *last = &node->members[node->member_count - 1];
    if (node_writer_has(node, member) || node_writer_has(node, last) ||
        node_crew_status(node).out > 0 ||
        !node_sync_now(node) || /* its acknowledgements may still wait for a sync */
        !node_directory_save(node, kv_group_set_without(node->directory.hosted, group))) {
        return;
    }
    node->entry_bytes -= member->held_bytes;
    node->peers.record.committed[group.value] = (struct node_committed){0};
    node->peers.record.suspended = kv_group_set_without(node->peers.record.suspended, group);
    node_transfer_forget(member);
    node_member_close(member);
    remove_state(node, group);
    node->member_of[last->group.value] = node->member_of[group.value];
    node->member_of[group.value] = 0;
    if (member != last) {
        *member = *last;
    }
    *last = (struct node_member){0};
    node->member_count--;
    node_report(node, "group %u: removed the replica on this node", (unsigned)group.value);
}

/* The leader promotes a learner that has acknowledged the log, whether it could execute it or not.
 * So the learner stops before the first entry that it cannot execute. Leaders of every version
 * repeat the APPEND, and send a snapshot once they no longer have the entry. */
bool node_host_refuses(const struct node *node, const struct node_member *member,
                       const struct wire_message *message)
{
    const struct node_host *host = node->settings.host;
    const struct raft *raft = order_raft(member->order);
    if (message->kind != WIRE_MESSAGE_APPEND || host == NULL ||
        kv_group_equal(member->group, KV_GROUP_ORACLE)) {
        return false;
    }
    /* Before the entry that admitted it, its log may still name it as a voter. */
    if (raft_role(raft) != RAFT_LEARNER &&
        raft_last(raft).value >= raft_roll(raft)->admitted.value) {
        return false;
    }
    bool able = host->is_equipped(host->context, &node->directory.copy.wanted);
    for (uint32_t i = 0; i < message->as.append.count && able; i++) {
        able = host->can_execute(host->context, message->as.append.entries[i]);
    }
    return !able;
}

void node_members_follow(struct node *node)
{
    const struct wire_directory *copy = &node->directory.copy;
    const struct node_host *host = node->settings.host;
    const uint64_t version = copy->wanted.version + copy->partitions;
    for (uint16_t g = 0; g < copy->wanted.group_count && node->failure == STATUS_OK; g++) {
        const kv_group_id group = {g};
        const struct wire_config *voters = &copy->wanted.voters[g];
        const bool founds =
            g > copy->partitions && wire_config_find(&copy->wanted.founders[g], node->self) != NULL;
        const bool wanted = founds || wire_config_find(voters, node->self) != NULL;
        struct node_member *member = node_member_of(node, group);
        /* Asked for existing members too: the host reports what it lacks. */
        const bool equipped =
            wanted && (host == NULL || host->is_equipped(host->context, &copy->wanted));
        /* After a restart only a saved map explains the records of a new group in the log. */
        if (member == NULL && equipped && !node->space.is_low && !node->directory.unsaved) {
            open_member(node, group);
        } else if (member != NULL && member->directed != version) {
            member->directed = version;
            (void)node_step_raft(node, member,
                                 (struct raft_event){.kind = RAFT_EVENT_WANTED, .config = voters});
            node_tick_application(node, member);
        } else if (member != NULL && !wanted && is_gone(node, member)) {
            maybe_close_member(node, member);
        }
    }
}
