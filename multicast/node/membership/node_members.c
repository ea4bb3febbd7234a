/* SPDX-License-Identifier: Apache-2.0 */
/* node_members: decides which groups have a replica on this node, as the cluster map changes.
 * [docs/internals/protocol/elastic.md, N6, N7] */
#include "multicast/node/base/node_host.h"
#include "multicast/node/membership/membership_internal.h"

/* [N6] A replica does not go merely because it is not wanted: the others may still need its
 * vote. */
static bool is_gone(const struct node *node, const struct node_member *member)
{
    const struct wire_directory *copy = &node->membership->directory.copy;
    const struct wire_members *known = &copy->members[member->group.value];
    return copy->wanted.nodes[node->self.value].state == WIRE_NODE_OUT ||
           (wire_config_find(&known->config, node->self) == NULL &&
            known->index.value >= raft_config_index(order_raft(member->order)).value);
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
    /* Before the entry that admitted the replica, its log may still name it as a voter. */
    if (raft_role(raft) != RAFT_LEARNER &&
        raft_last(raft).value >= raft_roll(raft)->admitted.value) {
        return false;
    }
    bool able = host->is_equipped(host->context, &node->membership->directory.copy.wanted);
    for (uint32_t i = 0; i < message->as.append.count && able; i++) {
        able = host->can_execute(host->context, message->as.append.entries[i]);
    }
    return !able;
}

void node_members_ask_host(struct node *node)
{
    const struct node_host *host = node->settings.host;
    for (uint32_t i = 0; i < node->member_count && host != NULL; i++) {
        struct node_member *member = &node->members[i];
        if (!kv_group_equal(member->group, KV_GROUP_ORACLE)) {
            member->why_unfit = host->why_unfit(host->context, member->group, &node->map->wanted);
        }
    }
}

enum node_member_change node_members_follow(struct node *node, kv_group_id group)
{
    const struct wire_directory *map = node->map;
    const struct node_host *host = node->settings.host;
    const uint64_t version = map->wanted.version + map->partitions;
    const struct wire_config *voters = &map->wanted.voters[group.value];
    const bool bootstraps =
        group.value > map->partitions &&
        wire_config_find(&map->wanted.founders[group.value], node->self) != NULL;
    const bool wanted = bootstraps || wire_config_find(voters, node->self) != NULL;
    struct node_member *member = node_member_of(node, group);
    /* The host is asked about existing replicas too, because it then reports what it lacks. */
    const bool equipped =
        wanted && (host == NULL || host->is_equipped(host->context, &map->wanted));
    if (member == NULL) {
        /* After a restart only a saved map explains the records of a new group in the log. */
        const bool comes =
            equipped && !node_space_is_low(node) && !node->membership->directory.unsaved;
        return comes ? NODE_MEMBER_COMES : NODE_MEMBER_UNCHANGED;
    }
    if (member->membership->directed != version) {
        member->membership->directed = version;
        (void)node_step_raft(node, member,
                             (struct raft_event){.kind = RAFT_EVENT_WANTED, .config = voters});
        node_tick_application(node, member);
        return NODE_MEMBER_UNCHANGED;
    }
    return !wanted && is_gone(node, member) ? NODE_MEMBER_GOES : NODE_MEMBER_UNCHANGED;
}
