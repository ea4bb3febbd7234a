/* SPDX-License-Identifier: Apache-2.0 */
/* node_turn: one turn of the loop.
 *
 * 1. Frames that have arrived are opened, checked against cluster and addressee, and their messages fed to the cores; results of
 *    workers (node_crew.h) go to their applications.
 * 2. Members whose time has come are ticked; members that had an event are flushed.
 * 3. Effects are carried out, what may leave leaves, the log is synced once (node_sync.h), and what follows from that is done. A busy follower answers
 *    its leader before it executes. */
#include <stdio.h>

#include "multicast/node/base/node_host.h"
#include "multicast/node/base/node_internal.h"

/* Frames taken in one turn: bounds the time between two syncs and two looks at the clock. */
#define TURN_FRAMES_MAX 256

/* The same while requests wait. More of them are then only queued, which is cheap; and in a socket
 * they would grow older unseen. */
#define TURN_FRAMES_QUEUED_MAX 4096

/* The same for the bytes of clients' frames, each message counting as so many more. */
#define TURN_CLIENT_BYTES_MAX (UINT64_C(16) * 1024 * 1024)
#define CLIENT_MESSAGE_BYTES  2048

/* What another group's application says to this one. */
static bool on_application_message(struct node *node, struct node_member *member,
                                   const struct wire_message *message)
{
    const struct node_port port = node_port_of(node, member);
    if (!member->application.exchanges_votes || !order_hear(member->order, message)) {
        return false;
    }
    if (message->kind == WIRE_MESSAGE_SIGNAL_REQUEST && node_defers_to_leader(node, member)) {
        return true;
    }
    node_meter_vote(node, NODE_STATION_VOTE_HEARD, member->group, message);
    node_step_application(&port, (struct node_event){NODE_EVENT_MESSAGE, {.message = message}});
    return true;
}

static void tell_settled(struct node *node, struct node_member *member,
                         const struct wire_message *message)
{
    if (wire_message_settles(message) && member->application.exchanges_votes) {
        const struct node_port port = node_port_of(node, member);
        node_step_application(&port, (struct node_event){NODE_EVENT_MESSAGE, {.message = message}});
    }
}

/* A piece is in the frame that has just come, so it is taken at once, before the next frame. */
static void on_chunk(struct node *node, struct node_member *member,
                     const struct wire_message *message)
{
    struct raft_effects *effects = &member->effects.raft;
    (void)node_step_raft(node, member,
                         (struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = message});
    if (effects->has_chunk_received) {
        const struct raft_chunk_received received = effects->chunk_received;
        effects->has_chunk_received = false;
        node_transfer_receive(node, member, &received);
    }
}

/* What another member's state is. */
static void on_compare(struct node *node, struct node_member *member,
                       const struct wire_message *message)
{
    uint64_t at = 0;
    const uint32_t voters = raft_config(order_raft(member->order))->count;
    switch (node_compare_hear(&member->compare, message->from, voters, &message->as.compare, &at)) {
    case NODE_OPINION_NONE:
        return;
    case NODE_OPINION_OTHER:
        node_complain(node, NODE_ERROR,
                      "group %u: ALARM: the state of node %u differs from this node's at "
                      "position %llu",
                      (unsigned)member->group.value, (unsigned)message->from.value,
                      (unsigned long long)at);
        return;
    case NODE_OPINION_SELF:
        node_complain(node, NODE_ERROR, "group %u: ALARM: at position %llu",
                      (unsigned)member->group.value, (unsigned long long)at);
        node_distrust(node, member, "its state differs from the majority's");
        return;
    }
}

static void tell_digests(struct node *node, struct node_member *member)
{
    struct wire_message message = {
        .kind = WIRE_MESSAGE_COMPARE, .group = member->group, .from = node->self};
    struct node_sample samples[WIRE_COMPARE_SAMPLES_MAX];
    const struct wire_config *members = raft_config(order_raft(member->order));
    message.as.compare.count = node_compare_tell(&member->compare, samples);
    for (uint32_t i = 0; i < message.as.compare.count; i++) {
        message.as.compare.samples[i] =
            (struct wire_sample){samples[i].position, samples[i].digest};
    }
    for (uint32_t i = 0; i < members->count && message.as.compare.count > 0; i++) {
        if (!kv_node_equal(members->members[i].node, node->self)) {
            message.to = members->members[i].node;
            member->messages++;
            (void)!node_outbox_add(&node->outbox, &message, false);
        }
    }
}

