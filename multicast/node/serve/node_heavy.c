/* SPDX-License-Identifier: Apache-2.0 */
/* node_heavy: see the header. The end of a command is looked up from here, so that light commands
 * cost nothing. */
#include "multicast/node/serve/node_heavy.h"

#include <sys/param.h>

#include "multicast/node/serve/serve_internal.h"

/* A command counts as stuck after this time, and the time for its weight at this rate. While
 * commands are known to be slow, it gets so many times as long. */
#define STUCK_US           2000000
#define STUCK_BYTES_PER_US 20
#define STUCK_SLOW_TIMES   4

/* A command is expected to take at most so many times as long as the last one. */
#define NEEDED_TIMES 2

/* The target time of a command is a part of its caller's time, within these bounds, and the lower
 * one while callers wait in vain. It is at least that of so many commits without load, and so
 * many times that of a command that ran alone. */
#define TARGET_PART    4
#define TARGET_US_MIN  500000
#define TARGET_US_MAX  1000000
#define TARGET_COMMITS 8
#define TARGET_TIMES   3

/* After so many late commands in a row, only COUNT_MIN may run. */
#define LATE_COUNT 2
#define COUNT_MIN  2

/* Beyond this round trip, distance alone can make a link seem behind. */
#define NEAR_US 100000

/* That limit, and the order that prefers the newest, outlast their cause by this time. */
#define CALM_US 2000000

uint64_t node_heavy_weigh(const struct wire_request *request, size_t logged_bytes,
                          uint64_t moved_bytes, uint64_t voted_bytes)
{
    /* [A20] The source keeps a moved value until the target has logged its own copy. */
    const uint64_t weight = logged_bytes * (uint64_t)kv_group_set_count(request->destinations) +
                            2 * moved_bytes + voted_bytes;
    const bool is_heavy =
        weight >= logged_bytes + NODE_HEAVY_BYTES || moved_bytes >= NODE_HEAVY_MOVED_BYTES;
    return is_heavy ? weight : 0;
}

static bool is_at_limit(const struct node_heavy *heavy)
{
    return heavy->count_max != 0 && heavy->count >= heavy->count_max;
}

static void begin_limit(struct node_heavy *heavy, kv_instant now)
{
    heavy->count_max = COUNT_MIN;
    heavy->limited = now;
}

/* One peer may be slow by itself, or get a snapshot. */
static bool links_are_behind(const struct node *node, const struct node_member *member)
{
    const struct wire_config *config = raft_config(order_raft(member->order));
    uint32_t behind = 0;
    for (uint32_t i = 0; i < config->count; i++) {
        const kv_node_id peer = config->members[i].node;
        behind += !kv_node_equal(peer, node->self) && net_server_flow(node->net, peer).behind;
    }
    return 2 * behind >= config->count && member->serve->window.distance_us < NEAR_US;
}

/* [A33] A stuck command does not come here, because it says nothing about the load. */
static void adapt(struct node_heavy *heavy, uint64_t target_us, kv_instant now)
{
    const bool is_late = heavy->took_us > target_us;
    heavy->late_count = is_late ? heavy->late_count + 1 : 0;
    if (heavy->count_max == 0 && heavy->late_count >= LATE_COUNT) {
        begin_limit(heavy, now);
    } else if (is_late && heavy->count_max > COUNT_MIN) {
        heavy->count_max--;
    } else if (heavy->took_us < target_us / 2 && is_at_limit(heavy)) {
        heavy->count_max++;
    }
}

static bool is_pending_at(const struct node_member *member, kv_message_id id)
{
    const struct node_application *application = &member->application;
    return order_has_undelivered(member->order, id) ||
           (application->serve_ops != NULL &&
            application->serve_ops->has_pending(application->state, id));
}

/* [A21] The oracle answers a MOVE while its values are still on their way. Other commands do not
 * wait for this node's followers, which would cost throughput on narrow links. */
static bool is_pending(struct node *node, const struct node_heavy_command *command)
{
    bool is = node_waiters_timing(&node->waiters, command->group, command->id) != NULL;
    for (uint32_t i = 0; i < node->member_count && !is; i++) {
        const struct node_member *member = &node->members[i];
        is = kv_group_set_has(command->others, member->group) && is_pending_at(member, command->id);
    }
    return is;
}

