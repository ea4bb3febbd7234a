/* SPDX-License-Identifier: Apache-2.0 */
/* node_watch: see the header. */
#include "multicast/node/serve/node_watch.h"

#include <string.h>

#include "multicast/node/serve/serve_internal.h"
#include "multicast/wire/founding.h"

/* A watch that has yielded is looked at again after this time. */
#define YIELD_US 2000

static void answer(struct node *node, const struct net_route *route, kv_group_id group,
                   const struct wire_watch_reply *reply)
{
    struct wire_message message = {.kind = WIRE_MESSAGE_WATCH_REPLY, .group = group};
    message.as.watch_reply = *reply;
    node_outbox_answer(&node->outbox, route, &message);
}

static bool is_same(const struct node_watch *watch, const struct net_route *route,
                    kv_group_id group)
{
    return kv_group_equal(watch->group, group) && watch->route.size == route->size &&
           memcmp(watch->route.bytes, route->bytes, route->size) == 0;
}

/* The place of a request, or NULL: all are taken. */
static struct node_watch *place_for(struct node_watches *watches, const struct net_route *route,
                                    kv_group_id group)
{
    if (watches->parked == NULL) {
        watches->parked = kv_alloc_zero(NODE_WATCHES_MAX, sizeof(*watches->parked));
    }
    for (uint32_t i = 0; i < watches->count; i++) {
        if (is_same(&watches->parked[i], route, group)) {
            return &watches->parked[i];
        }
    }
    return watches->count == NODE_WATCHES_MAX ? NULL : &watches->parked[watches->count++];
}

/* Whether a position lies behind all that the member's log could bring: it lags, or the position is of another cluster. */
static bool is_beyond(const struct node_member *member, const struct node_watch *watch,
                      uint64_t from)
{
    const struct raft *raft = order_raft(member->order);
    const uint64_t to_come = order_undelivered(member->order) + raft_last(raft).value -
                             order_delivered_index(member->order).value;
    return from > (order_delivered(member->order) + to_come + 1) * wire_watch_places(watch->wants);
}

/* [OW14] Return the index from which a watch reads, without the offset. Position 1 stands for the
 * beginning of any history, and another one below the offset is of another cluster. */
static uint64_t own_index(const struct node_watch *watch, uint64_t offset)
{
    if (watch->from > offset) {
        return watch->from - offset;
    }
    return watch->from <= wire_watch_places(watch->wants) ? watch->from : UINT64_MAX;
}

static void show_barriers(uint64_t offset, struct kv_buffer *barriers)
{
    if (offset == 0 || barriers->size == 0) {
        return;
    }
    struct kv_buffer shown = {0};
    struct wire_barrier barrier;
    for (kv_slice rest = kv_buffer_slice(barriers); wire_barriers_take(&rest, &barrier);) {
        barrier.index += barrier.index != 0 ? offset : 0;
        wire_barriers_append(&shown, &barrier);
    }
    kv_buffer_close(barriers);
    *barriers = shown;
}

static void show_changes(uint64_t offset, struct kv_buffer *changes)
{
    if (offset == 0 || changes->size == 0) {
        return;
    }
    struct kv_buffer shown = {0};
    struct wire_change change;
    for (kv_slice rest = kv_buffer_slice(changes); wire_changes_take(&rest, &change);) {
        change.index += offset;
        wire_changes_append(&shown, &change);
    }
    kv_buffer_close(changes);
    *changes = shown;
}

/* What there is to say to it; its changes are in node->watches.changes. NONE: it may wait, unless more is to be looked at. */
static struct wire_watch_reply look(struct node *node, struct node_watch *watch, bool *ret_more)
{
    const struct node_member *member = node_member_of(node, watch->group);
    struct wire_watch_reply reply = {
        .number = watch->number, .state = WIRE_WATCH_NOT_HERE, .next = watch->from};
    struct node_changes found;
    kv_buffer_clear(&node->serve->watches.barriers);
    *ret_more = false;
    kv_buffer_clear(&node->serve->watches.changes);
    if (member == NULL || member->application.serve_ops == NULL) {
        return reply;
    }
    reply.state = WIRE_WATCH_LATER;
    if (raft_is_blank(order_raft(member->order)) ||
        raft_leader(order_raft(member->order)).value == 0) {
        return reply; /* cut off, it does not know what it does not know */
    }
    const uint64_t offset =
        wire_founding_offset(node_epoch(node)) * wire_watch_places(watch->wants);
    const uint64_t from = own_index(watch, offset);
    const bool beyond = is_beyond(member, watch, from);
    const bool may_lag = beyond && watch->from > offset;
    if ((may_lag || watch->from == 0) && !order_can_serve(member->order)) {
        return reply; /* only a leader can tell which; and a follower's "now" may be in the past */
    }
    if (!member->application.serve_ops->changes(
            member->application.state, member->position,
            &(struct node_watching){.prefix = kv_buffer_slice(&watch->prefix),
                                    .from = beyond ? 0 : from,
                                    .bytes = watch->bytes,
                                    .wants = watch->wants,
                                    .user = node_guard_restricted(node, &watch->route),
                                    .passed = watch->passed,
                                    .barriers = &node->serve->watches.barriers,
                                    .due = kv_instant_reached(watch->until, node->now)},
            &node->serve->watches.changes, &found)) {
        return reply;
    }
    node_guard_changes(node, &watch->route, &node->serve->watches.changes);
    show_barriers(offset, &node->serve->watches.barriers);
    show_changes(offset, &node->serve->watches.changes);
    reply.state = found.gap || beyond                     ? WIRE_WATCH_GAP
                  : node->serve->watches.changes.size > 0 ? WIRE_WATCH_CHANGES
                                                          : WIRE_WATCH_NONE;
    *ret_more = found.more;
    reply.first = found.first + offset;
    reply.next = found.next + offset;
    reply.changes = kv_buffer_slice(&node->serve->watches.changes);
    reply.barriers = kv_buffer_slice(&node->serve->watches.barriers);
    return reply;
}

