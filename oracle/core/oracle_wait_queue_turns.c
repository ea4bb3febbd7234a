/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_wait_queue_turns: decides which requests in the oracle's wait queue for locks (the
 * waiters) its leader dispatches next (docs/internals/protocol/lock-waits.md). Nothing here is
 * replicated.
 *
 * A waiter is checked whenever a possible obstacle has gone, and once more just before its
 * dispatch. */
#include <sys/param.h>

#include "oracle/core/oracle_internal.h"
#include "partition/command/frozen.h"

/* A caller counts as gone after this time without a resend. A waiting client resends at least every
 * 2.5 s, but to one replica after another, so the leader does not see each resend. */
#define SILENT_US UINT64_C(10000000)

/* This is added to a deadline, because the next TICK also counts time from before the request
 * came. */
#define TICK_US 100000

/* A group counts as lost once it has been down for this time. An election or a restart takes less,
 * and must not change the order of the wait queue. */
#define LOST_US UINT64_C(5000000)

/* [lock-waits.md, LW7] At most this many MOVEs are dispatched at a time. The command is small, but
 * the values that it moves may take megabytes, and a dispatch bypasses admission control. */
#define MOVES_SENT_MAX 4

#define NEVER          UINT64_MAX

/* ---- Whose turn it is ---- */

static bool needs_any(const struct oracle_waiter *waiter, kv_group_set groups)
{
    return (waiter->destinations.bits & groups.bits) != 0;
}

/* [lock-waits.md, LW4] Return whether a waiter with an earlier ticket has a conflicting claim on
 * this key. Waiters that need a lost group are ignored. */
static bool is_behind(const struct oracle_wait_queue *queue, const struct oracle_claim *claim)
{
    const unsigned conflicts = oracle_conflicts_of(claim->kind);
    for (unsigned kind = 0; kind < ORACLE_CLAIMS; kind++) {
        const struct oracle_claim *first =
            (conflicts >> kind & 1) != 0 ? TAILQ_FIRST(&claim->key->claims[kind]) : NULL;
        while (first != NULL && first != claim && needs_any(first->waiter, queue->lost)) {
            first = TAILQ_NEXT(first, link);
        }
        if (first != NULL &&
            kv_timestamp_compare(first->waiter->ticket, claim->waiter->ticket) < 0) {
            return true;
        }
    }
    return false;
}

static bool is_held_back(const struct oracle_wait_queue *queue, const struct oracle_claim *claim)
{
    const uint32_t *leases = claim->key->leases;
    return leases[true] > 0 || ((claim->kind & ORACLE_CLAIM_WRITES) != 0 && leases[false] > 0) ||
           ((claim->kind & ORACLE_CLAIM_LOCKS) != 0 &&
            (is_behind(queue, claim) ||
             oracle_gap_holds_waiter(&queue->gap, claim->key->name, claim->waiter->deadline)));
}

/* [oracle_wait_queue.h, LN3] Return whether the waiter can be sent now: to be executed if its
 * caller still waits and nothing holds it back, or to be dismissed if its caller has gone. */
static bool has_turn(const struct oracle_wait_queue *queue, const struct oracle_waiter *waiter)
{
    if (waiter->caller != ORACLE_CALLER_WAITS) {
        return waiter->caller == ORACLE_CALLER_GONE;
    }
    bool has = !waiter->rests && !needs_any(waiter, queue->down);
    for (uint32_t i = 0; i < waiter->claim_count && has; i++) {
        has = !is_held_back(queue, &waiter->claims[i]);
    }
    return has;
}

void oracle_wait_queue_recheck(struct oracle_wait_queue *queue, struct oracle_waiter *waiter)
{
    if (waiter->phase == ORACLE_WAITER_WAITS && has_turn(queue, waiter)) {
        waiter->phase = ORACLE_WAITER_READY;
        TAILQ_INSERT_TAIL(&queue->ready, waiter, in_phase);
    }
}

/* Check the waiters of one key. The kinds of claim are taken in ascending order, so that waiting
 * writes go before the lock's next holder. Each scan stops at the first claim that is held back,
 * because the same obstacle holds back all later claims of that kind. */
