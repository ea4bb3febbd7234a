/* SPDX-License-Identifier: Apache-2.0 */
/* node_admission_turn: takes requests from the queue, and begins or refuses them. */
#include "multicast/node/serve/serve_internal.h"

/* A client that has not taken its answers is checked again after this time. */
#define REST_US       1000

#define CROWD_LOOK_US 4000

/* A refused command on several groups is kept while another group may still begin it, at most for a
 * second, and then for this time, in which that group says so. */
#define KEPT_US   500000

#define SECOND_US 1000000

/* A connection is light if its backlog fits so many times into what is left of the allowance. So
 * the heavier ones stop early, and leave the rest to the lighter. */
#define LIGHT_TIMES 8

/* One turn passes over at most this many heavy connections in a lane. */
#define PASSED_MAX 4

/* Requests that wait for the disk are polled this often. One of them, and all together, may wait
 * for this many pages. After a second's rounds without progress, a request goes on anyway. */
#define DISK_POLL_US        250
#define DISK_READ_PAGES_MAX 128
#define DISK_PAGES_MAX      512
#define DISK_ROUNDS_MAX     (SECOND_US / DISK_POLL_US)
#define DISK_PAGE_WORK      4096
#define CAUSE_DISK          1

/* A stale read waits for this cause, plus the number of its group, while commands wait for a
 * slice. */
#define CAUSE_SLICE 2

static bool leads(const struct node_member *member)
{
    return raft_role(order_raft(member->order)) == RAFT_LEADER;
}

static void note_wait(struct node *node, const struct node_queued *queued)
{
    const uint64_t waited_us = queued->was_aside ? 0 : node->now.us - queued->arrival.arrived.us;
    uint64_t *longest_us = &node->serve->admission.longest_wait_us[0];
    *longest_us = waited_us > *longest_us ? waited_us : *longest_us;
}

/* [AD1] A client counts refusals, to prove that a write was not executed. */
static void answer_copies(struct node *node, const struct node_queued *queued,
                          enum wire_outcome outcome)
{
    const struct node_arrival *arrival = &queued->arrival;
    for (uint32_t i = 0; i < queued->copies; i++) {
        node_answer_outcome(node, &arrival->route, arrival->group, arrival->request.id, outcome);
    }
    node->serve->admission.refusals +=
        outcome == WIRE_OUTCOME_BUSY && !queued->was_aside ? queued->copies : 0;
    if (queued->copies > 0) {
        note_wait(node, queued);
    }
}

static void refuse(struct node *node, struct node_queued *queued, enum wire_outcome outcome)
{
    answer_copies(node, queued, outcome);
    node_queue_remove(node->serve->admission.queue, queued);
}

static bool is_recalled(const struct node_queued *queued)
{
    return queued->arrival.expires.us == 0;
}

/* Without the body, a group that has begun the command would stall until the client resends. */
static void give_up(struct node *node, struct node_queued *queued)
{
    struct node_member *member = node_member_of(node, queued->arrival.group);
    if (member != NULL && queued->copies > 0 && !queued->was_aside && !is_recalled(queued) &&
        queued->arrival.request.mode == WIRE_REQUEST_ORDERED &&
        !net_server_is_backed_up(node->net, &queued->arrival.route)) {
        member->serve->window.sheds_until = kv_instant_add(node->now, SECOND_US);
    }
    if (queued->copies == 0 || is_recalled(queued) ||
        kv_group_set_count(queued->arrival.request.destinations) < 2) {
        refuse(node, queued, WIRE_OUTCOME_BUSY);
        return;
    }
    const kv_instant latest =
        kv_instant_min(node_deadline_of(&queued->arrival), kv_instant_add(node->now, SECOND_US));
    const kv_instant begins_by = latest.us > node->now.us ? latest : node->now;
    answer_copies(node, queued, WIRE_OUTCOME_BUSY);
    node_queue_keep(node->serve->admission.queue, queued, kv_instant_add(begins_by, KEPT_US));
}

