/* SPDX-License-Identifier: Apache-2.0 */
/* node_heavy: see the header. A command has ended when nobody awaits its answer any more. That is
 * looked up only when the room is needed, so that light commands cost nothing here. */
#include "multicast/node/serve/node_heavy.h"

#include <sys/param.h>

#include "multicast/node/serve/serve_internal.h"

/* A command counts as stuck after this time, and the time for its weight at this rate. */
#define STUCK_US           2000000
#define STUCK_BYTES_PER_US 20

/* A command is expected to take at most so many times as long as the last one. */
#define NEEDED_TIMES 2

uint64_t node_heavy_weigh(const struct wire_request *request, size_t logged_bytes,
                          uint64_t moved_bytes)
{
    const uint64_t weight =
        logged_bytes * (uint64_t)kv_group_set_count(request->destinations) + moved_bytes;
    return weight >= logged_bytes + NODE_HEAVY_BYTES ? weight : 0;
}

void node_heavy_prune(struct node *node)
{
    struct node_heavy *heavy = &node->serve->admission.heavy;
    for (uint32_t i = heavy->count; i > 0; i--) {
        struct node_heavy_command *command = &heavy->running[i - 1];
        const uint64_t age_us = node->now.us - command->began.us;
        if (age_us >= STUCK_US + command->weight / STUCK_BYTES_PER_US ||
            node_waiters_timing(&node->waiters, command->group, command->id) == NULL) {
            heavy->took_us = age_us;
            *command = heavy->running[--heavy->count];
        }
    }
}

static bool is_running(const struct node_heavy *heavy, kv_message_id id)
{
    for (uint32_t i = 0; i < heavy->count; i++) {
        if (kv_message_id_equal(heavy->running[i].id, id)) {
            return true;
        }
    }
    return false;
}

/* [A21] One command may always run, whatever it weighs. */
static bool has_room(const struct node *node, kv_group_set destinations)
{
    const struct node_backlog *admission = &node->serve->admission;
    uint64_t weight = 0;
    for (uint32_t i = 0; i < admission->heavy.count; i++) {
        weight += admission->heavy.running[i].weight;
    }
    bool room =
        weight < admission->bytes_max / NODE_HEAVY_PART && admission->heavy.count < NODE_HEAVY_MAX;
    for (uint32_t i = 0; room && i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        const bool lags = member->slice.behind_since.us != 0 &&
                          raft_role(order_raft(member->order)) == RAFT_LEADER;
        room = !kv_group_set_has(destinations, member->group) ||
               (!lags && !node_checkpoint_is_behind(node, member) &&
                !node_checkpoint_slows_writes(node, member));
    }
    return room;
}

static struct node_queued *oldest_aside(const struct node *node)
{
    struct node_queued *oldest = NULL;
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_queued *first = node_queue_first_aside(
            node->serve->admission.queue, node->members[i].group.value, NODE_CAUSE_HEAVY);
        if (first != NULL &&
            (oldest == NULL || first->arrival.arrived.us < oldest->arrival.arrived.us)) {
            oldest = first;
        }
    }
    return oldest;
}

bool node_heavy_holds(struct node *node, const struct node_member *member,
                      const struct wire_request *request)
{
    const struct node_heavy *heavy = &node->serve->admission.heavy;
    node_heavy_prune(node);
    const bool is_new = !order_has_seen(member->order, request->id) &&
                        !node_admission_is_named(node, member, request) &&
                        !is_running(heavy, request->id);
    return is_new && !heavy->has_turn &&
           (oldest_aside(node) != NULL || !has_room(node, request->destinations));
}

void node_heavy_take(struct node *node, const struct node_member *member,
                     const struct wire_request *request, uint64_t weight)
{
    struct node_heavy *heavy = &node->serve->admission.heavy;
    if (heavy->count < NODE_HEAVY_MAX && !is_running(heavy, request->id)) {
        heavy->running[heavy->count++] =
            (struct node_heavy_command){request->id, member->group, weight, node->now};
    }
}

/* [A23] A heavy command takes much longer than the writes by which its expiry was set. */
struct node_queued *node_heavy_late(const struct node *node)
{
    const struct node_heavy *heavy = &node->serve->admission.heavy;
    struct node_queued *oldest = oldest_aside(node);
    if (oldest == NULL) {
        return NULL;
    }
    uint64_t takes_us = heavy->took_us;
    for (uint32_t i = 0; i < heavy->count; i++) {
        takes_us = MAX(takes_us, node->now.us - heavy->running[i].began.us);
    }
    const uint64_t waited_us = node->now.us - oldest->arrival.arrived.us;
    const uint64_t needs_us = MIN(NEEDED_TIMES * takes_us, waited_us);
    return node->now.us + needs_us > node_deadline_of(&oldest->arrival).us ? oldest : NULL;
}

struct node_queued *node_heavy_next(const struct node *node)
{
    struct node_queued *oldest = oldest_aside(node);
    return oldest != NULL && has_room(node, oldest->arrival.request.destinations) ? oldest : NULL;
}
