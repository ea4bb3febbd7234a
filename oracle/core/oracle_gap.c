/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_gap: see the header. */
#include <string.h>
#include <sys/param.h>

#include "oracle/core/oracle_internal.h"

/* [LG1] A fence is starved after this many refusals in a row, until it stays away this long. */
#define REFUSALS_MIN 3
#define STARVED_US   5000000

/* [LG3] A gap lasts this long at most, unless it is extended. The next one waits this many times as
 * long as it has lasted, and twice as long again for each earlier gap in vain, up to a limit. */
#define GAP_US_MAX   2000000
#define REST_TIMES   4
#define REST_US_MAX  60000000
#define FAILURES_MAX 3

/* [LG2] A LOCK can wait for a gap's next review if it then has this time left. */
#define ANSWER_US 1000000

/* [LG6] A lock is awaited until it is this many times as old as the one that opened the gap. The
 * limit is half a minute, and a little for a job to begin and end. */
#define AGE_TIMES  2
#define AGE_US_MAX 32000000

/* An extended gap judges the held LOCKs again this often, so each can wait nearly as long as its
 * caller allows. An extension looks at all waiters, so it adds at least as much. */
#define REVIEW_US 200000

static bool covers(const struct oracle_fence *fence, kv_slice key)
{
    if (fence->record >= ORACLE_FENCE_RANGE) {
        return wire_range_has((struct wire_range){kv_slice_of(fence->from, fence->from_size),
                                                  kv_slice_of(fence->to, fence->to_size)},
                              key);
    }
    if (fence->record == ORACLE_FENCE_TAGS) {
        return wire_has_tag(key);
    }
    return wire_bucket_of(fence->has_tags && wire_has_tag(key) ? wire_tag_of(key) : key) ==
           fence->record;
}

/* [LG2, LG6] Waiting LOCKs on the fence's keys stay in the queue during a gap. */
bool oracle_gap_holds_waiter(const struct oracle_gap *gap, kv_slice key, uint64_t deadline)
{
    const bool is_extended = gap->closes_at > gap->opened_at + GAP_US_MAX;
    return gap->is_open && covers(&gap->fence, key) &&
           (!is_extended || deadline >= gap->closes_at + ANSWER_US);
}

static bool is_open_for(const struct oracle_gap *gap, const struct oracle_fence *fence)
{
    return gap->is_open && memcmp(&gap->fence, fence, sizeof *fence) == 0;
}

uint64_t oracle_machine_gap_review(const struct machine *machine)
{
    const struct oracle_gap *gap = &((const struct oracle_machine *)machine->state)->wait_queue.gap;
    return gap->is_open ? gap->review_at : 0;
}

/* Return whether a lock that is held or awaited conflicts with this LOCK. */
static bool meets_lock(const struct oracle_wait_queue *queue, const struct wire_command *lock)
{
    for (uint32_t i = 0; i < lock->key_count; i++) {
        const struct oracle_key *key = oracle_keys_find(queue, lock->keys[i]);
        if (key == NULL) {
            continue;
        }
        const bool has_exclusive =
            key->leases[true] > 0 ||
            !TAILQ_EMPTY(&key->claims[ORACLE_CLAIM_LOCKS | ORACLE_CLAIM_WRITES]);
        const bool has_shared =
            key->leases[false] > 0 || !TAILQ_EMPTY(&key->claims[ORACLE_CLAIM_LOCKS]);
        if (has_exclusive || (has_shared && !lock->shared)) {
            return true;
        }
    }
    return false;
}

static bool outlasts_gap(const struct oracle_machine *machine, uint32_t budget_ms)
{
    return budget_ms == 0 || machine->leases.now + UINT64_C(1000) * budget_ms >=
                                 machine->wait_queue.gap.review_at + ANSWER_US;
}