void oracle_wait_queue_recheck_key(struct oracle_wait_queue *queue, const struct oracle_key *key,
                                   unsigned kinds)
{
    for (unsigned kind = 0; kind < ORACLE_CLAIMS; kind++) {
        const struct oracle_claim *claim =
            (kinds >> kind & 1) != 0 ? TAILQ_FIRST(&key->claims[kind]) : NULL;
        for (; claim != NULL && !is_held_back(queue, claim); claim = TAILQ_NEXT(claim, link)) {
            oracle_wait_queue_recheck(queue, claim->waiter);
        }
    }
}

void oracle_wait_queue_requeue(struct oracle_wait_queue *queue, struct oracle_waiter *waiter)
{
    switch (waiter->phase) {
    case ORACLE_WAITER_WAITS:
        break;
    case ORACLE_WAITER_READY:
        TAILQ_REMOVE(&queue->ready, waiter, in_phase);
        break;
    case ORACLE_WAITER_SENT:
        TAILQ_REMOVE(&queue->sent, waiter, in_phase);
        queue->sent_count--;
        kv_buffer_close(&waiter->body);
        break;
    }
    waiter->phase = ORACLE_WAITER_WAITS;
}

/* ---- Callers ---- */

/* Dismiss a waiter, even if it has already been dispatched. The dispatch and the dismissal have the
 * same message id, so only one of them can enter the log. */
void oracle_wait_queue_dismiss(struct oracle_wait_queue *queue, struct oracle_waiter *waiter)
{
    waiter->caller = ORACLE_CALLER_GONE;
    oracle_wait_queue_requeue(queue, waiter);
    oracle_wait_queue_recheck(queue, waiter);
}

bool oracle_wait_queue_dismiss_client(struct oracle_wait_queue *queue, kv_session_id client)
{
    struct oracle_waiter *waiter;
    bool has_waiters = false;
    TAILQ_FOREACH(waiter, &queue->all, by_ticket)
    {
        if (kv_session_compare(waiter->id.session, client) == 0) {
            oracle_wait_queue_dismiss(queue, waiter);
            has_waiters = true;
        }
    }
    return has_waiters;
}

/* Record that the waiter's request has arrived again. Keep the earliest deadline, because older
 * clients resend with a new timeout after their caller has gone. */
static void note_caller(struct oracle_machine *machine, struct oracle_waiter *waiter,
                        uint64_t deadline)
{
    waiter->silent_at = oracle_leases_now(&machine->leases) + SILENT_US;
    waiter->deadline = deadline < waiter->deadline ? deadline : waiter->deadline;
    if (waiter->caller == ORACLE_CALLER_GONE) {
        return;
    }
    if (waiter->deadline <= machine->leases.now) {
        oracle_wait_queue_dismiss(&machine->wait_queue, waiter);
        return;
    }
    waiter->caller = ORACLE_CALLER_WAITS;
    oracle_wait_queue_recheck(&machine->wait_queue, waiter);
}

/* Return a table key for one attempt of a command. The attempt number goes into the upper half of
 * `group`, which a group's number does not use. */
static struct oracle_id attempt_of(kv_message_id id)
{
    struct oracle_id attempt = oracle_id_of(id);
    attempt.group |= (uint64_t)id.attempt << 32;
    return attempt;
}

void oracle_wait_queue_hear(struct oracle_machine *machine, kv_message_id id, uint32_t budget_ms)
{
    const uint64_t deadline = budget_ms == 0   ? NEVER
                              : budget_ms == 1 ? 0 /* the caller has gone */
                                               : oracle_leases_now(&machine->leases) + TICK_US +
                                                     UINT64_C(1000) * budget_ms;
    struct oracle_waiter *waiter = oracle_wait_queue_find(&machine->wait_queue, id);
    if (waiter != NULL && waiter->id.attempt == id.attempt) {
        note_caller(machine, waiter, deadline);
    } else if (oracle_may_wait(&machine->command)) {
        oracle_ids_add(&machine->wait_queue.deadlines, attempt_of(id), deadline);
    }
}

