/* SPDX-License-Identifier: Apache-2.0 */
/* node_port: what an application says through its member. */
#include "multicast/file/resources.h"
#include "multicast/node/base/node_host.h"
#include "multicast/node/base/node_internal.h"

struct node_port node_port_of(struct node *node, struct node_member *member)
{
    const uint64_t measured_us = node->round_trip_us;
    const bool leads = raft_role(order_raft(member->order)) == RAFT_LEADER;
    node_meter_step(node);
    return (struct node_port){
        .round_trip_us =
            measured_us < NODE_PORT_ROUND_TRIP_US_MAX ? measured_us : NODE_PORT_ROUND_TRIP_US_MAX,
        .node = node,
        .member = member,
        .now = node->now,
        .position = member->position,
        .epoch = node_epoch(node),
        .directory = node->map,
        .users = node->users,
        .users_at = node->users_at,
        .programs = node->programs,
        .members = raft_config(order_raft(member->order)),
        .silent = order_silent_groups(member->order),
        .failed = leads ? member->failed : (kv_group_set){0},
        .leads = leads,
        .lacks_space = node->lacks_space,
        .slice = &member->slice,
        .answer_bytes_left = &node->slices.answer_bytes_left,
    };
}

void node_tick_application(struct node *node, struct node_member *member)
{
    const struct node_port port = node_port_of(node, member);
    node_step_application(&port, (struct node_event){.kind = NODE_EVENT_TICK});
}

void node_port_spend(const struct node_port *port, uint64_t work, uint64_t lag)
{
    struct node_slice *slice = &port->member->slice;
    slice->work_left -= (int64_t)work;
    slice->lag = lag;
    if (slice->work_left <= 0 || lag > 0) {
        port->node->slices.due.bits |= kv_group_set_of(port->member->group).bits;
    }
}

void node_port_note_backlog(const struct node_port *port, kv_instant since, bool is_crowded)
{
    const bool replays = is_crowded && !port->member->has_caught_up;
    port->member->slice.backlog_since = replays ? port->node->started : since;
}

bool node_port_has_lagging_peer(const struct node_port *port)
{
    return !kv_instant_reached(port->member->peer_lags_until, port->now);
}

struct node_memory node_memory_of(const struct node *node)
{
    uint32_t partitions = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        partitions += !kv_group_equal(node->members[i].group, KV_GROUP_ORACLE);
    }
    return node_memory_plan(resources_memory_bytes(), node->settings.memory_bytes, partitions);
}

const struct wire_programs *node_programs_of(const struct node *node)
{
    return node->programs;
}

kv_clock node_port_time(const struct node_port *port)
{
    return order_time(port->member->order, port->now, node_wall_time(port->node));
}

void node_port_count_keys(const struct node_port *port, uint64_t keys)
{
    port->node->slices.keys += keys;
}

struct node_caller node_port_caller(const struct node_port *port, kv_message_id id)
{
    const struct net_route *route = NULL;
    const struct node_timing *timing =
        node_waiters_find(&port->node->waiters, port->member->group, id, &route);
    if (timing == NULL) {
        return (struct node_caller){0};
    }
    return (struct node_caller){.heard_at = timing->heard_at,
                                .has_given_up = timing->has_given_up,
                                .is_cut_off = net_server_has_lost(port->node->net, route)};
}

void node_port_dismiss(const struct node_port *port, kv_message_id id)
{
    struct net_route route;
    (void)node_waiters_take(&port->node->waiters, port->member->group, id, &route);
}

static void send_to(const struct node_port *port, struct wire_message *message, kv_node_id to)
{
    if (node_is_suspended(port->member)) {
        return; /* SU1 */
    }
    message->to = to;
    port->member->messages++;
    /* No room in a frame to this node itself: lost, like any other may be. */
    (void)!node_outbox_add(&port->node->outbox, message, false);
}

void node_port_send(const struct node_port *port, const struct wire_message *message, bool everyone)
{
    const struct order *order = port->member->order;
    struct wire_message sent = *message;
    KV_ASSERT(message->kind == WIRE_MESSAGE_SIGNAL ||
              message->kind == WIRE_MESSAGE_SIGNAL_REQUEST ||
              message->kind == WIRE_MESSAGE_SIGNAL_ACK || message->kind == WIRE_MESSAGE_FORWARD ||
              message->kind == WIRE_MESSAGE_FORECAST);
    node_meter_vote(port->node, NODE_STATION_VOTE_SENT, port->member->group, message);
    sent.from = port->node->self;
    sent.as.signal.speaker = order_speaker(order); /* first in all of them (wire/message.h) */
    if (message->to.value != 0) {
        send_to(port, &sent, message->to);
        return;
    }
    kv_node_id to[KV_MEMBERS_MAX];
    const uint32_t count = order_receivers(order, message->group, everyone, to);
    for (uint32_t i = 0; i < count; i++) {
        send_to(port, &sent, to[i]);
    }
}

/* What cannot be done now (another member leads, a queue is full) is tried again by the application. */
static void step(const struct node_port *port, struct order_event *event)
{
    event->raft.now = port->node->now;
    event->physical = node_wall_time(port->node);
    port->member->touched = true;
    (void)!order_step(port->member->order, event, &port->member->effects);
}

void node_port_append(const struct node_port *port, const struct order_remote *remote)
{
    struct order_event event = {.kind = ORDER_EVENT_REMOTE, .remote = *remote};
    step(port, &event);
}

static bool is_among(const struct order_delivery *deliveries, uint32_t count, kv_message_id id)
{
    bool found = false;
    for (uint32_t i = 0; i < count && !found; i++) {
        found = kv_message_id_equal(deliveries[i].entry->id, id);
    }
    return found;
}

void node_port_submit(const struct node_port *port, const struct order_submit *submit)
{
    const struct node_member *member = port->member;
    /* The order may have delivered and forgotten it before the application has heard of that. A
     * second copy would be delivered only by the replicas that have forgotten the first. */
    if (is_among(member->coming, member->coming_count, submit->id) ||
        is_among(member->effects.deliveries, member->effects.delivery_count, submit->id)) {
        return;
    }
    struct order_event event = {.kind = ORDER_EVENT_SUBMIT, .submit = *submit};
    step(port, &event);
}

void node_port_announce(const struct node_port *port)
{
    step(port, &(struct order_event){.kind = ORDER_EVENT_RAFT, .raft.kind = RAFT_EVENT_ANNOUNCE});
}

int node_port_bell(const struct node_port *port)
{
    return port->node->bell_fd;
}

struct wire_workers_reply node_ask_workers(const struct node *node,
                                           struct wire_workers_request request)
{
    const struct node_host *host = node->settings.host;
    return host != NULL ? host->workers(host->context, request)
                        : (struct wire_workers_reply){.automatic = true};
}

void node_on_workers_request(struct node *node, const struct net_route *route,
                             struct wire_workers_request request)
{
    const struct wire_workers_reply now = node_ask_workers(node, request);
    if (request.change != WIRE_WORKERS_SHOW) {
        node_report(node, "workers: set to %u%s", now.workers, now.automatic ? " (automatic)" : "");
    }
    node_outbox_answer(
        &node->outbox, route,
        &(struct wire_message){.kind = WIRE_MESSAGE_WORKERS_REPLY, .as.workers_reply = now});
}