/* Now and then: the state of this moment, if nothing waits, and what is known goes to the others. */
static void compare(struct node *node)
{
    if (!kv_instant_reached(node->compare_at, node->now)) {
        return;
    }
    node->compare_at = kv_instant_add(node->now, NODE_COMPARE_US);
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (node_is_suspended(&member->suspension)) {
            continue; /* SU1 */
        }
        if (!member->touched && member->effects.delivery_count == 0) {
            node_sample_state(member, order_delivered(member->order));
        }
        tell_digests(node, member);
    }
}

/* A message between members; false: nobody here should have got it. */
static bool on_peer(struct node *node, const struct wire_message *message)
{
    struct node_member *member = node_member_of(node, message->group);
    if (member == NULL) {
        return false;
    }
    if (node_is_suspended(&member->suspension)) {
        node_suspension_on_message(&member->suspension, message, node->now);
        return true;
    }
    if (message->kind == WIRE_MESSAGE_APPEND_REPLY && message->as.append_reply.term.value == 0) {
        node_keep_on_report(member, message);
        return true;
    }
    switch (message->kind) {
    case WIRE_MESSAGE_VOTE_REQUEST:
    case WIRE_MESSAGE_VOTE_REPLY:
    case WIRE_MESSAGE_APPEND:
    case WIRE_MESSAGE_APPEND_REPLY:
    case WIRE_MESSAGE_SNAPSHOT_REPLY:
    case WIRE_MESSAGE_TIMEOUT_NOW:
    case WIRE_MESSAGE_ROLL_CALL:
    case WIRE_MESSAGE_ROLL_REPLY:
    case WIRE_MESSAGE_ADMITTED:
        WIRE_CASES_OF(ORDER)
        if (node_host_refuses(node, member, message)) {
            return true;
        }
        tell_settled(node, member, message);
        if (message->kind == WIRE_MESSAGE_SOFT) {
            node_admission_on_proposal(node, member, message->as.soft.id);
        } else if (message->kind == WIRE_MESSAGE_FIX) { /* a busy leader sends no SOFT */
            node_admission_on_proposal(node, member, message->as.fix.id);
        }
        /* A message never fails a step: what is stale or wrong in it is ignored inside. */
        (void)node_step_raft(node, member,
                             (struct raft_event){.kind = RAFT_EVENT_MESSAGE, .message = message});
        return true;
    case WIRE_MESSAGE_SNAPSHOT_CHUNK:
        on_chunk(node, member, message);
        return true;
    case WIRE_MESSAGE_COMPARE:
        on_compare(node, member, message);
        return true;
        WIRE_CASES_OF(APPLICATION)
        return on_application_message(node, member, message);
    case WIRE_MESSAGE_GREETING:
    case WIRE_MESSAGE_ORIGIN:
    case WIRE_MESSAGE_PING:
    case WIRE_MESSAGE_RELAY:
    case WIRE_MESSAGE_NEWS:
        WIRE_CASES_OF(ASKED)
        WIRE_CASES_OF(ANSWERED)
        return false;
    }
    return false;
}

static bool is_of_this_epoch(const struct node *node, const struct wire_frame_reader *frame)
{
    return frame->epoch.value != 0 && frame->epoch.value == node->level.in_force.epoch.value;
}

/* Of any other node of this cluster only NEWS is heard: it may have been added while this one was away. */
static bool is_known(const struct node *node, kv_node_id peer)
{
    return node_config_find(node->config, peer) != NULL;
}

/* [mesh.md, M4] A relay passes a frame on only to its target, so no frame can circle. */
static void on_relay(struct node *node, const struct wire_relay *relay)
{
    struct wire_frame_reader *inner = &node->relayed;
    struct wire_message message = {
        .kind = WIRE_MESSAGE_RELAY, .to = relay->target, .as.relay = *relay};
    if (!kv_node_equal(relay->target, node->self)) {
        (void)!node_outbox_add(&node->outbox, &message, false); /* the protocols resend */
        return;
    }
    if (wire_frame_open(inner, relay->frame) != STATUS_OK || !is_of_this_epoch(node, inner) ||
        !kv_node_equal(inner->to, node->self) || kv_node_equal(inner->from, node->self) ||
        !is_known(node, inner->from)) {
        node->frames_dropped++;
        return;
    }
    while (wire_frame_next(inner, &message) == STATUS_OK) {
        if (node_outbox_is_relayed(message.kind) && node_space_takes_message(node, &message) &&
            !node_auth_on_peer(node, &message)) {
            node->frames_dropped += on_peer(node, &message) ? 0 : 1;
        }
    }
}