/* [LG2, LG5] New LOCKs on the fence's keys are held back during a gap. */
bool oracle_machine_gap_holds(const struct machine *machine, const struct wire_command *command,
                              uint32_t budget_ms)
{
    const struct oracle_machine *oracle = machine->state;
    const struct oracle_gap *gap = &oracle->wait_queue.gap;
    bool is_covered = false;
    for (uint32_t i = 0; gap->is_open && command->op == WIRE_OP_LOCK && i < command->key_count;
         i++) {
        is_covered = is_covered || covers(&gap->fence, command->keys[i]);
    }
    if (!is_covered) {
        return false;
    }
    if (gap->is_strict) {
        return outlasts_gap(oracle, budget_ms) &&
               !(command->no_wait && meets_lock(&oracle->wait_queue, command));
    }
    const bool is_patient = budget_ms == 0 || UINT64_C(1000) * budget_ms >= GAP_US_MAX + ANSWER_US;
    return is_patient && !command->no_wait;
}

/* ---- Marks ---- */

static bool is_recent(const struct oracle_machine *machine,
                      const struct oracle_fence_record *record)
{
    return machine->leases.now - record->refused_at < STARVED_US;
}

static void unmark(struct oracle_gap *gap, struct oracle_lease *lease)
{
    if (lease->starved != NULL) {
        struct oracle_fence_record *record = &gap->records[lease->starved->record];
        KV_ASSERT(record->is_marked); /* [LG4] a marked record has exactly one lease */
        record->is_marked = false;
        kv_free(lease->starved);
        lease->starved = NULL;
    }
}

/* Return NULL if no lock is held on the fence's keys, or if there are too many keys to search. */
static struct oracle_lease *find_oldest(const struct oracle_wait_queue *queue,
                                        const struct oracle_fence *fence)
{
    struct oracle_lease *oldest = NULL;
    if (HASH_COUNT(queue->keys) > ORACLE_SEARCH_STEPS_MAX) {
        return NULL;
    }
    for (const struct oracle_key *key = queue->keys; key != NULL; key = key->hh.next) {
        const struct oracle_hold *hold = covers(fence, key->name) ? LIST_FIRST(&key->holds) : NULL;
        for (; hold != NULL; hold = LIST_NEXT(hold, link)) {
            if (hold->lease->held && (oldest == NULL || hold->lease->serial < oldest->serial)) {
                oldest = hold->lease;
            }
        }
    }
    return oldest;
}

/* [LG5, LG6] The fence of the open gap has been refused. `oldest` is the oldest lock on it. */
static void await_lock(struct oracle_machine *machine, const struct oracle_lease *oldest)
{
    struct oracle_gap *gap = &machine->wait_queue.gap;
    if (oldest->serial > gap->serial && !gap->is_strict) {
        gap->is_strict = true;
        gap->serial = machine->leases.serials;
    }
    gap->awaits_until = oldest->serial > gap->serial ? 0 : oldest->since + gap->age_us_max;
}

/* [LG1] Only the oldest lock opens a gap, so one that is held for good never delays the others. */
static void on_refusal(struct oracle_machine *machine, const struct oracle_fence *fence)
{
    struct oracle_gap *gap = &machine->wait_queue.gap;
    struct oracle_fence_record *record = &gap->records[fence->record];
    record->has_failed = record->has_failed && is_recent(machine, record);
    record->refusals = is_recent(machine, record) ? MIN(record->refusals + 1, REFUSALS_MIN) : 1;
    record->refused_at = machine->leases.now;
    if (record->refusals < REFUSALS_MIN || record->is_marked) {
        return;
    }
    struct oracle_lease *oldest = find_oldest(&machine->wait_queue, fence);
    if (oldest == NULL) {
        record->refusals = 0;
        return;
    }
    if (is_open_for(gap, fence)) {
        await_lock(machine, oldest);
    }
    unmark(gap, oldest);
    oldest->starved = kv_alloc(sizeof *fence);
    *oldest->starved = *fence;
    record->is_marked = true;
}

/* ---- Gaps ---- */