/* Compute the waiter's current destinations, and leave its command in machine->dispatch. */
static void address(struct oracle_machine *machine, struct oracle_waiter *waiter)
{
    wire_command_decode_again(kv_buffer_slice(&waiter->asked), &machine->dispatch);
    waiter->moves = machine->dispatch.op == WIRE_OP_MOVE;
    waiter->destinations = oracle_address(machine, &machine->dispatch);
}

void oracle_wait_queue_greet(struct oracle_machine *machine, struct oracle_waiter *waiter)
{
    struct oracle_wait_queue *queue = &machine->wait_queue;
    const struct oracle_noted *noted = oracle_ids_find(&queue->deadlines, attempt_of(waiter->id));
    waiter->since = machine->leases.now;
    waiter->silent_at = oracle_leases_now(&machine->leases) + SILENT_US;
    waiter->deadline = NEVER;
    address(machine, waiter);
    if (oracle_is_withdrawn(machine, waiter->id)) {
        oracle_wait_queue_dismiss(queue, waiter);
    } else if (noted != NULL) {
        note_caller(machine, waiter, noted->number);
    }
}

void oracle_wait_queue_tick(struct oracle_machine *machine)
{
    struct oracle_wait_queue *queue = &machine->wait_queue;
    const uint64_t now = machine->leases.now;
    const bool loses = queue->lost.bits != queue->down.bits && now >= queue->down_at + LOST_US;
    struct oracle_waiter *waiter;
    queue->lost = loses ? queue->down : queue->lost;
    TAILQ_FOREACH(waiter, &queue->all, by_ticket)
    {
        if (waiter->caller != ORACLE_CALLER_GONE &&
            (waiter->silent_at <= now || waiter->deadline <= now)) {
            oracle_wait_queue_dismiss(queue, waiter);
        } else if (waiter->rests || loses) {
            waiter->rests = false;
            oracle_wait_queue_recheck(queue, waiter);
        }
    }
}

uint64_t oracle_wait_queue_time_left(const struct oracle_machine *machine)
{
    const struct oracle_wait_queue *queue = &machine->wait_queue;
    const struct oracle_waiter *waiter;
    uint64_t due = queue->gap.is_open ? 0 : NEVER;
    TAILQ_FOREACH(waiter, &queue->all, by_ticket)
    {
        const bool is_urgent = waiter->rests || queue->lost.bits != queue->down.bits;
        due = is_urgent ? 0 : MIN(due, MIN(waiter->silent_at, waiter->deadline));
    }
    return due - MIN(due, machine->leases.now);
}

/* The waiter keeps its place, but is not dispatched until its request comes again. */
static void forget_caller(struct oracle_machine *machine, struct oracle_waiter *waiter)
{
    oracle_wait_queue_requeue(&machine->wait_queue, waiter);
    waiter->caller = ORACLE_CALLER_UNHEARD;
    waiter->silent_at = oracle_leases_now(&machine->leases) + SILENT_US;
    if (oracle_is_withdrawn(machine, waiter->id)) {
        oracle_wait_queue_dismiss(&machine->wait_queue, waiter);
    }
}

void oracle_machine_recall(const struct machine *machine, const bool *changed)
{
    struct oracle_machine *oracle = machine->state;
    struct oracle_waiter *waiter;
    TAILQ_FOREACH(waiter, &oracle->wait_queue.all, by_ticket)
    {
        if (changed[wire_user_of_session(waiter->id.session)]) {
            forget_caller(oracle, waiter);
        }
    }
}

/* ---- Dispatches ---- */

static void follow_moment(struct oracle_machine *machine, const struct machine_moment *now)
{
    struct oracle_wait_queue *queue = &machine->wait_queue;
    const kv_group_set down = {now->silent.bits | now->failed.bits};
    const bool is_new_leader = now->leadership != queue->leadership;
    if (!is_new_leader && down.bits == queue->down.bits) {
        return;
    }
    if (is_new_leader || (down.bits & ~queue->down.bits) != 0) {
        queue->down_at = oracle_leases_now(&machine->leases);
    }
    if (is_new_leader) {
        oracle_gap_clear(machine); /* A follower's gap may have been open for any time. */
    }
    queue->leadership = now->leadership;
    queue->lost.bits &= is_new_leader ? 0 : down.bits;
    queue->down = down;
    struct oracle_waiter *waiter;
    TAILQ_FOREACH(waiter, &queue->all, by_ticket)
    {
        if (is_new_leader) {
            forget_caller(machine, waiter);
        } else if (waiter->phase != ORACLE_WAITER_SENT) {
            address(machine, waiter);
        }
    }
    TAILQ_FOREACH(waiter, &queue->all, by_ticket)
    {
        oracle_wait_queue_recheck(queue, waiter);
    }
}