/* [AD2] Return the replica that is to serve the request, or NULL if the request has been
 * refused. */
static struct node_member *member_for(struct node *node, struct node_queued *queued)
{
    struct node_member *member = node_member_of(node, queued->arrival.group);
    if (member == NULL) {
        refuse(node, queued, WIRE_OUTCOME_WRONG_GROUP);
    } else if (kv_instant_reached(queued->arrival.expires, node->now) ||
               kv_instant_reached(node_deadline_of(&queued->arrival), node->now) ||
               net_server_has_lost(node->net, &queued->arrival.route)) {
        give_up(node, queued);
        return NULL;
    }
    return member;
}

/* ---- Waiting for the client or the disk ---- */

static void rest(struct node_backlog *admission, struct node_queued *queued)
{
    node_queue_rest(admission->queue, queued);
    const bool is_write = queued->arrival.request.mode == WIRE_REQUEST_ORDERED;
    admission->writes_rest |= is_write;
    admission->reads_rest |= !is_write;
}

/* [A19] Return whether the request has to wait. While the disk is busy, its connection rests, so
 * that connections take turns at the disk too. */
static bool maybe_await_disk(struct node *node, const struct node_member *member,
                             struct node_queued *queued)
{
    struct node_backlog *admission = &node->serve->admission;
    struct kv_fetch_progress *progress = &queued->fetched;
    const kv_slice body = queued->arrival.request.body;
    if (progress->rounds >= DISK_ROUNDS_MAX ||
        (!queued->was_aside && !node_fetch_is_due(&member->application, body))) {
        return false;
    }
    const bool has_room = admission->disk_pages < DISK_PAGES_MAX;
    const uint32_t missing =
        node_fetch_round(&member->application, body, progress, has_room ? DISK_READ_PAGES_MAX : 0);
    if (missing == 0) {
        return false;
    }
    admission->read_work += NODE_READ_WORK + body.size;
    if (!has_room && queued->was_aside && queued->arrival.request.mode == WIRE_REQUEST_ORDERED) {
        /* Later writes look for this one there. */
        node_queue_step_aside(admission->queue, queued, CAUSE_DISK);
        return true;
    }
    if (!has_room) {
        rest(admission, queued);
        return true;
    }
    if (admission->disk_pages == 0) {
        admission->disk_at = kv_instant_add(node->now, DISK_POLL_US);
    }
    admission->disk_pages += missing;
    note_wait(node, queued);
    node_queue_charge(queued, (uint64_t)missing * DISK_PAGE_WORK);
    node_queue_step_aside(admission->queue, queued, CAUSE_DISK);
    return true;
}

/* [A9] The answer to a request would only take memory while its client does not read. */
static bool maybe_postpone(struct node *node, const struct node_member *member,
                           struct node_queued *queued)
{
    if (net_server_is_backed_up(node->net, &queued->arrival.route) ||
        node_admission_awaits_partner(member, &queued->arrival.request, node->now)) {
        rest(&node->serve->admission, queued);
        return true;
    }
    return maybe_await_disk(node, member, queued);
}

static void maybe_poll_disk(struct node *node)
{
    struct node_backlog *admission = &node->serve->admission;
    if (admission->disk_pages == 0 || !kv_instant_reached(admission->disk_at, node->now)) {
        return;
    }
    admission->disk_pages = 0;
    for (uint32_t lane = 0; lane <= NODE_LANE_READS; lane++) {
        if (admission->counts->aside[lane] > 0) {
            node_queue_resume(admission->queue, lane, CAUSE_DISK);
        }
    }
}

static bool has_crowd(const struct node_backlog *admission)
{
    return admission->crowd.count > 0 || admission->crowd_waits;
}