/* [LG2] The end of the marked lock opens the gap. */
void oracle_gap_on_lease_end(struct oracle_machine *machine, struct oracle_lease *lease)
{
    struct oracle_gap *gap = &machine->wait_queue.gap;
    const uint64_t now = machine->leases.now;
    if (lease->starved == NULL) {
        return;
    }
    const struct oracle_fence_record *record = &gap->records[lease->starved->record];
    if (!gap->is_open && now >= gap->next_at && record->refusals == REFUSALS_MIN &&
        is_recent(machine, record)) {
        gap->is_open = true;
        gap->fence = *lease->starved;
        gap->opened_at = now;
        gap->review_at = gap->closes_at = now + GAP_US_MAX;
        gap->age_us_max = MIN(AGE_TIMES * (now - lease->since), AGE_US_MAX);
        /* [LG7] An extension must not cost a holder its lock. */
        gap->extends_until =
            now + (lease->renewals > 0 ? AGE_US_MAX : MIN(lease->left / 2, AGE_US_MAX));
        gap->awaits_until = 0;
        gap->serial = machine->leases.serials;
        gap->failures = now - gap->next_at < REST_US_MAX ? gap->failures : 0;
        gap->is_strict = gap->is_strict && gap->failures > 0;
    }
    unmark(gap, lease);
}

static void recheck_waiters(struct oracle_wait_queue *queue)
{
    struct oracle_waiter *waiter;
    TAILQ_FOREACH(waiter, &queue->all, by_ticket)
    {
        oracle_wait_queue_recheck(queue, waiter);
    }
}

/* [LG7] A lock on other keys may be a stranger's, so it must not starve the fence. */
static bool spares_other_lock(const struct oracle_gap *gap, const struct oracle_lease *lease)
{
    return !gap->records[gap->fence.record].has_failed && lease->ttl_us >= GAP_US_MAX + ANSWER_US;
}

/* [LG7] Return for how long from now the locks let the gap go on. That is 0 if one on the fence has
 * used half of its TTL since its last renewal. A holder that has never renewed may never do so, so
 * its half includes what an extension adds. A lock must also outlast the renewal after it. */
static uint64_t spare_us_of_locks(const struct oracle_machine *machine)
{
    const struct oracle_gap *gap = &machine->wait_queue.gap;
    uint64_t spare_us = GAP_US_MAX;
    for (const struct oracle_key *key = machine->wait_queue.keys; key != NULL; key = key->hh.next) {
        const bool is_covered = covers(&gap->fence, key->name);
        for (const struct oracle_hold *hold = LIST_FIRST(&key->holds); hold != NULL;
             hold = LIST_NEXT(hold, link)) {
            const struct oracle_lease *lease = hold->lease;
            const uint64_t added_us = lease->renewals == 0 ? GAP_US_MAX : 0;
            if (!lease->held || !(is_covered || spares_other_lock(gap, lease))) {
                continue;
            }
            if (lease->left < MAX(is_covered ? lease->ttl_us / 2 + added_us : 0, ANSWER_US)) {
                return 0;
            }
            spare_us = MIN(spare_us, lease->left - ANSWER_US);
        }
    }
    return spare_us;
}

/* [LG6] Only a refusal extends the gap, so it soon closes when the fence stops coming. */
static void maybe_extend(struct oracle_machine *machine)
{
    struct oracle_gap *gap = &machine->wait_queue.gap;
    const uint64_t now = machine->leases.now;
    const uint64_t latest = MIN(now, gap->extends_until) + GAP_US_MAX;
    if (now >= gap->awaits_until || latest < gap->closes_at + REVIEW_US ||
        HASH_COUNT(machine->wait_queue.keys) > ORACLE_SEARCH_STEPS_MAX) {
        return;
    }
    const uint64_t closes_at = MIN(latest, now + spare_us_of_locks(machine));
    if (closes_at >= gap->closes_at + REVIEW_US) {
        gap->review_at = MIN(gap->review_at, now + REVIEW_US);
        gap->closes_at = closes_at;
        recheck_waiters(&machine->wait_queue);
    }
}

