/* SPDX-License-Identifier: Apache-2.0 */
/* node_admission: gathers facts for the admission core. [docs/internals/protocol/admission.md]
 *
 * A4  Only new work waits. A resend of what is in the log passes, because its client must learn the
 *     result. At the oracle, renewals, unlocks, withdrawals, registrations and deletes pass, so
 *     that no lease is lost to a queue. Locks, leases, creates and moves wait like other writes.
 *
 * Tests. tests/unit/node/test_node_heavy.c, tests/sim/scale/overload.sh */
#include "multicast/node/serve/node_admission.h"

#include "multicast/node/serve/serve_internal.h"

/* A check of the watched replies may ask the kernel about each, so it is made only this often. */
#define UPLINK_TICK_US 4000

void node_admission_open(struct node *node)
{
    node->serve->admit = admit_new((struct admit_settings){
        .buffer_bytes = node->settings.memory_bytes, .window_work = node->settings.window_work});
    node->serve->queued = admit_counts(node->serve->admit);
    node->serve->uplink_at = KV_INSTANT_NEVER;
}

static bool leads(const struct node_member *member)
{
    return raft_role(order_raft(member->order)) == RAFT_LEADER;
}

/* ---- Groups ---- */

struct admit_group_facts node_admission_group(const struct node *node,
                                              const struct node_member *member)
{
    return (struct admit_group_facts){.id = member->group,
                                      .lacks_time = node->lacks_time,
                                      .is_behind = member->slice.behind_since.us != 0,
                                      .is_paced = node_checkpoint_slows_writes(node, member)};
}

kv_group_set node_admission_stalled(const struct node *node)
{
    kv_group_set stalled = {0};
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        const struct admit_group_facts group = node_admission_group(node, member);
        if ((group.is_behind && leads(member)) || group.is_paced ||
            node_checkpoint_is_behind(node, member)) {
            stalled.bits |= kv_group_set_of(member->group).bits;
        }
    }
    return stalled;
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
    return 2 * behind >= config->count;
}

/* ---- Requests ---- */

bool node_admission_is_begun(const struct node *node, const struct node_member *member,
                             const struct wire_request *request)
{
    return order_has_seen(member->order, request->id) ||
           admit_is_proposed(node->serve->admit, member->group, request);
}

/* [A4] Renewals, unlocks and registrations are among the writes that free space or are needed for
 * that, so no lease is lost to a queue. */
static bool is_urgent(const struct node_member *member, const struct wire_request *request)
{
    const struct node_application *application = &member->application;
    return kv_group_equal(member->group, KV_GROUP_ORACLE) &&
           (application->serve_ops == NULL ||
            application->serve_ops->relief(application->state, request) == NODE_RELIEF_FREES);
}

/* [AD3] A replica that does not lead tells the client so at once. */
static bool is_exempt(const struct node *node, const struct node_member *member,
                      const struct wire_request *request)
{
    return request->mode == WIRE_REQUEST_ORDERED &&
           (!leads(member) || node_admission_is_begun(node, member, request) ||
            is_urgent(member, request));
}

static bool is_shared(const struct node_member *member, const struct wire_request *request)
{
    return request->mode == WIRE_REQUEST_ORDERED &&
           request->destinations.bits != kv_group_set_of(member->group).bits;
}

static inline struct admit_facts facts_of(const struct node *node, const struct node_member *member,
                                          const struct wire_request *request)
{
    return (struct admit_facts){.now = node->now,
                                .budget_ms = request->budget_ms,
                                .group.id = member->group,
                                .is_write = request->mode == WIRE_REQUEST_ORDERED,
                                .is_shared = is_shared(member, request)};
}

static bool begins(const struct node *node, const struct admit_facts *facts)
{
    return admit_decide(node->serve->admit, facts).kind == ADMIT_BEGIN;
}

/* Under load this function decodes nothing, so that refusing a request costs little beside
 * executing it. A linearizable read asks about its connection once it is confirmed. */
bool node_admission_holds(const struct node *node, const struct node_member *member,
                          const struct node_offer *offer)
{
    const struct wire_request *request = offer->request;
    struct admit_facts facts = facts_of(node, member, request);
    if (facts.is_write) {
        facts.group = node_admission_group(node, member);
    }
    if (begins(node, &facts)) {
        facts.missing_pages = node_fetch_is_cold(&member->application, request->body);
        facts.is_backed_up = facts.missing_pages == 0 && request->mode != WIRE_REQUEST_READ &&
                             net_server_is_backed_up(node->net, offer->route);
        if (facts.missing_pages == 0 && !facts.is_backed_up) {
            return false;
        }
    }
    facts.is_exempt = is_exempt(node, member, request);
    return !begins(node, &facts);
}