/* [A32] A look may ask the kernel about each connection, so not every turn has one. */
static void maybe_look_at_crowd(struct node *node)
{
    struct node_backlog *admission = &node->serve->admission;
    struct node_crowd *crowd = &admission->crowd;
    if (!has_crowd(admission) || !kv_instant_reached(admission->crowd_at, node->now)) {
        return;
    }
    admission->crowd_at = kv_instant_add(node->now, CROWD_LOOK_US);
    for (uint32_t i = crowd->count; i > 0; i--) {
        const struct net_route *route = &crowd->replies[i - 1].route;
        const enum node_crowd_link link = net_server_has_lost(node->net, route) ? NODE_CROWD_LOST
                                          : net_server_is_backed_up(node->net, route)
                                              ? NODE_CROWD_BACKED_UP
                                              : NODE_CROWD_FREE;
        node_crowd_look(crowd, i - 1, link, node->now);
    }
    admission->crowd_waits = false;
    const uint64_t first = node->now.us / CROWD_LOOK_US; /* The groups take turns. */
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[(first + i) % node->member_count];
        node_reads_serve_crowded(node, member);
        admission->crowd_waits |= member->serve->reads_crowded > 0;
    }
}

/* ---- Writes ---- */

/* Offer the copies of a write one after the other, until one is taken. */
static struct node_fate offer_write(struct node *node, struct node_member *member,
                                    struct node_queued *queued)
{
    const struct node_arrival *arrival = &queued->arrival;
    struct node_fate fate;
    do {
        fate = node_on_ordered(node, member, &arrival->route, &arrival->request, arrival->arrived);
    } while (fate.kind == NODE_FATE_REFUSED && --queued->copies > 0);
    return fate;
}

static void begin_write(struct node *node, struct node_queued *queued)
{
    struct node_member *member = member_for(node, queued);
    if (member == NULL) {
        return;
    }
    node->meter.was_aside = queued->was_aside;
    const struct node_fate fate = offer_write(node, member, queued);
    node->meter.was_aside = false;
    if (fate.kind == NODE_FATE_PAUSED) {
        node_admission_set_aside(node, queued, fate.cause);
        return;
    }
    note_wait(node, queued);
    node_queue_finish(node->serve->admission.queue, queued, fate.work);
}

/* [AD1] A kept request is not a copy from the client, but what the other group's SOFT would bring.
 * So it gets no further refusal. */
static struct node_fate offer_kept(struct node *node, struct node_member *member,
                                   const struct node_arrival *arrival)
{
    const struct net_route nowhere = {.version = arrival->route.version,
                                      .user = arrival->route.user};
    const struct node_fate fate =
        node_on_ordered(node, member, &nowhere, &arrival->request, arrival->arrived);
    if (order_has_seen(member->order, arrival->request.id)) {
        (void)node_waiters_add(&node->waiters, member->group, arrival->request.id, &arrival->route);
    }
    return fate;
}

void node_admission_on_proposal(struct node *node, struct node_member *member, kv_message_id id)
{
    struct node_backlog *admission = &node->serve->admission;
    if (!leads(member) || order_has_seen(member->order, id)) {
        return;
    }
    node_admission_name(admission, member->group, id);
    struct node_queued *queued = node_queue_find_write(admission->queue, member->group, id);
    /* The command is begun whether or not its caller waits, unless its user has changed. */
    if (queued != NULL && !is_recalled(queued) &&
        node_admission_is_named(node, member, &queued->arrival.request)) {
        const struct node_fate fate = queued->copies == 0
                                          ? offer_kept(node, member, &queued->arrival)
                                          : offer_write(node, member, queued);
        KV_ASSERT(fate.kind != NODE_FATE_PAUSED); /* AD3 */
        node_queue_remove(admission->queue, queued);
    }
}

/* A replica that does not lead releases all its requests, so that their clients are told so. */
static bool has_room(const struct node *node, const struct node_member *member)
{
    return member == NULL || !leads(member) || node_admission_has_room(node, member);
}

/* Return whether requests that are aside go on, although the application has not said so. */
static bool may_resume(const struct node *node, const struct node_member *member)
{
    const struct node_application *application = &member->application;
    return !leads(member) || (node_queue_has_aside(node->serve->admission.queue,
                                                   member->group.value, NODE_CAUSE_PAUSE) &&
                              !application->serve_ops->pauses(application->state));
}

