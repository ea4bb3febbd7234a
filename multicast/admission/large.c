/* SPDX-License-Identifier: Apache-2.0 */
/* large: see the header. */
#include <sys/param.h>

#include "multicast/admission/admission_internal.h"

/* A command is large if it takes this much more than one copy. */
#define LARGE_BYTES (UINT64_C(32) * 1024)

/* A MOVE is large from this size of its values, because no window counts them. */
#define MOVED_BYTES 1024

/* The large commands that run may take this part of the queue's limit. */
#define QUEUE_PART 4

/* A command counts as stuck after this time, and the time for its bytes at this rate. While
 * commands are known to be slow, it gets this many times as long. */
#define STUCK_US           2000000
#define STUCK_BYTES_PER_US 20
#define STUCK_SLOW_TIMES   4

/* A command is expected to take at most this many times as long as the last one. */
#define NEEDED_TIMES 2

/* The target time of a command is a part of its caller's time, within these bounds, and the lower
 * one while callers run out of time. It is at least that of this many commits without load, and
 * this many times that of a command that ran alone. */
#define TARGET_PART    4
#define TARGET_US_MIN  500000
#define TARGET_US_MAX  1000000
#define TARGET_COMMITS 8
#define TARGET_TIMES   3

/* After this many late commands in a row, only COUNT_MIN may run. */
#define LATE_COUNT 2
#define COUNT_MIN  2

/* So many prompt commands in a row show that there is room above an exceeded limit. */
#define PROMPT_COUNT 64

/* Beyond this round trip, distance alone can make a link seem behind. */
#define NEAR_US 100000

/* That limit, and the order that prefers the newest, outlast their cause by this time. */
#define CALM_US 2000000

/* [A20] The source keeps a moved value until the target has logged its own copy. Commands that have
 * waited for each other are delivered in one iteration, so their keys count too. */
uint64_t admit_large_bytes(const struct admit *admit, struct admit_sizes sizes, kv_instant now)
{
    KV_ASSERT(sizes.groups > 0);
    const uint64_t bytes = sizes.logged_bytes * sizes.groups + 2 * sizes.moved_bytes +
                           (sizes.groups - 1) * sizes.reply_bytes;
    const bool is_large =
        bytes >= sizes.logged_bytes + LARGE_BYTES || sizes.moved_bytes >= MOVED_BYTES;
    const bool loads_uplink = /* [A32] large replies are limited on a narrow uplink */
        sizes.reply_bytes >= ADMIT_LARGE_REPLY_BYTES &&
        admit_uplink_writes_max(&admit->uplink, now) != 0;
    return (is_large ? bytes + sizes.work / 2 * sizes.groups : 0) +
           (loads_uplink ? sizes.reply_bytes : 0);
}

/* ---- The limit on their number (A33) ---- */

static bool is_at_limit(const struct admit_large *large)
{
    return large->count_max != 0 && large->count >= large->count_max;
}

static void begin_limit(struct admit_large *large, kv_instant now)
{
    KV_ASSERT(large->count_max == 0);
    large->count_max = COUNT_MIN;
    large->limited = now;
    large->grown = now;
}

bool admit_large_watches_links(const struct admit *admit)
{
    return admit->large.count_max == 0 && admit->large.count >= COUNT_MIN;
}

void admit_large_note_slow_links(struct admit *admit, kv_group_id group, kv_instant now)
{
    KV_ASSERT(admit_large_watches_links(admit));
    if (admit_window_of(admit, group)->distance_us < NEAR_US) {
        begin_limit(&admit->large, now);
    }
}

/* Commands that other groups have begun can exceed the limit (A5). The first of those are prompt
 * even if they overload the links, so an exceeded limit grows slowly until many have been. */
static bool may_grow(const struct admit_large *large, kv_instant now)
{
    return is_at_limit(large) &&
           (large->count == large->count_max || large->prompt_count >= PROMPT_COUNT ||
            now.us - large->grown.us > CALM_US);
}