/* [LG3] The next gap waits longer than this one lasted. */
static void close_gap(struct oracle_machine *machine, bool has_passed)
{
    struct oracle_gap *gap = &machine->wait_queue.gap;
    const uint64_t rest_us = REST_TIMES * (machine->leases.now - gap->opened_at);
    gap->is_open = false;
    gap->records[gap->fence.record].has_failed = !has_passed;
    gap->next_at =
        machine->leases.now + MIN(has_passed ? rest_us : rest_us << gap->failures, REST_US_MAX);
    gap->failures = has_passed ? 0 : MIN(gap->failures + 1, FAILURES_MAX);
    recheck_waiters(&machine->wait_queue);
}

void oracle_gap_tick(struct oracle_machine *machine)
{
    struct oracle_gap *gap = &machine->wait_queue.gap;
    if (gap->is_open && machine->leases.now >= gap->closes_at) {
        close_gap(machine, /* has_passed */ false);
    } else if (gap->is_open && machine->leases.now >= gap->review_at) {
        gap->review_at = machine->leases.now + REVIEW_US;
    }
}

void oracle_gap_clear(struct oracle_machine *machine)
{
    struct oracle_gap *gap = &machine->wait_queue.gap;
    for (struct oracle_lease *lease = machine->leases.by_token; lease != NULL;
         lease = lease->hh.next) {
        unmark(gap, lease);
    }
    for (uint32_t i = 0; i < ORACLE_FENCE_RECORDS; i++) {
        KV_ASSERT(!gap->records[i].is_marked); /* [LG4] a marked record has exactly one lease */
    }
    memset(gap, 0, sizeof *gap);
}

/* ---- Fences ---- */

static void on_keys(struct oracle_machine *machine, const struct oracle_fence *fence,
                    enum wire_verdict verdict)
{
    struct oracle_gap *gap = &machine->wait_queue.gap;
    if (verdict == WIRE_VERDICT_LOCKED) {
        on_refusal(machine, fence);
        if (is_open_for(gap, fence)) {
            maybe_extend(machine);
        }
    } else if (verdict == WIRE_VERDICT_OK) {
        gap->records[fence->record].refusals = 0;
        gap->records[fence->record].has_failed = false;
        if (is_open_for(gap, fence)) {
            close_gap(machine, /* has_passed */ true);
        }
    }
}

static uint32_t copy_bound(kv_slice bound, uint8_t ret[KV_KEY_BYTES_MAX])
{
    KV_ASSERT(bound.size <= KV_KEY_BYTES_MAX); /* The decoder has checked it. */
    if (bound.size > 0) {
        memcpy(ret, bound.data, bound.size);
    }
    return (uint32_t)bound.size;
}

void oracle_gap_on_fence(struct oracle_machine *machine, enum wire_verdict verdict)
{
    const struct wire_command *command = &machine->command;
    if (command->op == WIRE_OP_TAGS) {
        on_keys(machine, &(struct oracle_fence){.record = ORACLE_FENCE_TAGS}, verdict);
    } else if (command->op == WIRE_OP_HANDOVER) {
        const struct oracle_fence fence = {.record = wire_command_passage(command).bucket,
                                           .has_tags = machine->directory.homes.tags};
        /* The oracle does not hear why. The search for the oldest lock tells if there is none. */
        on_keys(machine, &fence, verdict == WIRE_VERDICT_OK ? verdict : WIRE_VERDICT_LOCKED);
    }
    for (uint32_t i = 0; i < command->ranges.count; i++) {
        const struct wire_range range = command->ranges.of[i].range;
        struct oracle_fence fence = {0};
        fence.from_size = copy_bound(range.from, fence.from);
        fence.to_size = copy_bound(range.to, fence.to);
        fence.record =
            ORACLE_FENCE_RANGE + (uint32_t)(oracle_hash(&fence, sizeof fence) % ORACLE_GAP_RANGES);
        on_keys(machine, &fence, verdict);
    }
}
