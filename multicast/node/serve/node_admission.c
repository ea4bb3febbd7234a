/* SPDX-License-Identifier: Apache-2.0 */
/* node_admission: what happens when a request arrives. */
#include "multicast/node/serve/node_admission.h"

#include <sys/param.h>

#include "multicast/node/serve/serve_internal.h"
#include "multicast/order/order_offer.h"

/* The queue may take this part of the write buffer. */
#define BUFFER_PART 4

/* A window may take this part. When a checkpoint ends, a whole window of waiting writes begins at
 * once, and exceeds the limit on entries by that much. */
#define WINDOW_BUFFER_PART 8

/* A request is refused while some of its budget is left, besides the time until a delivery: a
 * tenth, and at least the last part, in which no client resends. But it may always wait for
 * half. */
#define MARGIN_PART 10
#define MARGIN_US   200000

/* A command on several groups waits for votes after its delivery. */
#define SHARED_LAGS 2

/* An answer may take so long on a connection that is backed up. */
#define BACKED_UP_US 1000000

/* A request that travels with large copies for other groups may be older than its budget says. */
#define COPY_BYTES_PER_US 10

/* A request that the application holds is refused only when its caller has gone. An earlier refusal
 * would look like overload, and the cause may end at the last moment. */
#define HELD_AFTER_US 500000

/* This many commands of other groups are remembered, which is a tenth of a second at full speed.
 * One that is forgotten waits like any other, until its group sends it again with its body. */
#define NAMED_MAX 8192

static uint64_t least_window(const struct node *node)
{
    return node->settings.window_work != 0 ? node->settings.window_work : NODE_WINDOW_WORK;
}

void node_admission_open(struct node *node)
{
    struct node_backlog *admission = &node->serve->admission;
    const uint64_t part = node->settings.memory_bytes / BUFFER_PART;
    admission->queue = node_queue_new();
    admission->counts = node_queue_counts(admission->queue);
    admission->bytes_max = part > NODE_QUEUE_BYTES_MIN ? part : NODE_QUEUE_BYTES_MIN;
    admission->read_work_max = NODE_TURN_READ_TIMES * least_window(node);
}

void node_admission_close(struct node_backlog *admission)
{
    node_queue_destroy(&admission->queue);
    kv_free(admission->named);
}

void node_admission_open_member(const struct node *node, struct node_member *member)
{
    node_window_init(&member->serve->window, least_window(node),
                     node->settings.memory_bytes / WINDOW_BUFFER_PART);
}

static uint64_t hash_of(kv_group_id group, kv_message_id id)
{
    const struct kv_message_key key = kv_message_key_of(id);
    return XXH3_64bits_withSeed(&key, sizeof key, group.value);
}

void node_admission_name(struct node_backlog *admission, kv_group_id group, kv_message_id id)
{
    const uint64_t hash = hash_of(group, id);
    if (admission->named == NULL) {
        admission->named = kv_alloc_zero(NAMED_MAX, sizeof *admission->named);
    }
    admission->named[hash % NAMED_MAX] = hash;
}

bool node_admission_is_named(const struct node *node, const struct node_member *member,
                             const struct wire_request *request)
{
    const uint64_t *named = node->serve->admission.named;
    if (named == NULL || request->destinations.bits == kv_group_set_of(member->group).bits) {
        return false;
    }
    const uint64_t hash = hash_of(member->group, request->id);
    return named[hash % NAMED_MAX] == hash;
}