static void follow_commits(const struct node *node, struct node_member *member)
{
    if (member->serve->window.open == 0) {
        return;
    }
    const kv_index commit = raft_commit(order_raft(member->order));
    if (!leads(member)) {
        node_window_forget(&member->serve->window);
    } else if (node_window_awaits(&member->serve->window, commit)) {
        node_window_commit(&member->serve->window, commit, node_admission_time(node, node_clock()));
    }
}

/* [A25] An earlier write of the same client may have the same key, whose page has just arrived. */
static bool maybe_follow_cold_write(struct node_queue *queue, struct node_queued *queued)
{
    const kv_message_id id = queued->arrival.request.id;
    const struct node_queued *first =
        node_queue_first_aside(queue, queued->arrival.group.value, CAUSE_DISK);
    if (first == NULL || kv_session_is_none(id.session)) {
        return false;
    }
    const struct node_queued *other = first;
    do {
        other = node_queue_previous(other);
        const kv_message_id earlier = other->arrival.request.id;
        if (kv_timestamp_compare(earlier.session.registered, id.session.registered) == 0 &&
            earlier.sequence < id.sequence) {
            node_queue_charge(queued, NODE_REQUEST_WORK + queued->arrival.request.body.size);
            node_queue_step_aside(queue, queued, CAUSE_DISK);
            return true;
        }
    } while (other != first);
    return false;
}

/* [A25] A write whose pages are missing would hold up its group once it was ordered. */
static void offer_next(struct node *node, const struct node_member *member,
                       struct node_queued *queued)
{
    if (member == NULL || !node_admission_may_hold(node, member, &queued->arrival.request) ||
        !(maybe_postpone(node, member, queued) ||
          maybe_follow_cold_write(node->serve->admission.queue, queued))) {
        begin_write(node, queued);
    }
}

/* [A24] The checkpoint holds back writes. Without any allowance the connections keep their order,
 * so that the one that has waited longest goes first when the next checkpoint begins. */
static void begin_light_writes(struct node *node, struct node_member *member)
{
    struct node_backlog *admission = &node->serve->admission;
    const struct node_window *window = &member->serve->window;
    for (uint32_t passed = 0; passed < PASSED_MAX && node->failure == STATUS_OK;) {
        const uint64_t light_bytes = node_checkpoint_allowance(node, member) / LIGHT_TIMES;
        if (admission->counts->waiting[member->group.value] == 0 || node_window_is_full(window) ||
            light_bytes < NODE_REQUEST_WORK) {
            return;
        }
        struct node_queued *queued = node_queue_next(admission->queue, member->group.value);
        if (queued == NULL) {
            return;
        }
        if (node_queue_rejoin(admission->queue, queued)) {
            continue; /* the backlog of its own connection decides */
        }
        if (node_queue_backlog_bytes(queued) <= light_bytes) {
            const uint64_t before = window->open;
            offer_next(node, member, queued);
            node_checkpoint_spend(member, window->open - before);
        } else {
            node_queue_charge(queued, NODE_QUANTUM_WORK); /* which ends its turn */
            passed++;
        }
    }
}

static void drain_lane(struct node *node, kv_group_id group)
{
    struct node_backlog *admission = &node->serve->admission;
    struct node_member *member = node_member_of(node, group);
    if (admission->counts->aside[group.value] > 0 && (member == NULL || !leads(member))) {
        node_queue_resume_all(admission->queue, group.value);
    } else if (admission->counts->aside[group.value] > 0 && may_resume(node, member)) {
        node_queue_resume(admission->queue, group.value, NODE_CAUSE_PAUSE);
    }
    if (member != NULL) {
        follow_commits(node, member);
    }
    while (admission->counts->waiting[group.value] > 0 && has_room(node, member) &&
           node->failure == STATUS_OK) {
        struct node_queued *queued = node_queue_next(admission->queue, group.value);
        if (queued == NULL) {
            break;
        }
        offer_next(node, member, queued);
    }
    if (member != NULL && admission->counts->waiting[group.value] > 0 &&
        node_checkpoint_slows_writes(node, member)) {
        begin_light_writes(node, member);
    }
}