static bool may_wait(const struct node *node, const struct node_watch *watch,
                     const struct wire_watch_reply *reply, bool more)
{
    const bool has_arrived = watch->awaited != 0 && reply->next >= watch->awaited;
    return reply->state == WIRE_WATCH_NONE && watch->from != 0 && !more && !has_arrived &&
           reply->barriers.size == 0 && !kv_instant_reached(watch->until, node->now);
}

/* A request that has found no place, or a node that stops, gets what there is to say at once, or else LATER. */
static void answer_unplaced(struct node *node, struct node_watch *watch)
{
    bool more;
    struct wire_watch_reply reply = look(node, watch, &more);
    if (may_wait(node, watch, &reply, more)) {
        reply = (struct wire_watch_reply){.number = watch->number,
                                          .state = WIRE_WATCH_LATER,
                                          .first = watch->from,
                                          .next = watch->from};
    }
    answer(node, &watch->route, watch->group, &reply);
    kv_buffer_close(&watch->prefix);
}

void node_watch_on_request(struct node *node, const struct net_route *route, kv_group_id group,
                           const struct wire_watch_request *request)
{
    struct node_watch unplaced = {0};
    struct node_watch *place = node->stop_by.us != KV_INSTANT_NEVER.us
                                   ? NULL
                                   : place_for(&node->serve->watches, route, group);
    struct node_watch *watch = place != NULL ? place : &unplaced;
    watch->route = *route;
    watch->group = group;
    watch->number = request->number;
    watch->from = request->from;
    watch->passed = request->passed;
    watch->wants = node_guard_is_admin(node, route)
                       ? request->wants
                       : request->wants & ~(unsigned)WIRE_WATCH_RECEIPTS;
    if ((request->wants & WIRE_WATCH_WHOLE) != 0 && route->version >= WIRE_LEVEL_MEMBERS) {
        watch->wants |= WIRE_WATCH_MEMBERS;
    }
    watch->awaited = request->awaited;
    watch->bytes = request->bytes < WIRE_WATCH_BYTES_MAX ? request->bytes : WIRE_WATCH_BYTES_MAX;
    watch->until = kv_instant_add(
        node->now, request->bytes == WIRE_WATCH_BYTES_PROBE ? 0 : NODE_WATCH_HOLD_US);
    kv_buffer_clear(&watch->prefix);
    kv_buffer_append(&watch->prefix, request->prefix.data, request->prefix.size);
    if (place == NULL) {
        answer_unplaced(node, watch);
    }
}

/* [A9] A watch that catches up would keep its client's own requests waiting for the link. */
static bool maybe_yield(const struct node *node, struct node_watch *watch)
{
    if (!admit_has_paused_connections(node->serve->admit) ||
        !net_server_is_backed_up(node->net, &watch->route)) {
        return false;
    }
    watch->until = kv_instant_add(node->now, YIELD_US);
    return true;
}

void node_watch_turn(struct node *node)
{
    struct node_watches *watches = &node->serve->watches;
    for (uint32_t i = 0; i < watches->count;) {
        struct node_watch *watch = &watches->parked[i];
        if (maybe_yield(node, watch)) {
            i++;
            continue;
        }
        if (node->stop_by.us != KV_INSTANT_NEVER.us) {
            /* Replicas that have restarted know nothing earlier, so tell how far it has come. */
            watch->until = node->now;
        }
        bool more;
        const struct wire_watch_reply reply = look(node, watch, &more);
        if (may_wait(node, watch, &reply, more)) {
            watch->from = reply.next; /* what it was not interested in is not looked at again */
            i++;
            continue;
        }
        answer(node, &watch->route, watch->group, &reply);
        const struct node_watch spare = *watch;
        *watch = watches->parked[--watches->count];
        watches->parked[watches->count] = spare; /* its buffer serves the next one */
    }
}

kv_instant node_watch_deadline(const struct node *node)
{
    const struct node_watches *watches = &node->serve->watches;
    kv_instant deadline = KV_INSTANT_NEVER;
    for (uint32_t i = 0; i < watches->count; i++) {
        deadline = kv_instant_min(deadline, watches->parked[i].until);
    }
    return deadline;
}

void node_watches_close(struct node_watches *watches)
{
    for (uint32_t i = 0; i < NODE_WATCHES_MAX && watches->parked != NULL; i++) {
        kv_buffer_close(&watches->parked[i].prefix);
    }
    kv_free(watches->parked);
    kv_buffer_close(&watches->changes);
    kv_buffer_close(&watches->barriers);
    *watches = (struct node_watches){0};
}
