/* SPDX-License-Identifier: Apache-2.0 */
/* admission: how requests enter and leave the queue, and the figures about that. */
#include <sys/param.h>

#include "multicast/admission/admission_internal.h"

/* The queue may take this part of the write buffer. */
#define BUFFER_PART 4

/* A window may take this part. When a checkpoint ends, a whole window of waiting writes begins at
 * once, and exceeds the limit on entries by that much. */
#define WINDOW_BUFFER_PART 8

/* The reads of an iteration do the work of this many least windows, which takes a few
 * milliseconds. */
#define ITERATION_READ_TIMES 2

/* A page that is requested from the disk counts as this work of its connection. */
#define PAGE_WORK 4096

/* A write that waits for a lock or its first run is refused only when its caller has gone. An
 * earlier refusal would look like overload, and the wait may end at the last moment. */
#define LOCK_AFTER_US 500000

/* A refused command on several groups is kept while another group may still begin it, at most for a
 * second, and then for this time, in which that group says so. */
#define KEPT_US 500000

/* A queue counts as lasting while some request waits this long in every second. */
#define SLOW_US 100000

const struct admit_reason_row admit_reasons[ADMIT_REASONS] = {
#define X(NAME, name, scope, is_overload) {name, ADMIT_SCOPE_##scope, is_overload},
    ADMIT_REASON_MAP(X)
#undef X
};

struct admit *admit_new(struct admit_settings settings)
{
    struct admit *admit = kv_alloc_zero(1, sizeof *admit);
    if (settings.window_work == 0) {
        settings.window_work = ADMIT_WINDOW_WORK;
    }
    admit->settings = settings;
    admit->queue = admit_queue_new();
    admit->counts = admit_queue_counts(admit->queue);
    admit->bytes_max = MAX(settings.buffer_bytes / BUFFER_PART, ADMIT_QUEUE_BYTES_MIN);
    admit->read_work_max = ITERATION_READ_TIMES * settings.window_work;
    return admit;
}

void admit_destroy(struct admit **admit)
{
    struct admit *closed = *admit;
    *admit = NULL;
    if (closed == NULL) {
        return;
    }
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        kv_free(closed->windows[g]);
    }
    admit_queue_destroy(&closed->queue);
    kv_free(closed->proposed);
    kv_free(closed);
}

void admit_open_group(struct admit *admit, kv_group_id group)
{
    KV_ASSERT(group.value < KV_GROUPS_MAX);
    if (admit->windows[group.value] == NULL) {
        admit->windows[group.value] = kv_alloc(sizeof(struct admit_window));
    }
    admit_window_init(admit->windows[group.value], admit->settings.window_work,
                      admit->settings.buffer_bytes / WINDOW_BUFFER_PART);
}

/* ---- Waiting ---- */

bool admit_shows_overload(const struct admit_request *queued)
{
    for (uint32_t left = queued->reasons; left != 0; left &= left - 1) {
        if (!admit_reasons[__builtin_ctz(left)].is_overload) {
            return false;
        }
    }
    return true;
}

static void note_wait(struct admit *admit, const struct admit_request *queued, kv_instant now)
{
    if (admit_shows_overload(queued)) {
        admit_note_delay(admit, now.us - queued->arrival.arrived.us);
    }
}

struct admit_request *admit_add(struct admit *admit, struct admit_arrival arrival,
                                const struct admit_facts *facts)
{
    KV_ASSERT(kv_group_equal(arrival.group, facts->group.id));
    KV_ASSERT(!facts->is_exempt); /* [AD3] only new work waits */
    arrival.expires = admit_expiry_of(admit, &arrival, facts);
    struct admit_request *queued = admit_queue_add(admit->queue, &arrival);
    if (queued->copies == 1) {
        admit_cause_enter(admit, queued, facts->now);
    }
    return queued;
}

void admit_note_returned(struct admit_request *queued)
{
    KV_ASSERT(!admit_is_write(queued));
    queued->reasons |= admit_bit_of(ADMIT_SLICE);
}

