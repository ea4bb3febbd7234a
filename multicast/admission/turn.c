/* SPDX-License-Identifier: Apache-2.0 */
/* turn: chooses the waiting requests that one iteration of the event loop takes, and computes when
 * the next one is due. [docs/internals/protocol/admission.md]
 *
 * A14 A waiting request is refused not only for its time (A13), but also when its connection has
 *     closed, or its user has changed. If the queue exceeds its limit (docs/limits.md), the
 *     connection with the most bytes loses its newest requests.
 * A24 While a checkpoint holds back writes [storage.md], each group has a small *allowance*, which
 *     each checkpoint of the node renews. A connection still gets its turn if its backlog in the
 *     class fits LIGHT_TIMES into what is left of that allowance. Other connections are passed
 *     over.
 *
 * Tests. tests/unit/admission/test_queue.c and tests/unit/admission/test_core.c for A14;
 * tests/unit/node/test_node_memory.c for A24 */
#include "multicast/admission/admission_internal.h"

/* A paused connection is checked again after this time. */
#define PAUSE_US 1000

/* While a checkpoint holds back writes, only light connections may use the small allowance that
 * remains. A connection is light if its backlog fits this many times into what is left of it.
 * Heavier connections therefore stop early, and leave the rest to lighter ones. */
#define LIGHT_TIMES 8

/* In its search for a light connection, one iteration skips at most this many others in a class. */
#define PASSED_MAX 4

/* [admission.md, A19] Return whether the request should keep waiting for its pages. After a second
 * of polls without progress, it runs anyway and takes the page faults. */
bool admit_awaits_pages(const struct admit_request *queued)
{
    return queued->fetched.rounds < ADMIT_SECOND_US / ADMIT_DISK_POLL_US;
}

uint32_t admit_pages_allowed(const struct admit *admit)
{
    return admit->disk_pages < ADMIT_DISK_PAGES_MAX ? ADMIT_REQUEST_PAGES_MAX : 0;
}

/* ---- Writes ---- */

void admit_begin_writes(struct admit *admit, kv_instant now)
{
    if (admit->disk_pages > 0 && kv_instant_reached(admit->disk_at, now)) {
        admit->disk_pages = 0;
        for (uint32_t class_id = 0; class_id <= ADMIT_CLASS_READS; class_id++) {
            if (admit->counts->held[class_id] > 0) {
                admit_resume(admit, class_id, (struct admit_wait){.reason = ADMIT_PAGES}, now);
            }
        }
        KV_ASSERT(admit->counts->by_reason[ADMIT_PAGES] == 0);
    }
    if (admit->writes_paused) {
        admit_queue_wake(admit->queue);
        admit->writes_paused = false;
    }
}

bool admit_has_room(const struct admit *admit, struct admit_group_facts group)
{
    return admit_obstacle_of(admit, group) == ADMIT_NO_REASON;
}

static struct admit_request *next_in(struct admit *admit, uint32_t class_id)
{
    KV_ASSERT(class_id <= ADMIT_CLASS_READS);
    return admit->counts->waiting[class_id] > 0 ? admit_queue_next(admit->queue, class_id) : NULL;
}

static struct admit_request *next_unless(struct admit *admit, uint32_t class_id,
                                         enum admit_reason obstacle, kv_instant now)
{
    struct admit_request *queued = obstacle == ADMIT_NO_REASON ? next_in(admit, class_id) : NULL;
    enum admit_reason reason = obstacle;
    if (admit->counts->waiting[class_id] == 0) {
        reason = ADMIT_NO_REASON;
    } else if (obstacle == ADMIT_NO_REASON) {
        reason = queued != NULL ? ADMIT_TURN : admit->classes[class_id].paused_by;
    }
    admit_cause_stop(admit, class_id, reason, now);
    return queued;
}

struct admit_request *admit_next_write(struct admit *admit, struct admit_group_facts group,
                                       kv_instant now)
{
    const enum admit_reason obstacle = admit_obstacle_of(admit, group);
    if (obstacle != ADMIT_NO_REASON) {
        admit_queue_rejoin_backlogs(admit->queue, group.id.value);
    }
    return next_unless(admit, group.id.value, obstacle, now);
}

struct admit_request *admit_next_misdirected(struct admit *admit, kv_group_id group)
{
    KV_ASSERT(group.value < KV_GROUPS_MAX);
    return next_in(admit, group.value);
}

/* Return the next write of a light connection, or NULL. If the allowance is used up, skip no
 * connection: they then keep their order, and the one that has waited longest goes first when the
 * next checkpoint begins. */
struct admit_request *admit_next_light_write(struct admit *admit, kv_group_id group,
                                             uint64_t allowance, uint32_t *passed)
{
    const uint64_t light_bytes = allowance / LIGHT_TIMES;
    KV_ASSERT(*passed <= PASSED_MAX);
    if (admit_window_is_full(admit_window_of(admit, group)) || light_bytes < ADMIT_REQUEST_WORK) {
        return NULL;
    }
    struct admit_request *queued;
    while (*passed < PASSED_MAX && (queued = next_in(admit, group.value)) != NULL) {
        if (admit_queue_rejoin(admit->queue, queued)) {
            /* The request is back in its own connection's backlog, and is judged by the size of
             * that. */
            continue;
        }
        if (admit_queue_backlog_bytes(queued) <= light_bytes) {
            return queued;
        }
        admit_queue_charge(queued, ADMIT_QUANTUM_WORK); /* This ends the connection's turn. */
        ++*passed;
    }
    return NULL;
}

/* ---- Reads ---- */

void admit_begin_reads(struct admit *admit)
{
    if (admit->reads_paused) {
        admit_queue_wake(admit->queue);
        admit->reads_paused = false;
    }
}

struct admit_request *admit_next_read(struct admit *admit, kv_instant now)
{
    const bool has_room = admit->read_work < admit->read_work_max;
    return next_unless(admit, ADMIT_CLASS_READS, has_room ? ADMIT_NO_REASON : ADMIT_TURN, now);
}

void admit_note_read(struct admit *admit, uint64_t work)
{
    admit->read_work += work;
}

uint64_t admit_read_work(const struct admit *admit)
{
    return admit->read_work;
}

/* ---- The end of an iteration ---- */

struct admit_request *admit_next_expired(struct admit *admit, kv_instant now)
{
    return admit_queue_expired(admit->queue, now);
}

struct admit_request *admit_next_excess(struct admit *admit)
{
    return admit->counts->bytes > admit->bytes_max ? admit_queue_heaviest(admit->queue) : NULL;
}

void admit_end_iteration(struct admit *admit)
{
    /* [admission.md, A14] The queue stays within its limit. */
    KV_ASSERT(admit->counts->bytes <= admit->bytes_max);
    admit->reads_left = admit->read_work >= admit->read_work_max;
    admit->read_work = 0;
}

kv_instant admit_deadline(const struct admit *admit, bool writes_have_room, kv_instant now)
{
    const struct admit_counts *counts = admit->counts;
    if (counts->bytes == 0) {
        return KV_INSTANT_NEVER;
    }
    if (counts->waiting[ADMIT_CLASS_READS] > 0 && (admit->reads_left || !admit->reads_paused)) {
        return now;
    }
    if (writes_have_room && !admit->writes_paused) {
        return now;
    }
    if (admit->disk_pages > 0) {
        return admit->disk_at;
    }
    const bool is_paused = admit->reads_paused || admit->writes_paused;
    return kv_instant_add(now, is_paused ? PAUSE_US : ADMIT_QUEUE_TICK_US);
}