/* A message of another node; `heard`: node_peers_on_frame. */
static void on_node(struct node *node, const struct wire_message *message, bool heard)
{
    if (message->kind == WIRE_MESSAGE_NEWS) {
        if (node->reader.epoch.value != 0 && node_bootstrap_is_open(node)) {
            node_level_learn(node, (struct wire_level){node->reader.version, node->reader.epoch});
        }
        /* Nodes of one restore have a map in common before they have a cluster id. */
        const bool of_restore =
            heard && node->level.in_force.epoch.value == 0 && node->bootstrap.restore.backup != 0;
        if (is_of_this_epoch(node, &node->reader) || of_restore) {
            node_directory_on_news(node, message->from, &message->as.news);
        }
    } else if (!heard && !is_known(node, message->from)) {
        node_directory_on_stranger(node, message->from);
    } else if (message->kind == WIRE_MESSAGE_ORIGIN) {
        node_bootstrap_on_message(node, &node->reader, &message->as.origin);
    } else if (message->kind == WIRE_MESSAGE_GREETING) {
        node_peers_on_greeting(node, &node->reader, &message->as.greeting);
    } else if (message->kind == WIRE_MESSAGE_PING) {
        if (is_of_this_epoch(node, &node->reader)) {
            node_mesh_on_ping(&node->pings.mesh, message->from, &message->as.ping, node->now);
        }
    } else if (heard && message->kind == WIRE_MESSAGE_RELAY) {
        on_relay(node, &message->as.relay);
    } else if (heard && message->kind == WIRE_MESSAGE_HELLO) {
        node_level_on_hello(node, message->from, &message->as.hello);
    } else if (heard && message->kind == WIRE_MESSAGE_TRANSFER_REQUEST) {
        node_balance_on_peer(node, message);
    } else if (heard && !node_auth_on_peer(node, message)) {
        node->peers.has_heard = true;
        node->frames_dropped += on_peer(node, message) ? 0 : 1;
    }
}

/* A sender resolves a name only when it connects, so it would stay with the wrong node for ever. A
 * peer is dismissed, and so reports its link as down. The others are served for a moment: a client
 * needs its refusal or the map, and a cluster with the same name must raise the alarm. */
static void close_if_misdirected(struct node *node, const struct net_route *route,
                                 const struct wire_frame_reader *frame)
{
    static const char why[] = "expects another node or cluster at this address (if that lasts, "
                              "check its endpoints and name server)";
    const kv_epoch own = node->level.in_force.epoch;
    const bool for_other =
        (frame->to.value != 0 && !kv_node_equal(frame->to, node->self)) ||
        (frame->cluster.value != 0 && frame->cluster.value != node->cluster.value);
    const bool other_id =
        frame->epoch.value != 0 && own.value != 0 && frame->epoch.value != own.value;
    if (for_other && frame->from.value != 0) {
        net_server_dismiss(node->net, route, why, node_guard_refusal(why, node));
    } else if (for_other || other_id) {
        net_server_expire(node->net, route, why);
    }
}

/* Whether a frame is meant for this node and comes from a client or a peer of this cluster. */
static bool accepts_frame(struct node *node, const struct net_route *route,
                          const struct wire_frame_reader *frame)
{
    close_if_misdirected(node, route, frame);
    bool from_client = frame->from.value == 0;
    bool any_cluster =
        from_client && frame->cluster.value == 0; /* a client that does not know yet */
    if (frame->cluster.value != node->cluster.value && !any_cluster) {
        if (from_client) {
            node_refuse(node, route, WIRE_REFUSAL_CLUSTER, "this node belongs to another cluster");
        }
        return false;
    }
    if (from_client && frame->epoch.value != 0 &&
        frame->epoch.value != node->level.in_force.epoch.value) {
        if (node->outbox.told_epoch.value != 0) { /* else it may be this node that has to learn */
            node_refuse(node, route, WIRE_REFUSAL_CLUSTER,
                        "it has the same name but a different id, as after a restore");
        }
        return false;
    }
    if (from_client) {
        return frame->to.value == 0 || kv_node_equal(frame->to, node->self);
    }
    if (!kv_node_equal(frame->to, node->self) || kv_node_equal(frame->from, node->self)) {
        return false;
    }
    const bool accepts = is_known(node, frame->from) || is_of_this_epoch(node, frame) ||
                         (frame->epoch.value != 0 && node_bootstrap_is_open(node));
    if (accepts && !net_server_admit(node->net, route, frame->from)) {
        return false;
    }
    node_bootstrap_on_frame(node, frame);
    node->links.of[frame->from.value].heard |= accepts;
    /* A node of an earlier level would keep a connection that a wrong guess has made. */
    if (is_of_this_epoch(node, frame) && node->level.in_force.number >= WIRE_LEVEL_BACKUPS) {
        net_server_guess(node->net, route, frame->from);
    }
    return accepts;
}