bool node_admission_has_room(const struct node *node, const struct node_member *member)
{
    return !node_window_is_full(&member->serve->window) && member->slice.behind_since.us == 0 &&
           !node_checkpoint_slows_writes(node, member);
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

bool node_admission_may_hold(const struct node *node, const struct node_member *member,
                             const struct wire_request *request)
{
    return raft_role(order_raft(member->order)) == RAFT_LEADER &&
           !order_has_seen(member->order, request->id) &&
           !node_admission_is_named(node, member, request) && !is_urgent(member, request);
}

static uint64_t lag_of(const struct node_member *member, const struct wire_request *request)
{
    const bool is_shared = request->mode == WIRE_REQUEST_ORDERED &&
                           request->destinations.bits != kv_group_set_of(member->group).bits;
    return (is_shared ? SHARED_LAGS : 1) * member->serve->window.lag_us;
}

/* Waiting writes count only while a partner lags. Otherwise a stalled client would keep an old lag
 * in force, since only an ordered write measures it again. */
static bool is_busy(const struct node *node, const struct node_member *member)
{
    return member->serve->window.open > 0 ||
           (node->serve->admission.counts->waiting[member->group.value] > 0 &&
            order_offer_lags(member->order, kv_group_set_up_to(KV_GROUPS_MAX - 1), node->now));
}

/* [A30] Return the time that a write must have left. While requests are given up, one that is too
 * late would take the place of one that is not. An idle group takes any, and so measures again. */
static uint64_t needs_of(const struct node *node, const struct node_member *member,
                         const struct wire_request *request)
{
    const bool sheds = node->now.us < member->serve->window.sheds_until.us && is_busy(node, member);
    return sheds && request->mode == WIRE_REQUEST_ORDERED && request->budget_ms != 0
               ? lag_of(member, request)
               : 0;
}

/* [A29] A group cannot refuse what another has begun, so the slower one's backlog would only
 * grow. */
bool node_admission_awaits_partner(const struct node_member *member,
                                   const struct wire_request *request, kv_instant now)
{
    return now.us < member->serve->window.sheds_until.us && request->mode == WIRE_REQUEST_ORDERED &&
           request->body.size >= ORDER_BULKY_BYTES &&
           order_offer_lags(member->order,
                            kv_group_set_without(request->destinations, member->group), now);
}

/* Under load this function decodes nothing, so that refusing a request costs little beside
 * executing it. */
bool node_admission_holds_write(const struct node *node, const struct node_member *member,
                                const struct net_route *route, const struct wire_request *request)
{
    const struct node_backlog *admission = &node->serve->admission;
    const bool waits =
        admission->counts->waiting[member->group.value] > 0 ||
        (admission->disk_pages > 0 && admission->counts->aside[member->group.value] > 0) ||
        !node_admission_has_room(node, member) ||
        node_fetch_is_cold(&member->application, request->body) ||
        net_server_is_backed_up(node->net, route) ||
        needs_of(node, member, request) > UINT64_C(1000) * request->budget_ms ||
        node_admission_awaits_partner(member, request, node->now);
    return waits && node_admission_may_hold(node, member, request);
}

struct node_window_time node_admission_time(const struct node *node, kv_instant now)
{
    return (struct node_window_time){now, node->load.slept_us, node->meter.sync_us};
}

void node_admission_mark(const struct node *node, struct node_member *member)
{
    node_window_mark(&member->serve->window, raft_last(order_raft(member->order)),
                     node_admission_time(node, node->now));
}

uint64_t node_admission_take(struct node *node, struct node_member *member,
                             const struct wire_request *request, uint64_t work)
{
    work += (uint64_t)(kv_group_set_count(request->destinations) - 1) * NODE_PARTNER_WORK;
    /* [A5] Light writers need the room, unless the links are the limit. */
    if (!node_admission_is_named(node, member, request) ||
        (request->body.size >= ORDER_BULKY_BYTES && !node_checkpoint_slows_writes(node, member))) {
        node_window_take(&member->serve->window, work);
    }
    if (node_window_wants_mark(&member->serve->window)) {
        node_admission_mark(node, member);
    }
    return work;
}

/* A request is refused as late as its client still learns of that in time. Any earlier refusal
 * would let later requests overtake it, and a deep pipeline that is merely slow would fail. */
static kv_instant expiry_of(const struct node *node, const struct node_member *member,
                            const struct node_arrival *arrival)
{
    const struct wire_request *request = &arrival->request;
    if (request->budget_ms == 0 || request->budget_ms == UINT32_MAX) {
        return KV_INSTANT_NEVER;
    }
    const uint64_t budget_us = UINT64_C(1000) * request->budget_ms;
    const uint64_t others = (uint64_t)(kv_group_set_count(request->destinations) - 1);
    const uint64_t copies_bytes = request->body.size * others;
    const uint64_t copies_us =
        copies_bytes >= NODE_HEAVY_BYTES ? copies_bytes / COPY_BYTES_PER_US : 0;
    const uint64_t answer_us =
        net_server_is_backed_up(node->net, &arrival->route) ? BACKED_UP_US : 0;
    const uint64_t margin_us =
        MAX(budget_us / MARGIN_PART, MARGIN_US) + lag_of(member, request) + copies_us + answer_us;
    const uint64_t needs_us = MIN(needs_of(node, member, request), budget_us);
    const uint64_t kept_us = MAX(MIN(margin_us, budget_us / 2), needs_us);
    return kv_instant_add(arrival->arrived, budget_us - kept_us);
}

struct node_queued *node_admission_add(struct node *node, const struct node_member *member,
                                       const struct net_route *route,
                                       const struct wire_request *request, kv_instant arrived)
{
    struct node_arrival arrival = {
        .route = *route, .group = member->group, .request = *request, .arrived = arrived};
    arrival.expires = expiry_of(node, member, &arrival);
    return node_queue_add(node->serve->admission.queue, &arrival);
}

void node_admission_set_aside(struct node *node, struct node_queued *queued, uint64_t cause)
{
    if (node_cause_is_line(cause)) {
        node_lines_hold(node, queued, cause);
        return;
    }
    const struct node_arrival *arrival = &queued->arrival;
    const bool was_aside = queued->was_aside;
    node_queue_step_aside(node->serve->admission.queue, queued, cause);
    if (cause == NODE_CAUSE_HEAVY) {
        queued->was_aside = was_aside; /* this wait is a sign of load */
    } else if (cause != NODE_CAUSE_PAUSE && arrival->expires.us != 0 &&
               arrival->expires.us != KV_INSTANT_NEVER.us) {
        node_queue_postpone(node->serve->admission.queue, queued,
                            kv_instant_add(node_deadline_of(arrival), HELD_AFTER_US));
    }
}