void node_port_resume(const struct node_port *port, kv_timestamp cause)
{
    node_queue_resume(port->node->serve->admission.queue, port->member->group.value,
                      cause.clock.value);
}

static void begin_heavy_writes(struct node *node)
{
    struct node_heavy *heavy = &node->serve->admission.heavy;
    struct node_queued *queued;
    node_heavy_prune(node);
    while ((queued = node_heavy_late(node)) != NULL) {
        give_up(node, queued);
    }
    heavy->has_turn = true;
    while (node->failure == STATUS_OK && (queued = node_heavy_next(node)) != NULL) {
        begin_write(node, queued);
    }
    heavy->has_turn = false;
}

void node_admission_begin_writes(struct node *node)
{
    maybe_poll_disk(node);
    maybe_look_at_crowd(node);
    if (node->serve->admission.writes_rest) {
        node_queue_wake(node->serve->admission.queue);
        node->serve->admission.writes_rest = false;
    }
    if (node->serve->admission.counts->bytes == 0) {
        return;
    }
    begin_heavy_writes(node);
    node_lines_offer(node, begin_write);
    for (uint16_t g = 0; node->serve->admission.counts->bytes > 0 && g < KV_GROUPS_MAX; g++) {
        if (node->serve->admission.counts->waiting[g] > 0 ||
            node->serve->admission.counts->aside[g] > 0) {
            drain_lane(node, (kv_group_id){g});
        }
    }
}

/* ---- Reads ---- */

bool node_admission_has_reads(const struct node *node)
{
    return node->serve->admission.counts->waiting[NODE_LANE_READS] > 0;
}

static void run_read(struct node *node, struct node_queued *queued)
{
    struct node_backlog *admission = &node->serve->admission;
    const struct node_arrival *arrival = &queued->arrival;
    struct node_member *member = member_for(node, queued);
    if (member == NULL || maybe_postpone(node, member, queued)) {
        return;
    }
    const uint64_t before = admission->read_work;
    if (arrival->request.mode != WIRE_REQUEST_STALE) {
        node_read_resume(node, member, arrival);
    } else if (!node_on_stale_read(node, member, &arrival->route, &arrival->request,
                                   arrival->arrived)) {
        admission->read_work += NODE_READ_WORK + arrival->request.body.size;
        node_queue_step_aside(admission->queue, queued, CAUSE_SLICE + member->group.value);
        return;
    }
    note_wait(node, queued);
    node_queue_finish(admission->queue, queued, admission->read_work - before);
}

void node_admission_run_reads(struct node *node)
{
    struct node_backlog *admission = &node->serve->admission;
    if (admission->reads_rest) {
        node_queue_wake(admission->queue);
        admission->reads_rest = false;
    }
    while (admission->counts->waiting[NODE_LANE_READS] > 0 &&
           admission->read_work < admission->read_work_max && node->failure == STATUS_OK) {
        struct node_queued *queued = node_queue_next(admission->queue, NODE_LANE_READS);
        if (queued == NULL) {
            return;
        }
        run_read(node, queued);
    }
}

/* ---- The end of a turn ---- */

static void shed(struct node *node)
{
    struct node_backlog *admission = &node->serve->admission;
    struct node_queued *queued;
    while ((queued = node_queue_expired(admission->queue, node->now)) != NULL) {
        give_up(node, queued);
    }
    while (admission->counts->bytes > admission->bytes_max) {
        refuse(node, node_queue_heaviest(admission->queue), WIRE_OUTCOME_BUSY);
    }
}