void node_heavy_prune(struct node *node)
{
    struct node_heavy *heavy = &node->serve->admission.heavy;
    if (is_at_limit(heavy)) {
        heavy->limited = node->now;
    } else if (node->now.us - heavy->limited.us > CALM_US) {
        heavy->count_max = 0;
    }
    const uint64_t stuck_us = heavy->count_max != 0 ? STUCK_SLOW_TIMES * STUCK_US : STUCK_US;
    for (uint32_t i = heavy->count; i > 0; i--) {
        struct node_heavy_command *command = &heavy->running[i - 1];
        const uint64_t age_us = node->now.us - command->began.us;
        const bool has_ended = !is_pending(node, command);
        if (!has_ended && age_us < stuck_us + command->weight / STUCK_BYTES_PER_US) {
            continue;
        }
        heavy->took_us = age_us;
        if (has_ended && command->is_alone) {
            heavy->alone_us = heavy->alone_us == 0 ? age_us : MIN(age_us, 2 * heavy->alone_us);
        }
        if (has_ended) {
            adapt(heavy, command->target_us, node->now);
        }
        *command = heavy->running[--heavy->count];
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
    /* [A32] */
    const bool is_crowded =
        node_crowd_limits(&admission->crowd, node->now) &&
        admission->heavy.count + admission->crowd.count >= NODE_CROWD_LEAVING_MAX;
    bool room = weight < admission->bytes_max / NODE_HEAVY_PART &&
                admission->heavy.count < NODE_HEAVY_MAX && !is_at_limit(&admission->heavy) &&
                !is_crowded;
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
    struct node_heavy *heavy = &node->serve->admission.heavy;
    node_heavy_prune(node);
    if (heavy->count_max == 0 && heavy->count >= COUNT_MIN && links_are_behind(node, member)) {
        begin_limit(heavy, node->now);
    }
    const bool is_new = !order_has_seen(member->order, request->id) &&
                        !node_admission_is_named(node, member, request) &&
                        !is_running(heavy, request->id);
    return is_new && !heavy->has_turn &&
           (oldest_aside(node) != NULL || !has_room(node, request->destinations));
}

static uint64_t target_us_of(const struct node *node, const struct node_member *member,
                             const struct wire_request *request)
{
    const struct node_heavy *heavy = &node->serve->admission.heavy;
    const struct node_window *window = &member->serve->window;
    const uint64_t commit_us = MIN(window->base_us, window->distance_us + 2 * node->sync.usual_us);
    const uint64_t unloaded_us = MAX(TARGET_COMMITS * commit_us, TARGET_TIMES * heavy->alone_us);
    const bool is_patient = kv_instant_reached(heavy->newest_until, node->now);
    const uint64_t part_us = is_patient ? UINT64_C(1000) * request->budget_ms / TARGET_PART : 0;
    return MAX(MIN(MAX(part_us, TARGET_US_MIN), TARGET_US_MAX), unloaded_us);
}

void node_heavy_take(struct node *node, const struct node_member *member,
                     const struct wire_request *request, uint64_t weight, bool moves_values)
{
    struct node_heavy *heavy = &node->serve->admission.heavy;
    const kv_group_set others = kv_group_set_without(request->destinations, member->group);
    if (heavy->count < NODE_HEAVY_MAX && !is_running(heavy, request->id)) {
        heavy->running[heavy->count] =
            (struct node_heavy_command){.id = request->id,
                                        .group = member->group,
                                        .others = moves_values ? others : (kv_group_set){0},
                                        .is_alone = heavy->count == 0 && heavy->count_max == 0 &&
                                                    !node_admission_is_named(node, member, request),
                                        .weight = weight,
                                        .target_us = target_us_of(node, member, request),
                                        .began = node->now};
        for (uint32_t i = 0; i < heavy->count; i++) {
            heavy->running[i].is_alone = false;
        }
        heavy->count++;
    }
}

/* [A23] A heavy command takes much longer than the writes by which its expiry was set. It may wait
 * for half of its time, unless a newer one could use its turn. */
static bool is_in_vain(const struct node *node, const struct node_queued *queued)
{
    const struct node_heavy *heavy = &node->serve->admission.heavy;
    uint64_t takes_us = heavy->took_us;
    for (uint32_t i = 0; i < heavy->count; i++) {
        takes_us = MAX(takes_us, node->now.us - heavy->running[i].began.us);
    }
    const uint64_t waited_us = node->now.us - queued->arrival.arrived.us;
    const bool is_contested = node->now.us < heavy->newest_until.us && heavy->count > 0;
    const uint64_t needs_us =
        is_contested ? NEEDED_TIMES * heavy->took_us : MIN(NEEDED_TIMES * takes_us, waited_us);
    return node->now.us + needs_us > node_deadline_of(&queued->arrival).us ||
           net_server_has_lost(node->net, &queued->arrival.route);
}

/* [A33] */
static struct node_queued *front_of(const struct node *node, struct node_queued *oldest)
{
    return node->now.us < node->serve->admission.heavy.newest_until.us ? node_queue_previous(oldest)
                                                                       : oldest;
}

struct node_queued *node_heavy_late(struct node *node)
{
    struct node_heavy *heavy = &node->serve->admission.heavy;
    struct node_queued *oldest = oldest_aside(node);
    if (oldest == NULL) {
        return NULL;
    }
    struct node_queued *late = is_in_vain(node, oldest) ? oldest : front_of(node, oldest);
    if (!is_in_vain(node, late)) {
        return NULL;
    }
    if (heavy->count_max != 0 || node_crowd_limits(&node->serve->admission.crowd, node->now)) {
        heavy->newest_until = kv_instant_add(node->now, CALM_US);
    }
    return late;
}

struct node_queued *node_heavy_next(const struct node *node)
{
    struct node_queued *oldest = oldest_aside(node);
    struct node_queued *next = oldest == NULL ? NULL : front_of(node, oldest);
    return next != NULL && has_room(node, next->arrival.request.destinations) ? next : NULL;
}
