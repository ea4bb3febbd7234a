/* SPDX-License-Identifier: Apache-2.0 */
/* node_users: the oracle's leader tells all nodes the version of the table, again and again; who
 * has an older one asks for it. A store without keys and users says nothing. */
#include <inttypes.h>

#include "multicast/node/base/node_internal.h"

#define USERS_FILE "USERS"

/* How long the leader's word counts: the time in which a change is promised to be in force. */
#define FRESH_US 1000000

void node_users_open(struct node *node)
{
    struct kv_buffer bytes = {0};
    node->auth.known = node_auth_load(node, USERS_FILE, &bytes) &&
                       wire_users_load(&node->auth.users, kv_buffer_slice(&bytes));
    kv_buffer_close(&bytes);
}

/* `current`: the oracle has no later version. */
static void learn(struct node *node, uint64_t version, kv_slice bytes, bool current)
{
    struct node_auth *auth = &node->auth;
    struct wire_users other = {0};
    const bool newer =
        version > auth->users.version && bytes.size > 0 && wire_users_load(&other, bytes);
    if (newer) {
        const struct wire_users before = auth->users;
        auth->users = other;
        other = before;
    }
    if (current && version == auth->users.version) {
        auth->unsaved = auth->unsaved || !auth->known;
        auth->known = true;
        auth->fresh_until = kv_instant_add(node->now, FRESH_US);
    }
    if (newer) {
        auth->unsaved = auth->known;
        node_report(node, "the users have changed: version %" PRIu64, version);
        node_guard_sweep(node);
        node_guard_recall(node, &other);
        wire_users_close(&other);
    }
}

static void tell(struct node *node, kv_node_id to, kv_slice bytes)
{
    const struct wire_message message = {
        .kind = WIRE_MESSAGE_ACCESS_REPLY,
        .to = to,
        .as.access_reply = {WIRE_ACCESS_TABLE, node->auth.users.version, bytes}};
    (void)!node_outbox_add(&node->outbox, &message, false);
}

void node_users_tick(struct node *node)
{
    struct node_auth *auth = &node->auth;
    const struct node_member *oracle = node_member_of(node, KV_GROUP_ORACLE);
    const struct wire_users *own =
        oracle == NULL ? NULL : oracle->application.oracle_ops->users(oracle->application.state);
    const bool leads = own != NULL && raft_can_serve(order_raft(oracle->order));
    const bool early = node->level.in_force.number < WIRE_LEVEL_USERS;
    if (own != NULL && (auth->keys != NULL || own->version > 0)) {
        learn(node, own->version, kv_buffer_slice(&own->bytes), leads);
    }
    for (uint32_t i = 0; i < node->member_count && early && auth->keys != NULL; i++) {
        /* Who hears a leader knows the level, and below this one there are no others. */
        learn(node, 0, kv_slice_of(NULL, 0),
              raft_leader(order_raft(node->members[i].order)).value != 0);
    }
    for (uint16_t id = 1; id <= node->links.last && leads && auth->known && !early; id++) {
        if (id != node->self.value && node->links.of[id].endpoint[0] != '\0') {
            tell(node, (kv_node_id){id}, kv_slice_of(NULL, 0));
        }
    }
    auth->unsaved =
        auth->unsaved && !node_auth_save(node, USERS_FILE, kv_buffer_slice(&auth->users.bytes));
}

/* A restarted node may not hear the oracle's leader for long. Nodes of lower levels would take the
 * table for the latest one. */
void node_users_on_greeting(struct node *node, kv_node_id from)
{
    if (node->auth.users.version > 0 && node->level.in_force.number >= WIRE_LEVEL_TRUST) {
        tell(node, from, kv_buffer_slice(&node->auth.users.bytes));
    }
}

void node_users_on_peer(struct node *node, const struct wire_message *message)
{
    const struct wire_users *users = &node->auth.users;
    if (message->kind == WIRE_MESSAGE_ACCESS_REQUEST) {
        if (message->as.access_request.what == WIRE_ACCESS_LEASE) {
            node_leases_on_request(node, message->from, message->as.access_request.number);
        } else if (!net_server_flow(node->net, message->from).behind) {
            tell(node, message->from, kv_buffer_slice(&users->bytes));
        }
        return;
    }
    const struct wire_access_reply *reply = &message->as.access_reply;
    if (reply->what == WIRE_ACCESS_LEASE) {
        node_leases_on_reply(node, reply);
        return;
    }
    learn(node, reply->version, reply->bytes, reply->bytes.size == 0); /* the leader sends none */
    if (reply->version > users->version && reply->bytes.size == 0) {
        const struct wire_message request = {.kind = WIRE_MESSAGE_ACCESS_REQUEST,
                                             .to = message->from,
                                             .as.access_request.what = WIRE_ACCESS_TABLE};
        (void)!node_outbox_add(&node->outbox, &request, false);
    }
}