/* Returns what it counts against TURN_CLIENT_BYTES_MAX. */
static uint64_t on_frame(struct node *node, struct net_route *route, kv_slice bytes)
{
    struct wire_frame_reader *reader = &node->reader;
    enum status status = wire_frame_open(reader, bytes);
    route->version = status == STATUS_OK ? reader->version : WIRE_LEVEL_FIRST;
    if (status == STATUS_VERSION && reader->from.value == 0) {
        node_refuse(node, route, WIRE_REFUSAL_VERSION, "unsupported protocol version");
    }
    if (status != STATUS_OK || !node_guard_frame(node, route, reader->from) ||
        !accepts_frame(node, route, reader)) {
        node->frames_dropped++;
        return bytes.size;
    }
    uint64_t client_bytes = reader->from.value == 0 ? bytes.size : 0;
    bool heard = reader->from.value != 0 && is_known(node, reader->from) &&
                 node_peers_on_frame(node, reader);
    bool reads = false;
    struct wire_message message;
    while ((status = wire_frame_next(reader, &message)) == STATUS_OK) {
        if (reader->from.value == 0) {
            client_bytes += CLIENT_MESSAGE_BYTES;
            if (node_guard_message(node, route, &message)) {
                reads = reads || (message.kind == WIRE_MESSAGE_REQUEST &&
                                  message.as.request.mode == WIRE_REQUEST_READ);
                node_on_client(node, route, &message);
            }
        } else if (node_space_takes_message(node, &message)) {
            on_node(node, &message, heard);
            if (!heard && message.kind == WIRE_MESSAGE_GREETING && is_known(node, reader->from)) {
                heard =
                    node_peers_on_frame(node, reader); /* it may be the one that was waited for */
            }
        }
    }
    if (reads) {
        node_pace_on_reads(&node->pace, route);
    }
    if (status != STATUS_END) {
        node->frames_dropped++;
        if (reader->from.value == 0) {
            node_refuse(node, route, WIRE_REFUSAL_MALFORMED, "a message could not be decoded");
        }
    }
    return client_bytes;
}

static void receive(struct node *node)
{
    struct net_route route;
    kv_slice frame;
    uint64_t client_bytes = 0;
    const uint32_t frames_max =
        node->admission.counts->bytes > 0 ? TURN_FRAMES_QUEUED_MAX : TURN_FRAMES_MAX;
    for (uint32_t i = 0; i < frames_max && client_bytes < TURN_CLIENT_BYTES_MAX; i++) {
        if (net_server_receive(node->net, &route, &frame) != STATUS_OK) {
            return;
        }
        client_bytes += on_frame(node, &route, frame);
    }
    net_server_look_again(node->net); /* so that the next turn begins with the peers */
}

static kv_instant application_deadline(const struct node_member *member)
{
    return member->application.ops->deadline(member->application.state);
}

static void tick(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (kv_instant_reached(order_deadline(member->order), node->now)) {
            (void)node_step_raft(node, member, (struct raft_event){.kind = RAFT_EVENT_TICK});
            node_reads_give_up(node, member);
        }
        if (kv_instant_reached(application_deadline(member), node->now)) {
            node_tick_application(node, member);
        }
    }
}

/* So few deliveries hardly delay a sync, and what they give to other threads is done during it. */
#define DELIVERIES_BEFORE_SYNC_MAX 4

/* The leader waits for a follower's sync, nobody for its deliveries: they stay in its effects until the sync touches it again. */
static bool syncs_first(const struct node_member *member)
{
    const struct raft_effects *effects = &member->effects.raft;
    return member->effects.delivery_count > DELIVERIES_BEFORE_SYNC_MAX &&
           effects->persist_count > 0 && !effects->role_changed && !effects->contradicted &&
           raft_role(order_raft(member->order)) == RAFT_FOLLOWER;
}

/* Flush what was touched and carry it out; returns whether there was anything. */
static bool flush(struct node *node, bool synced)
{
    bool any = false;
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (!member->touched) {
            continue;
        }
        any = true;
        const struct raft_stock stock = node_catch_up_stock(member);
        (void)node_step_raft(node, member,
                             (struct raft_event){.kind = RAFT_EVENT_FLUSH,
                                                 .paces = member->catch_up.paces,
                                                 .stock = &stock});
        member->touched = false;
        if (!synced && syncs_first(member) && !node_sync_is_beside(node)) {
            node_put_out(node, member);
        } else {
            node_carry_out(node, member);
        }
    }
    return any;
}