/* [A19] Request the missing pages, if the disk has room. Only a sample of the requests is checked,
 * and each that has been held. */
static uint32_t fetch_pages(const struct node *node, const struct node_member *member,
                            struct admit_request *queued)
{
    const kv_slice body = queued->arrival.request.body;
    if (member->application.fetch_ops == NULL || !admit_awaits_pages(queued) ||
        (admit_shows_overload(queued) && !node_fetch_is_due(&member->application, body))) {
        return 0;
    }
    return node_fetch_round(&member->application, body, &queued->fetched,
                            admit_pages_allowed(node->serve->admit));
}

/* A write that is still held comes from a line or from the large commands. It has passed the other
 * checks before, and must keep its place. */
struct admit_decision node_admission_decide(const struct node *node,
                                            const struct node_member *member,
                                            struct admit_facts *facts)
{
    const struct admit *admit = node->serve->admit;
    struct admit_request *queued = facts->queued;
    const struct admit_arrival *arrival = &queued->arrival;
    *facts = facts_of(node, member, &arrival->request);
    facts->queued = queued;
    facts->is_lost = net_server_has_lost(node->net, &arrival->route);
    facts->is_exempt =
        admit_held_for(queued) != ADMIT_NO_REASON || is_exempt(node, member, &arrival->request);
    facts->is_backed_up = net_server_is_backed_up(node->net, &arrival->route);
    const struct admit_decision decision = admit_decide(admit, facts);
    if (facts->is_exempt || decision.kind == ADMIT_REFUSE || decision.reason == ADMIT_CONNECTION) {
        return decision;
    }
    facts->missing_pages = fetch_pages(node, member, queued);
    return facts->missing_pages == 0 ? decision : admit_decide(admit, facts);
}

bool node_admission_holds_large(struct node *node, const struct node_member *member,
                                const struct node_offer *offer, uint64_t large_bytes)
{
    node_admission_follow_large(node);
    if (admit_large_watches_links(node->serve->admit) && links_are_behind(node, member)) {
        admit_large_note_slow_links(node->serve->admit, member->group, node->now);
    }
    const struct admit_cost cost = {
        .request = offer->request,
        .large_bytes = large_bytes,
        .stalled = node_admission_stalled(node),
        .held_for = offer->queued == NULL ? ADMIT_NO_REASON : admit_held_for(offer->queued)};
    struct admit_facts facts = facts_of(node, member, offer->request);
    facts.cost = &cost;
    facts.is_exempt = node_admission_is_begun(node, member, offer->request);
    return !begins(node, &facts);
}

bool node_admission_refuses_reply(struct node *node, size_t bytes)
{
    const struct admit_cost cost = {.reply_bytes = bytes};
    const bool refuses = !begins(node, &(struct admit_facts){.now = node->now, .cost = &cost});
    if (refuses) {
        admit_note_refusal(node->serve->admit, node->now);
    }
    return refuses;
}

struct admit_request *node_admission_add(struct node *node, const struct node_member *member,
                                         const struct node_offer *offer)
{
    const struct admit_arrival arrival = {.route = *offer->route,
                                          .group = member->group,
                                          .request = *offer->request,
                                          .arrived = offer->arrived,
                                          .waited = offer->waited};
    struct admit_facts facts = facts_of(node, member, offer->request);
    facts.is_backed_up = net_server_is_backed_up(node->net, offer->route);
    return admit_add(node->serve->admit, arrival, &facts);
}

void node_admission_hold(struct node *node, struct admit_request *queued, struct admit_wait wait)
{
    admit_hold(node->serve->admit, &(struct admit_facts){.now = node->now, .queued = queued}, wait);
}

/* ---- Large replies ---- */

static enum admit_link link_of(const struct node *node, const struct net_route *route)
{
    if (net_server_has_lost(node->net, route)) {
        return ADMIT_LINK_LOST;
    }
    return net_server_is_backed_up(node->net, route) ? ADMIT_LINK_BACKED_UP : ADMIT_LINK_FREE;
}

void node_admission_watch_reply(struct node *node, const struct net_route *route,
                                kv_instant deadline)
{
    admit_note_reply(node->serve->admit, route, deadline, node->now);
    node->serve->uplink_at =
        kv_instant_min(node->serve->uplink_at, kv_instant_add(node->now, UPLINK_TICK_US));
}