/* [A19, A25] A write that only follows another has taken its connection's turn too. */
static void charge_for_pages(struct admit *admit, const struct admit_facts *facts)
{
    struct admit_request *queued = facts->queued;
    if (facts->missing_pages == 0) {
        KV_ASSERT(admit_is_write(queued));
        admit_queue_charge(queued, ADMIT_REQUEST_WORK + queued->arrival.request.body.size);
    } else if (admit_pages_allowed(admit) > 0) {
        if (admit->disk_pages == 0) {
            admit->disk_at = kv_instant_add(facts->now, ADMIT_DISK_POLL_US);
        }
        admit->disk_pages += facts->missing_pages;
        note_wait(admit, queued, facts->now);
        admit_queue_charge(queued, (uint64_t)facts->missing_pages * PAGE_WORK);
    }
    KV_ASSERT(admit->disk_pages > 0); /* Otherwise no poll would resume the request. */
}

void admit_hold(struct admit *admit, const struct admit_facts *facts, struct admit_wait wait)
{
    struct admit_request *queued = facts->queued;
    const struct admit_arrival *arrival = &queued->arrival;
    KV_ASSERT(queued->copies > 0);
    KV_ASSERT(admit_reasons[wait.reason].scope != ADMIT_SCOPE_CLASS);
    if (facts->missing_pages > 0 || wait.reason == ADMIT_SLICE) {
        admit_note_read(admit, ADMIT_READ_WORK + arrival->request.body.size);
    }
    if (admit_reasons[wait.reason].scope == ADMIT_SCOPE_CONNECTION) {
        admit_queue_pause(admit->queue, queued);
        admit->classes[admit_class_of(arrival)].paused_by = wait.reason;
        admit->writes_paused |= admit_is_write(queued);
        admit->reads_paused |= !admit_is_write(queued);
        return;
    }
    admit_cause_settle(admit, queued, facts->now);
    if (wait.reason == ADMIT_PROCEDURE || wait.reason == ADMIT_THREAD) {
        admit_lines_hold(admit, queued, wait, facts->now);
        return;
    }
    if (wait.reason == ADMIT_PAGES) {
        charge_for_pages(admit, facts);
    }
    admit_queue_hold(admit->queue, queued, wait);
    if ((wait.reason == ADMIT_LOCK || wait.reason == ADMIT_RUN) && !admit_is_recalled(queued) &&
        arrival->expires.us != KV_INSTANT_NEVER.us) {
        admit_queue_postpone(admit->queue, queued,
                             kv_instant_add(admit_deadline_of(arrival), LOCK_AFTER_US));
    }
}

void admit_resume(struct admit *admit, uint32_t class_id, struct admit_wait wait, kv_instant now)
{
    KV_ASSERT(admit_reasons[wait.reason].scope == ADMIT_SCOPE_REQUEST);
    for (struct admit_request *queued = admit_queue_first_held(admit->queue, class_id, wait);
         queued != NULL; queued = TAILQ_NEXT(queued, in_share)) {
        admit_cause_settle(admit, queued, now);
    }
    admit_queue_resume(admit->queue, class_id, wait);
}

void admit_resume_all(struct admit *admit, uint32_t class_id)
{
    admit_queue_resume_all(admit->queue, class_id);
}

const struct admit_request *admit_find_write(const struct admit *admit, kv_group_id group,
                                             kv_message_id id)
{
    const struct admit_request *queued = admit_queue_find_write(admit->queue, group, id);
    return queued != NULL && queued->copies > 0 ? queued : NULL;
}

bool admit_has_resumed(const struct admit *admit, uint32_t class_id)
{
    return admit_queue_has_resumed(admit->queue, class_id);
}

/* ---- Leaving ---- */

void admit_finish(struct admit *admit, struct admit_request *queued, uint64_t work, kv_instant now)
{
    KV_ASSERT(admit_held_for(queued) != ADMIT_PROPOSAL); /* [AD1] a refused copy is never ordered */
    note_wait(admit, queued, now);
    admit_queue_finish(admit->queue, queued, work);
}

void admit_remove(struct admit *admit, struct admit_request *queued)
{
    KV_ASSERT(admit_is_write(queued));
    admit_queue_remove(admit->queue, queued);
}