void node_admission_end_second(struct node *node)
{
    struct node_backlog *admission = &node->serve->admission;
    if (admission->longest_wait_us[0] < NODE_QUEUE_SLOW_US) {
        admission->slow_since = (kv_instant){0};
    } else if (admission->slow_since.us == 0) {
        admission->slow_since = node->now;
    }
    admission->longest_wait_us[1] = admission->longest_wait_us[0];
    admission->longest_wait_us[0] = 0;
    /* Heavy commands load the links after their commit, when no window counts them any more. */
    const bool is_loaded = admission->heavy.count > 0 || admission->counts->bytes > 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_window *window = &node->members[i].serve->window;
        if (!is_loaded || window->distance_us == 0 || node->round_trip_us < window->distance_us) {
            node_window_note_distance(window, node->round_trip_us);
        }
    }
}

/* Commands that wait for a slice are neither in a window nor among the changed rows. */
static void settle_copies(struct node *node)
{
    uint64_t open = 0;
    for (uint32_t i = 0; i < node->member_count; i++) {
        if (node->members[i].slice.lag > 0) {
            return;
        }
        open += node->members[i].serve->window.open;
    }
    node_space_settle_copies(node, open + node_buffer_changed_bytes(node));
}

void node_admission_end_turn(struct node *node)
{
    struct node_backlog *admission = &node->serve->admission;
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        if (member->serve->window.unmarked > 0) {
            node_admission_mark(node, member);
        }
        follow_commits(node, member);
        if (member->serve->window.probe.value != 0 &&
            order_has_delivered(member->order, member->serve->window.probe)) {
            node_window_deliver(&member->serve->window, node->now);
        }
        if (admission->counts->aside[NODE_LANE_READS] > 0 && member->slice.lag == 0) {
            node_queue_resume(admission->queue, NODE_LANE_READS, CAUSE_SLICE + member->group.value);
        }
    }
    if (admission->counts->bytes > 0) {
        node_lines_offer(node, begin_write); /* before the next arrivals can take their room */
        shed(node);
    }
    if (admission->heavy.count > 0) {
        node_heavy_prune(node);
    }
    if (node_space_owes_much(node)) {
        settle_copies(node);
    }
    admission->reads_left = admission->read_work >= admission->read_work_max;
    admission->read_work = 0;
}

bool node_admission_has_backlog(const struct node *node)
{
    return node->serve->admission.counts->bytes > 0;
}

struct node_queue_facts node_admission_facts(const struct node *node)
{
    const struct node_backlog *admission = &node->serve->admission;
    return (struct node_queue_facts){
        .bytes = admission->counts->bytes,
        .refusals = admission->refusals,
        .limit = admission->slow_since.us == 0 ? NULL : node_limit_name(&admission->limit),
        .delay_us = admission->longest_wait_us[1],
        .lasted_us = admission->slow_since.us == 0 ? 0 : node->now.us - admission->slow_since.us};
}

static kv_instant queue_deadline(const struct node *node)
{
    const struct node_backlog *admission = &node->serve->admission;
    const struct node_queue_counts *counts = admission->counts;
    if (counts->bytes == 0) {
        return KV_INSTANT_NEVER;
    }
    if (counts->waiting[NODE_LANE_READS] > 0 && (admission->reads_left || !admission->reads_rest)) {
        return node->now;
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_member *member = &node->members[i];
        if ((counts->waiting[member->group.value] > 0 && !admission->writes_rest &&
             has_room(node, member)) ||
            (counts->aside[member->group.value] > 0 && may_resume(node, member))) {
            return node->now;
        }
    }
    if (node_heavy_next(node) != NULL) {
        return node->now;
    }
    if (admission->disk_pages > 0) {
        return admission->disk_at;
    }
    return kv_instant_add(
        node->now, admission->reads_rest || admission->writes_rest ? REST_US : NODE_QUEUE_TICK_US);
}

kv_instant node_admission_deadline(const struct node *node)
{
    const struct node_backlog *admission = &node->serve->admission;
    const kv_instant deadline = queue_deadline(node);
    return has_crowd(admission) ? kv_instant_min(deadline, admission->crowd_at) : deadline;
}