/* [A32] Large replies are limited on a narrow uplink. */
void node_admission_tick_uplink(struct node *node)
{
    struct admit *admit = node->serve->admit;
    for (uint32_t i = admit_reply_count(admit); i-- > 0;) {
        admit_note_link(admit, i, link_of(node, admit_reply_route(admit, i)), node->now);
    }
    node->serve->uplink_at =
        admit_reply_count(admit) > 0 ? kv_instant_add(node->now, UPLINK_TICK_US) : KV_INSTANT_NEVER;
}

/* ---- Writes that have been ordered ---- */

static struct admit_window_time time_of(const struct node *node, kv_instant now)
{
    return (struct admit_window_time){now, node->load.slept_us, node->meter.sync_us};
}

static void note_logged(const struct node *node, const struct node_member *member)
{
    admit_note_logged(node->serve->admit, member->group, raft_last(order_raft(member->order)),
                      time_of(node, node->now));
}

uint64_t node_admission_take(struct node *node, const struct node_member *member,
                             const struct wire_request *request, uint64_t work)
{
    const struct admit_group_facts group = {.id = member->group,
                                            .is_paced = is_shared(member, request) &&
                                                        node_checkpoint_slows_writes(node, member)};
    member->serve->has_ordered = true;
    work = admit_note_ordered(node->serve->admit, group, request, work);
    if (admit_wants_index(node->serve->admit, member->group)) {
        note_logged(node, member);
    }
    return work;
}

/* [A21] The oracle answers a MOVE while its values are still on their way. Other commands do not
 * wait for this node's followers, which would cost throughput on narrow links. */
void node_admission_take_large(struct node *node, const struct node_member *member,
                               const struct admit_cost *cost, bool moves_values)
{
    struct admit_command command = {.id = cost->request->id, .group = member->group};
    if (moves_values) {
        command.others = kv_group_set_without(cost->request->destinations, member->group);
    }
    admit_large_take(node->serve->admit, command, cost, node->sync.usual_us, node->now);
}

void node_admission_follow_commits(const struct node *node, const struct node_member *member)
{
    struct admit *admit = node->serve->admit;
    const struct admit_awaited awaited = admit_awaited(admit, member->group);
    if (awaited.open_work == 0) {
        return;
    }
    const kv_index commit = raft_commit(order_raft(member->order));
    if (!leads(member)) {
        admit_note_deposed(admit, member->group);
    } else if (awaited.commit.value != 0 && awaited.commit.value <= commit.value) {
        admit_note_committed(admit, member->group, commit, time_of(node, node_clock()));
    }
}

void node_admission_follow_log(const struct node *node, const struct node_member *member)
{
    struct admit *admit = node->serve->admit;
    struct admit_awaited awaited = admit_awaited(admit, member->group);
    if (awaited.unmarked_work > 0) {
        note_logged(node, member);
    }
    if (awaited.open_work > 0) {
        node_admission_follow_commits(node, member);
        awaited = admit_awaited(admit, member->group);
    }
    if (awaited.delivery.value != 0 && order_has_delivered(member->order, awaited.delivery)) {
        admit_note_delivered(admit, member->group, node->now);
        awaited.delivery.value = 0;
    }
    member->serve->has_ordered = awaited.open_work > 0 || awaited.delivery.value != 0;
}

static bool is_pending_at(const struct node_member *member, kv_message_id id)
{
    const struct node_application *application = &member->application;
    return order_has_undelivered(member->order, id) ||
           (application->serve_ops != NULL &&
            application->serve_ops->has_pending(application->state, id));
}

static bool is_pending(struct node *node, struct admit_command command)
{
    bool is = node_waiters_timing(&node->waiters, command.group, command.id) != NULL;
    for (uint32_t i = 0; i < node->member_count && !is; i++) {
        const struct node_member *member = &node->members[i];
        is = kv_group_set_has(command.others, member->group) && is_pending_at(member, command.id);
    }
    return is;
}

void node_admission_follow_large(struct node *node)
{
    struct admit *admit = node->serve->admit;
    bool has_ended[ADMIT_LARGE_MAX] = {false};
    for (uint32_t i = 0; i < admit_large_count(admit); i++) {
        has_ended[i] = !is_pending(node, admit_large_command(admit, i));
    }
    admit_large_prune(admit, has_ended, node->now);
}
