/* SPDX-License-Identifier: Apache-2.0 */
/* decide: decides whether a request begins, waits or is refused, and how long it may wait. Nothing
 * here changes any state. A request's budget is the time that its client will wait for the answer.
 * [docs/internals/protocol/admission.md]
 *
 * A1  A leader orders a write at once while its group's window has room and no other write waits.
 *     The write still waits in the queue while a checkpoint paces the group's writes [storage.md],
 *     or while committed commands wait for a slice of execution [execution.md].
 * A7  One iteration of the event loop runs reads until their work is ITERATION_READ_TIMES that of
 *     the least window (admission.c). Further reads wait. A read is never interrupted, so the last
 *     one may exceed that limit.
 * A13 A request is refused with BUSY when too little of its budget is left for an answer to arrive.
 *     That margin is a tenth of its budget (MARGIN_PART), but at least MARGIN_US. To this come the
 *     time that recent writes took until their delivery, SHARED_LAGS times for a write to several
 *     groups, and BACKED_UP_US if its connection is backed up (A9). A request may always wait for
 *     half of its budget. An earlier refusal would let a pipeline fail that is merely deep.
 * A19 A page fault would stop the whole event loop. So a read whose pages are not in memory
 *     [storage.md] requests up to ADMIT_REQUEST_PAGES_MAX of them, is held, and is checked again
 *     every ADMIT_DISK_POLL_US. Each page counts as PAGE_WORK of its connection's work. While
 *     ADMIT_DISK_PAGES_MAX pages are on their way, other such reads wait for their turn. After a
 *     second without progress, a read runs and takes its page faults.
 * A25 A write whose pages are not in memory waits for them like a read (A19), before it is ordered.
 *     Once ordered, it would hold up its group. Later writes of its client request their own pages,
 *     and then wait behind it, because they may have the same key. When the pages have come, these
 *     writes go first only while the group has room. The rest take their connection's turns again,
 *     or one cold write would carry a whole backlog past the other clients.
 * A30 A resend gets its old place (A12), so under overload resends would use the capacity and still
 *     be answered too late. So for a second after the queue has given up a write whose connection
 *     was not backed up, its group refuses at once any write that has less time left than recent
 *     writes took. A group with an empty window takes any write, and so measures that time again.
 *
 * Tests. tests/unit/admission/test_core.c, tests/unit/node/test_node_fetch.c,
 * tests/sim/scale/overload.sh */
#include <sys/param.h>

#include "multicast/admission/admission_internal.h"

/* A waiting request is refused shortly before its budget ends, so that the refusal arrives in time.
 * The margin is a tenth of the budget, and at least the final 200 ms, in which no client resends.
 * The group's current delay until a delivery is added to it. The margin never exceeds half of the
 * budget. */
#define MARGIN_PART 10
#define MARGIN_US   200000

/* A command on several groups also waits for votes, so the group's delay counts twice for it. */
#define SHARED_LAGS 2

/* The margin grows by this time if the connection has a backlog of unsent answers. */
#define BACKED_UP_US 1000000

static uint64_t lag_of(const struct admit *admit, const struct admit_facts *facts)
{
    return (facts->is_shared ? SHARED_LAGS : 1) * admit_window_of(admit, facts->group.id)->lag_us;
}

/* [admission.md, A30] Return the time that a write must have left to be accepted. This is zero
 * unless the group is shedding load. Then a write that would finish too late only displaces one
 * that could succeed. An idle group accepts every write, which lets it measure its delay again. */
static inline uint64_t needs_of(const struct admit *admit, const struct admit_facts *facts)
{
    const struct admit_window *window = admit_window_of(admit, facts->group.id);
    const bool sheds = facts->now.us < window->sheds_until.us && window->open > 0;
    return sheds && facts->is_write && facts->budget_ms != 0 ? lag_of(admit, facts) : 0;
}

/* [admission.md, A13] Return when a waiting request is refused: as late as possible, such that its
 * client still learns of it in time. An earlier refusal would let later requests overtake it, and
 * would fail a deep pipeline that is only slow. */
kv_instant admit_expiry_of(const struct admit *admit, const struct admit_arrival *arrival,
                           const struct admit_facts *facts)
{
    KV_ASSERT(facts->budget_ms == arrival->request.budget_ms);
    if (admit_deadline_of(arrival).us == KV_INSTANT_NEVER.us) {
        return KV_INSTANT_NEVER;
    }
    const uint64_t budget_us = UINT64_C(1000) * facts->budget_ms;
    const uint64_t answer_us = facts->is_backed_up ? BACKED_UP_US : 0;
    const uint64_t margin_us =
        MAX(budget_us / MARGIN_PART, MARGIN_US) + lag_of(admit, facts) + answer_us;
    const uint64_t needs_us = MIN(needs_of(admit, facts), budget_us);
    const uint64_t kept_us = MAX(MIN(margin_us, budget_us / 2), needs_us);
    KV_ASSERT(kept_us <= budget_us); /* [admission.h, AD2] no request begins after its deadline */
    return kv_instant_add(arrival->arrived, budget_us - kept_us);
}