/* Members of different groups on this node talk through the same codec as all others; returns whether they did. */
static bool deliver_local(struct node *node, bool synced)
{
    bool any = false;
    while (node_outbox_take_local(&node->outbox, synced, &node->local)) {
        struct wire_message message;
        enum status status = wire_frame_open(&node->reader, wire_frame_finish(&node->local));
        KV_ASSERT(status == STATUS_OK);
        while (wire_frame_next(&node->reader, &message) == STATUS_OK) {
            (void)(node_space_takes_message(node, &message) && on_peer(node, &message));
        }
        any = true;
    }
    return any;
}

/* Rounds of talk inside of one node and turn; what comes after that waits for the next turn. */
#define LOCAL_ROUNDS_MAX 8

/* Flush until the members of this node have nothing more to say to each other. */
static void settle(struct node *node, bool synced)
{
    for (uint32_t i = 0; i < LOCAL_ROUNDS_MAX; i++) {
        bool talked = deliver_local(node, synced && i == 0);
        if (!flush(node, synced) && !talked) {
            break;
        }
    }
}

/* Frames that wait are not asked about: they end the next sleep at once. */
static bool has_work_left(const struct node *node)
{
    const struct node_outbox *outbox = &node->outbox;
    bool any = outbox->route_count > 0 || outbox->at_once[node->self.value].count > 0 ||
               kv_instant_reached(node_sync_deadline(node), node->now) ||
               kv_instant_reached(node_admission_deadline(node), node->now) ||
               (outbox->after_sync[node->self.value].count > 0 && !node_is_dirty(node));
    for (uint32_t i = 0; i < node->member_count; i++) {
        any = any || node->members[i].touched || node->members[i].catch_up.continues;
    }
    return any;
}

/* Damage that an application has met on disk: nothing that it says may be believed any more. */
static void look_at_health(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count && node->failure == STATUS_OK; i++) {
        struct node_member *member = &node->members[i];
        const struct node_application *application = &member->application;
        const enum status status = application->storage_ops == NULL
                                       ? STATUS_OK
                                       : application->storage_ops->health(application->state);
        if (status != STATUS_OK) {
            node_checkpoint_fail(node, member, status);
        }
    }
}

/* What changes too slowly to be looked at in every turn. */
static void look_around(struct node *node)
{
    node_keep_tick(node);
    node_catch_up_tick(node);
    node_links_read_files(node);
    node_auth_tick(node);
}

bool node_turn(struct node *node)
{
    node->now = node_clock();
    node->outbox.now = node->now;
    node_look_at_space(node);
    node_directory_turn(node);
    node_sync_collect(node);
    receive(node);
    const bool computed = node_crew_collect(node);
    if (node_links_turn(node)) {
        look_around(node);
    }
    node_catch_up_turn(node);
    tick(node);
    node_peers_turn(node);
    node_admission_begin_writes(node);
    settle(node, false);
    if (node->admission.disk_pages > 0) {
        node_admission_poll_disk(node);
    }
    if (node->admission.counts->waiting[NODE_LANE_READS] > 0) {
        node_outbox_send(&node->outbox, false); /* nothing waits for the backlog of reads */
        node_admission_run_reads(node);
        settle(node, false);
    }
    node_crew_flush(node);
    node_outbox_send(&node->outbox, false);
    const bool synced = node_sync(node);
    if (node->failure != STATUS_OK) {
        return false; /* nothing leaves any more: what waited for the sync is lost on purpose */
    }
    if (synced) {
        node_outbox_send(&node->outbox, true);
        settle(node, true);
        node_crew_flush(node);
    }
    node_watch_turn(node);
    node_admission_end_turn(node);
    node_outbox_send(&node->outbox, !node_is_dirty(node));
    compare(node);
    node_keep_prune(node);
    node_writer_turn(node);
    look_at_health(node);
    return computed || has_work_left(node);
}

kv_instant node_deadline(const struct node *node)
{
    kv_instant deadline = kv_instant_min(node->stop_by, node_watch_deadline(&node->watches));
    deadline = kv_instant_min(deadline, node_peers_deadline(node));
    deadline = kv_instant_min(deadline, node_sync_deadline(node));
    deadline = kv_instant_min(deadline, node_admission_deadline(node));
    deadline = kv_instant_min(deadline, node_outbox_deadline(&node->outbox));
    for (uint32_t i = 0; i < node->member_count; i++) {
        deadline = kv_instant_min(deadline, order_deadline(node->members[i].order));
        deadline = kv_instant_min(deadline, application_deadline(&node->members[i]));
    }
    return deadline;
}