/* A stuck command does not come here, because it says nothing about the load. */
static void adapt(struct admit_large *large, uint64_t target_us, kv_instant now)
{
    const bool is_late = large->took_us > target_us;
    const bool is_prompt = large->took_us < target_us / 2;
    const bool is_exceeded = large->count_max != 0 && large->count > large->count_max;
    large->prompt_count = is_prompt && is_exceeded ? large->prompt_count + 1 : 0;
    large->late_count = is_late ? large->late_count + 1 : 0;
    if (large->count_max == 0 && large->late_count >= LATE_COUNT) {
        begin_limit(large, now);
    } else if (is_late && large->count_max > COUNT_MIN) {
        large->count_max--;
    } else if (is_prompt && may_grow(large, now)) {
        large->count_max++;
        large->grown = now;
    }
    KV_ASSERT(large->count_max == 0 || large->count_max >= COUNT_MIN);
}

static uint64_t target_us_of(const struct admit_large *large, uint64_t commit_us,
                             uint32_t budget_ms, kv_instant now)
{
    const uint64_t unloaded_us = MAX(TARGET_COMMITS * commit_us, TARGET_TIMES * large->alone_us);
    const bool is_patient = kv_instant_reached(large->newest_until, now);
    const uint64_t part_us = is_patient ? UINT64_C(1000) * budget_ms / TARGET_PART : 0;
    return MAX(MIN(MAX(part_us, TARGET_US_MIN), TARGET_US_MAX), unloaded_us);
}

/* ---- Commands that run ---- */

static bool is_running(const struct admit_large *large, kv_message_id id)
{
    for (uint32_t i = 0; i < large->count; i++) {
        if (kv_message_id_equal(large->running[i].command.id, id)) {
            return true;
        }
    }
    return false;
}

void admit_large_take(struct admit *admit, struct admit_command command,
                      const struct admit_cost *cost, uint64_t sync_us, kv_instant now)
{
    struct admit_large *large = &admit->large;
    KV_ASSERT(cost->large_bytes > 0 && kv_message_id_equal(cost->request->id, command.id));
    if (large->count == ADMIT_LARGE_MAX || is_running(large, command.id)) {
        return;
    }
    const struct admit_window *window = admit_window_of(admit, command.group);
    const uint64_t commit_us = MIN(window->base_us, window->distance_us + 2 * sync_us);
    large->running[large->count] = (struct admit_running){
        .command = command,
        .is_alone = large->count == 0 && large->count_max == 0 &&
                    !admit_is_proposed(admit, command.group, cost->request),
        .bytes = cost->large_bytes,
        .target_us = target_us_of(large, commit_us, cost->request->budget_ms, now),
        .began = now};
    for (uint32_t i = 0; i < large->count; i++) {
        large->running[i].is_alone = false;
    }
    large->count++;
}

uint32_t admit_large_count(const struct admit *admit)
{
    return admit->large.count;
}

struct admit_command admit_large_command(const struct admit *admit, uint32_t i)
{
    KV_ASSERT(i < admit->large.count);
    return admit->large.running[i].command;
}

void admit_large_prune(struct admit *admit, const bool *has_ended, kv_instant now)
{
    struct admit_large *large = &admit->large;
    if (is_at_limit(large)) {
        large->limited = now;
    } else if (now.us - large->limited.us > CALM_US) {
        large->count_max = 0;
    }
    const uint64_t stuck_us = large->count_max != 0 ? STUCK_SLOW_TIMES * STUCK_US : STUCK_US;
    for (uint32_t i = large->count; i-- > 0;) {
        struct admit_running *running = &large->running[i];
        const uint64_t age_us = now.us - running->began.us;
        if (!has_ended[i] && age_us < stuck_us + running->bytes / STUCK_BYTES_PER_US) {
            continue;
        }
        large->took_us = age_us;
        if (has_ended[i] && running->is_alone) {
            large->alone_us = large->alone_us == 0 ? age_us : MIN(age_us, 2 * large->alone_us);
        }
        if (has_ended[i]) {
            adapt(large, running->target_us, now);
        }
        *running = large->running[--large->count];
    }
}

/* ---- Commands that wait ---- */

/* [A21, A32] One command may always run, whatever its size. */
static bool has_room(const struct admit *admit, kv_instant now)
{
    const struct admit_large *large = &admit->large;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < large->count; i++) {
        bytes += large->running[i].bytes;
    }
    const uint32_t leaving_max = admit_uplink_writes_max(&admit->uplink, now);
    const bool fills_uplink = leaving_max != 0 && large->count + admit->uplink.count >= leaving_max;
    return bytes < admit->bytes_max / QUEUE_PART && large->count < ADMIT_LARGE_MAX &&
           !is_at_limit(large) && !fills_uplink;
}