static bool has_room_for_move(const struct oracle_wait_queue *queue)
{
    uint32_t count = 0;
    for (const struct oracle_waiter *sent = TAILQ_FIRST(&queue->sent);
         sent != NULL && count < MOVES_SENT_MAX; sent = TAILQ_NEXT(sent, in_phase)) {
        count +=
            sent->moves && sent->caller == ORACLE_CALLER_WAITS && !needs_any(sent, queue->down);
    }
    return count < MOVES_SENT_MAX;
}

/* [freeze.md, FZ2] Return whether the waiter would write under a frozen prefix. It is then
 * dismissed; its client sends the request again, and gets the real error. */
static bool is_frozen(struct oracle_machine *machine, const struct oracle_waiter *waiter)
{
    const struct wire_freezes *freezes = &machine->directory.wanted.freezes;
    if (freezes->count == 0) {
        return false;
    }
    wire_command_decode_again(kv_buffer_slice(&waiter->asked), &machine->dispatch);
    return wire_command_find_freeze(&machine->dispatch, freezes) != NULL;
}

/* [lock-waits.md, LW5] Prepare the waiter's message. If its caller has gone, that is a dismissal:
 * the original EXEC, addressed to the oracle alone. */
static void send(struct oracle_machine *machine, struct oracle_waiter *waiter)
{
    struct oracle_wait_queue *queue = &machine->wait_queue;
    if ((waiter->moves && !has_room_for_move(queue)) || is_frozen(machine, waiter)) {
        waiter->caller = ORACLE_CALLER_GONE;
    }
    if (waiter->caller == ORACLE_CALLER_GONE) {
        waiter->destinations = kv_group_set_of(KV_GROUP_ORACLE);
        kv_buffer_append(&waiter->body, waiter->asked.data, waiter->asked.size);
    } else {
        /* [oracle_wait_queue.h, LN3] Only for a caller that still waits. */
        KV_ASSERT(waiter->caller == ORACLE_CALLER_WAITS);
        address(machine, waiter);
        wire_command_encode(&machine->dispatch, &waiter->body);
    }
    waiter->phase = ORACLE_WAITER_SENT;
    waiter->number = ++machine->pins.dispatched;
    TAILQ_INSERT_TAIL(&queue->sent, waiter, in_phase);
    queue->sent_count++;
}

void oracle_wait_queue_send(struct oracle_machine *machine, const struct machine_moment *now)
{
    struct oracle_wait_queue *queue = &machine->wait_queue;
    follow_moment(machine, now);
    while (!TAILQ_EMPTY(&queue->ready) && queue->sent_count < ORACLE_WAITERS_SENT_MAX) {
        struct oracle_waiter *waiter = TAILQ_FIRST(&queue->ready);
        oracle_wait_queue_requeue(queue, waiter);
        if (has_turn(queue, waiter)) {
            send(machine, waiter);
        }
    }
}

bool oracle_wait_queue_next(const struct oracle_wait_queue *queue, uint64_t after,
                            struct machine_dispatch *ret)
{
    const struct oracle_waiter *next = NULL;
    for (const struct oracle_waiter *waiter = TAILQ_LAST(&queue->sent, oracle_waiter_list);
         waiter != NULL && waiter->number > after;
         waiter = TAILQ_PREV(waiter, oracle_waiter_list, in_phase)) {
        next = waiter;
    }
    if (next == NULL) {
        return false;
    }
    *ret = (struct machine_dispatch){.number = next->number,
                                     .id = next->id,
                                     .destinations = next->destinations,
                                     .floor = next->floor,
                                     .body = kv_buffer_slice(&next->body)};
    ret->id.attempt |= (next->dispatches + 1) << KV_ATTEMPT_DISPATCH_SHIFT;
    return true;
}