static struct admit_refusal refuse_copies(struct admit *admit, const struct admit_request *queued,
                                          enum wire_outcome outcome, kv_instant now)
{
    const struct admit_arrival *arrival = &queued->arrival;
    KV_ASSERT(outcome != WIRE_OUTCOME_ANSWERED);
    if (outcome == WIRE_OUTCOME_BUSY && admit_shows_overload(queued)) {
        admit->refusals += queued->copies;
    }
    if (queued->copies > 0) {
        note_wait(admit, queued, now);
    }
    return (struct admit_refusal){arrival->route, arrival->group, arrival->request.id, outcome,
                                  queued->copies};
}

struct admit_refusal admit_refuse(struct admit *admit, struct admit_request *queued,
                                  enum wire_outcome outcome, kv_instant now)
{
    const struct admit_refusal refusal = refuse_copies(admit, queued, outcome, now);
    admit_queue_remove(admit->queue, queued);
    return refusal;
}

/* Without the body, a group that has begun the command would stall until the client resends. */
struct admit_refusal admit_give_up(struct admit *admit, const struct admit_facts *facts)
{
    struct admit_request *queued = facts->queued;
    KV_ASSERT(queued != NULL);
    const kv_instant in_a_second = kv_instant_add(facts->now, ADMIT_SECOND_US);
    const bool was_wanted = queued->copies > 0 && !admit_is_recalled(queued);
    if (was_wanted && admit_is_write(queued) && admit_shows_overload(queued) &&
        !facts->is_backed_up) {
        /* [A30] Refuse writes with too little time left, for a second. */
        admit_window_of(admit, queued->arrival.group)->sheds_until = in_a_second;
    }
    if (!was_wanted || kv_group_set_count(queued->arrival.request.destinations) < 2) {
        return admit_refuse(admit, queued, WIRE_OUTCOME_BUSY, facts->now);
    }
    const kv_instant latest = kv_instant_min(admit_deadline_of(&queued->arrival), in_a_second);
    const kv_instant begins_by = {MAX(latest.us, facts->now.us)};
    const struct admit_refusal refusal =
        refuse_copies(admit, queued, WIRE_OUTCOME_BUSY, facts->now);
    admit_cause_settle(admit, queued, facts->now);
    admit_queue_keep(admit->queue, queued, kv_instant_add(begins_by, KEPT_US));
    return refusal;
}

void admit_recall(struct admit *admit, const bool users[WIRE_USER_NUMBERS])
{
    admit_queue_recall(admit->queue, users, WIRE_USER_NUMBERS);
}

/* ---- Figures ---- */

const struct admit_counts *admit_counts(const struct admit *admit)
{
    return admit->counts;
}

struct admit_figures admit_figures(const struct admit *admit)
{
    return (struct admit_figures){.refusals = admit->refusals,
                                  .delay_us = admit->longest_wait_us[1],
                                  .slow_since = admit->slow_since,
                                  .awaits_pages = admit->disk_pages > 0,
                                  .congested_until = admit->uplink.limits_until};
}

bool admit_has_paused_connections(const struct admit *admit)
{
    return admit->counts->bytes > 0 && (admit->reads_paused || admit->writes_paused);
}

/* No read waits in the queue for the uplink, so the replies that are leaving show the delay. */
void admit_note_refusal(struct admit *admit, kv_instant now)
{
    KV_ASSERT(admit_uplink_holds(&admit->uplink, now));
    for (uint32_t i = 0; i < admit->uplink.count; i++) {
        admit_note_delay(admit, now.us - admit->uplink.replies[i].sent.us);
    }
    admit->refusals++;
}

void admit_note_delay(struct admit *admit, uint64_t waited_us)
{
    admit->longest_wait_us[0] = MAX(admit->longest_wait_us[0], waited_us);
}

void admit_end_second(struct admit *admit, uint64_t round_trip_us, kv_instant now)
{
    if (admit->longest_wait_us[0] < SLOW_US) {
        admit->slow_since = (kv_instant){0};
    } else if (admit->slow_since.us == 0) {
        admit->slow_since = now;
    }
    admit->longest_wait_us[1] = admit->longest_wait_us[0];
    admit->longest_wait_us[0] = 0;
    /* Large commands load the links after their commit, when no window counts them any more. */
    const bool is_loaded = admit->large.count > 0 || admit->counts->bytes > 0;
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        struct admit_window *window = admit->windows[g];
        if (window != NULL &&
            (!is_loaded || window->distance_us == 0 || round_trip_us < window->distance_us)) {
            admit_window_note_distance(window, round_trip_us);
        }
    }
}