/* [A22] A large command waits for its groups' checkpoints. */
static bool is_stalled(const struct wire_request *request, kv_group_set stalled)
{
    return (request->destinations.bits & stalled.bits) != 0;
}

static struct admit_request *first_in(const struct admit *admit, uint32_t class_id)
{
    return admit_queue_first_held(admit->queue, class_id,
                                  (struct admit_wait){.reason = ADMIT_COPIES});
}

struct admit_request *admit_large_oldest(const struct admit *admit, kv_group_set stalled)
{
    struct admit_request *oldest = NULL;
    for (uint32_t g = 0; g < KV_GROUPS_MAX && admit->counts->by_reason[ADMIT_COPIES] > 0; g++) {
        struct admit_request *first = first_in(admit, g);
        if (first != NULL && !is_stalled(&first->arrival.request, stalled) &&
            (oldest == NULL || first->arrival.arrived.us < oldest->arrival.arrived.us)) {
            oldest = first;
        }
    }
    return oldest;
}

/* [A33] Narrow links limit the number of large commands. */
struct admit_request *admit_large_front(const struct admit *admit, kv_group_set stalled,
                                        kv_instant now)
{
    struct admit_request *oldest = admit_large_oldest(admit, stalled);
    if (oldest == NULL || kv_instant_reached(admit->large.newest_until, now)) {
        return oldest;
    }
    struct admit_request *newest = admit_queue_previous(oldest);
    return is_stalled(&newest->arrival.request, stalled) ? oldest : newest;
}

struct admit_request *admit_next_large(const struct admit *admit, kv_group_set stalled,
                                       kv_instant now)
{
    struct admit_request *next = admit_large_front(admit, stalled, now);
    /* [A22] A large command waits for its groups' checkpoints. */
    KV_ASSERT(next == NULL || !is_stalled(&next->arrival.request, stalled));
    return next != NULL && has_room(admit, now) ? next : NULL;
}

bool admit_large_holds(const struct admit *admit, const struct admit_facts *facts)
{
    const struct admit_cost *cost = facts->cost;
    KV_ASSERT(facts->is_write && !facts->is_exempt); /* [AD3] only new work waits */
    if (cost->large_bytes == 0 || cost->held_for == ADMIT_COPIES ||
        is_running(&admit->large, cost->request->id)) {
        return false;
    }
    return first_in(admit, facts->group.id.value) != NULL ||
           admit_large_oldest(admit, cost->stalled) != NULL ||
           is_stalled(cost->request, cost->stalled) || !has_room(admit, facts->now);
}

/* [A23] A large command takes much longer than the writes by which its expiry was set. It may wait
 * for half of its time, unless a newer one could use its turn. */
static bool would_be_late(const struct admit_large *large, const struct admit_arrival *arrival,
                          kv_instant now)
{
    uint64_t takes_us = large->took_us;
    for (uint32_t i = 0; i < large->count; i++) {
        takes_us = MAX(takes_us, now.us - large->running[i].began.us);
    }
    const uint64_t waited_us = now.us - arrival->arrived.us;
    const bool is_contested = now.us < large->newest_until.us && large->count > 0;
    const uint64_t needs_us =
        is_contested ? NEEDED_TIMES * large->took_us : MIN(NEEDED_TIMES * takes_us, waited_us);
    return now.us + needs_us > admit_deadline_of(arrival).us;
}

bool admit_large_maybe_drop(struct admit *admit, const struct admit_request *queued, bool is_lost,
                            kv_instant now)
{
    struct admit_large *large = &admit->large;
    KV_ASSERT(admit_held_for(queued) == ADMIT_COPIES);
    if (!is_lost && !would_be_late(large, &queued->arrival, now)) {
        return false;
    }
    if (large->count_max != 0 || admit_uplink_limits(&admit->uplink, now)) {
        /* [A33] Narrow links limit the number of large commands. */
        large->newest_until = kv_instant_add(now, CALM_US);
    }
    return true;
}