/* [admission.h, AD2] Return whether a queued request must be given up. The deadline is checked as
 * well as `expires`, because a write that waits for a lock expires only after its deadline. */
static bool is_over(const struct admit_facts *facts)
{
    const struct admit_arrival *arrival = &facts->queued->arrival;
    return facts->is_lost || kv_instant_reached(arrival->expires, facts->now) ||
           kv_instant_reached(admit_deadline_of(arrival), facts->now);
}

/* [admission.md, A1, A7] Return the reason why a new request must wait, or ADMIT_NO_REASON. */
static enum admit_reason reason_of_class(const struct admit *admit, const struct admit_facts *facts)
{
    const struct admit_counts *counts = admit->counts;
    if (!facts->is_write) {
        const bool waits =
            counts->waiting[ADMIT_CLASS_READS] > 0 || admit->read_work >= admit->read_work_max;
        return waits ? ADMIT_TURN : ADMIT_NO_REASON;
    }
    const uint16_t class_id = facts->group.id.value;
    const bool may_follow_cold_write = admit->disk_pages > 0 && counts->held[class_id] > 0;
    if (counts->waiting[class_id] > 0 || may_follow_cold_write ||
        needs_of(admit, facts) > UINT64_C(1000) * facts->budget_ms) {
        return ADMIT_TURN;
    }
    return admit_obstacle_of(admit, facts->group);
}

/* [admission.md, A19] Return how a request waits for pages that are not in memory. Normally it is
 * held by itself (ADMIT_PAGES). If too many pages are being read, its whole connection pauses
 * (ADMIT_DISK), so that connections share the disk fairly. A write that was held before is always
 * held again, because later writes of its client look for it among the held ones (A25). */
static enum admit_reason reason_of_disk(const struct admit *admit, const struct admit_facts *facts)
{
    KV_ASSERT(facts->missing_pages > 0);
    const bool was_held =
        facts->is_write && facts->queued != NULL && !admit_shows_overload(facts->queued);
    return admit->disk_pages < ADMIT_DISK_PAGES_MAX || was_held ? ADMIT_PAGES : ADMIT_DISK;
}

/* [admission.md, A25] Return whether this write must wait behind an earlier one that is held for
 * its pages. Both may have the same key, so the later one must not overtake when the page
 * arrives. */
static bool follows_cold_write(const struct admit *admit, const struct admit_request *queued)
{
    KV_ASSERT(admit_is_write(queued));
    const kv_message_id id = queued->arrival.request.id;
    const struct admit_request *first = admit_queue_first_held(
        admit->queue, queued->arrival.group.value, (struct admit_wait){.reason = ADMIT_PAGES});
    if (first == NULL || kv_session_is_none(id.session)) {
        return false;
    }
    const struct admit_request *other = first;
    do {
        other = admit_queue_previous(other);
        if (admit_queue_is_older(other, queued)) {
            return true;
        }
    } while (other != first);
    return false;
}

static enum admit_reason reason_of(const struct admit *admit, const struct admit_facts *facts)
{
    if (facts->is_exempt) {
        return ADMIT_NO_REASON; /* [admission.h, AD3] only new work waits */
    }
    if (facts->is_backed_up || facts->is_lost) {
        /* [admission.md, A9] An answer that cannot be sent would only use memory. */
        return ADMIT_CONNECTION;
    }
    if (facts->missing_pages > 0) {
        return reason_of_disk(admit, facts);
    }
    if (facts->cost != NULL) {
        return facts->is_write && admit_large_holds(admit, facts) ? ADMIT_COPIES : ADMIT_NO_REASON;
    }
    if (facts->queued == NULL) {
        return reason_of_class(admit, facts);
    }
    return facts->is_write && follows_cold_write(admit, facts->queued) ? ADMIT_PAGES
                                                                       : ADMIT_NO_REASON;
}

/* [admission.md, A32] Return whether this read's large reply would overload the node's link. */
static bool exceeds_uplink(const struct admit *admit, const struct admit_facts *facts)
{
    return !facts->is_write && facts->cost->reply_bytes >= ADMIT_LARGE_REPLY_BYTES &&
           admit_uplink_holds(&admit->uplink, facts->now);
}

struct admit_decision admit_decide(const struct admit *admit, const struct admit_facts *facts)
{
    if ((facts->queued != NULL && is_over(facts)) ||
        (facts->cost != NULL && exceeds_uplink(admit, facts))) {
        return (struct admit_decision){.kind = ADMIT_REFUSE};
    }
    const enum admit_reason reason = reason_of(admit, facts);
    return (struct admit_decision){reason == ADMIT_NO_REASON ? ADMIT_BEGIN : ADMIT_WAIT, reason};
}
