/* SPDX-License-Identifier: Apache-2.0 */
/* turns: see the header. */
#include "multicast/turns/turns.h"

#include "multicast/base/assert.h"
#include "multicast/base/bytes.h"

struct turns_place {
    struct turns_call *call;
    struct turns_lock *lock;
    bool shared, granted;
    uint32_t depth; /* 0: it is named, and not yet asked for */
    struct turns_place *behind;
    LIST_ENTRY(turns_place) of_call;
};

static void resume(struct turns *turns, struct turns_call *call, bool refused)
{
    call->state = TURNS_RUNNING;
    call->refused = refused;
    call->next_resumed = turns->resumed;
    turns->resumed = call;
}

struct turns_call *turns_take_resumed(struct turns *turns)
{
    struct turns_call *call = turns->resumed;
    turns->resumed = call == NULL ? NULL : call->next_resumed;
    return call;
}

/* ---- Queues ---- */

static struct turns_place *place_of(const struct turns_lock *lock, const struct turns_call *call)
{
    struct turns_place *place = lock->first;
    while (place != NULL && place->call != call) {
        place = place->behind;
    }
    return place;
}

/* [U3] The next owner is known from the queue, so this needs no token. */
static void grant(struct turns *turns, const struct turns_lock *lock)
{
    for (struct turns_place *place = lock->first;
         place != NULL && (place == lock->first || (place->shared && lock->first->shared));
         place = place->behind) {
        place->granted = true;
        if (place->call->state == TURNS_QUEUED && place->call->asked.lock == lock) {
            resume(turns, place->call, false);
        }
    }
}

static void take_place(struct turns *turns, struct turns_call *call, struct turns_name name,
                       uint32_t depth)
{
    struct turns_place *place = kv_alloc(sizeof *place);
    struct turns_place **end = &name.lock->first;
    *place = (struct turns_place){
        .call = call, .lock = name.lock, .shared = name.shared, .depth = depth};
    LIST_INSERT_HEAD(&call->places, place, of_call);
    while (*end != NULL) {
        end = &(*end)->behind;
    }
    *end = place;
    grant(turns, name.lock);
}

static void leave_place(struct turns *turns, struct turns_place *place)
{
    KV_ASSERT(place != NULL);
    struct turns_place **at = &place->lock->first;
    while (*at != place) {
        at = &(*at)->behind;
    }
    *at = place->behind;
    LIST_REMOVE(place, of_call);
    grant(turns, place->lock);
    kv_free(place);
}

/* ---- The ring ---- */

static void give_turn(struct turns *turns, struct turns_call *call)
{
    turns->turn = call != NULL ? call : TAILQ_FIRST(&turns->ring);
    turns->steps = 0;
}

/* `before` NULL: at the end. */
static void join_ring(struct turns *turns, struct turns_call *call, struct turns_call *before)
{
    if (before == NULL) {
        TAILQ_INSERT_TAIL(&turns->ring, call, link);
    } else {
        TAILQ_INSERT_BEFORE(before, call, link);
    }
    call->in_ring = true;
    turns->ring_count++;
}

/* [U1, U6] Calls enter the active set in log order. */
static struct turns_call *let_in(struct turns *turns, struct turns_call *before)
{
    struct turns_call *call = TAILQ_FIRST(&turns->outside);
    TAILQ_REMOVE(&turns->outside, call, link);
    join_ring(turns, call, before);
    for (uint32_t i = 0; i < call->name_count && turns->mode != TURNS_TURNS; i++) {
        take_place(turns, call, call->names[i], 0);
    }
    return call;
}

static bool has_room(const struct turns *turns)
{
    return turns->ring_count < turns->width && !TAILQ_EMPTY(&turns->outside);
}

/* The call that replaces this one gets the turn at once, or it would wait for all others to end. */
static void leave_ring(struct turns *turns, struct turns_call *call)
{
    struct turns_call *behind = TAILQ_NEXT(call, link);
    TAILQ_REMOVE(&turns->ring, call, link);
    call->in_ring = false;
    turns->ring_count--;
    give_turn(turns, has_room(turns) ? let_in(turns, behind) : behind);
}

/* ---- What calls ask for ---- */

static void refuse_all(struct turns *turns, struct turns_calls *calls)
{
    struct turns_call *call;
    TAILQ_FOREACH(call, calls, link)
    {
        if (call->state == TURNS_WAITING) {
            call->asked.condition->first = NULL;
        }
        if (call->state != TURNS_RUNNING && call->asked.kind != TURNS_END) {
            resume(turns, call, true);
        }
    }
    TAILQ_INIT(calls);
}

static void give_up(struct turns *turns)
{
    turns->given_up = turns->over = true;
    refuse_all(turns, &turns->ring);
    refuse_all(turns, &turns->outside);
    refuse_all(turns, &turns->waiting);
}

static void on_lock(struct turns *turns, struct turns_call *call)
{
    const struct turns_name name = {call->asked.lock, call->asked.shared};
    struct turns_place *place = place_of(name.lock, call);
    if (place == NULL ? turns->mode == TURNS_DECLARED : place->shared && !name.shared) {
        resume(turns, call, true);
        return;
    }
    call->state = TURNS_QUEUED;
    if (place == NULL) {
        take_place(turns, call, name, 1);
    } else {
        place->depth++;
        grant(turns, name.lock);
    }
}

static void on_unlock(struct turns *turns, struct turns_call *call)
{
    struct turns_place *place = place_of(call->asked.lock, call);
    resume(turns, call, place == NULL);
    if (place != NULL && place->depth-- <= 1) {
        leave_place(turns, place);
    }
}

static void on_wait(struct turns *turns, struct turns_call *call)
{
    struct turns_place *place = place_of(call->asked.lock, call);
    const bool may = place != NULL && turns->waiting_count < TURNS_WAITING_MAX;
    if (place != NULL) {
        call->depth = place->depth;
        call->asked.shared = place->shared;
        leave_place(turns, place);
    }
    if (!may) {
        resume(turns, call, true);
        return;
    }
    struct turns_call **end = &call->asked.condition->first;
    while (*end != NULL) {
        end = &(*end)->next_waiting;
    }
    *end = call;
    call->next_waiting = NULL;
    call->state = TURNS_WAITING;
    leave_ring(turns, call);
    TAILQ_INSERT_TAIL(&turns->waiting, call, link);
    turns->waiting_count++;
}

static void on_signal(struct turns *turns, struct turns_call *call)
{
    struct turns_condition *condition = call->asked.condition;
    for (uint32_t left = call->asked.count; left > 0 && condition->first != NULL; left--) {
        struct turns_call *woken = condition->first;
        condition->first = woken->next_waiting;
        TAILQ_REMOVE(&turns->waiting, woken, link);
        turns->waiting_count--;
        join_ring(turns, woken, NULL);
        woken->state = TURNS_QUEUED;
        take_place(turns, woken, (struct turns_name){woken->asked.lock, woken->asked.shared},
                   woken->depth);
    }
    resume(turns, call, false);
}

static void perform(struct turns *turns, struct turns_call *call)
{
    switch (call->asked.kind) {
    case TURNS_LOCK:
        on_lock(turns, call);
        return;
    case TURNS_UNLOCK:
        on_unlock(turns, call);
        return;
    case TURNS_WAIT:
        on_wait(turns, call);
        return;
    case TURNS_SIGNAL:
        on_signal(turns, call);
        return;
    case TURNS_STAMP:
        call->stamp = ++turns->stamps;
        resume(turns, call, false);
        return;
    case TURNS_END:
        call->state = TURNS_ENDED;
        leave_ring(turns, call);
        return;
    case TURNS_GIVE_UP:
        break;
    }
    KV_UNREACHABLE();
}

/* ---- Who is stuck ---- */

/* [U4] The search is as deep as the ring is long. */
static bool is_stuck(const struct turns *turns, struct turns_call *call)
{
    if (call->state != TURNS_QUEUED) {
        return call->state != TURNS_RUNNING;
    }
    if (call->look == turns->looks) {
        return call->on_path;
    }
    bool stuck = false;
    call->look = turns->looks;
    call->on_path = true;
    for (const struct turns_place *owner = call->asked.lock->first; owner->granted && !stuck;
         owner = owner->behind) {
        stuck = is_stuck(turns, owner->call);
    }
    call->on_path = false;
    return stuck;
}

static bool waits_for(const struct turns *turns, struct turns_call *call,
                      const struct turns_call *whom)
{
    if (call->state != TURNS_QUEUED || call->look == turns->looks) {
        return false;
    }
    call->look = turns->looks;
    for (const struct turns_place *owner = call->asked.lock->first; owner->granted;
         owner = owner->behind) {
        if (owner->call == whom || waits_for(turns, owner->call, whom)) {
            return true;
        }
    }
    return false;
}

/* The youngest call of a circle; where there is no room for another one, of all. NULL: none. */
static struct turns_call *find_victim(struct turns *turns)
{
    struct turns_call *victim = NULL;
    struct turns_call *call;
    TAILQ_FOREACH(call, &turns->ring, link)
    {
        turns->looks++;
        if ((victim == NULL || call->age > victim->age) &&
            (turns->ring_count + turns->waiting_count > TURNS_WAITING_MAX ||
             waits_for(turns, call, call))) {
            victim = call;
        }
    }
    return victim;
}

/* [U5] All calls are stuck, so one is refused, another enters, or the batch ends. */
static void on_all_stuck(struct turns *turns)
{
    struct turns_call *victim = find_victim(turns);
    turns->passed = 0;
    if (victim != NULL && !turns->refuses) {
        give_up(turns);
    } else if (victim != NULL) {
        resume(turns, victim, true);
        leave_place(turns, place_of(victim->asked.lock, victim));
    } else if (!TAILQ_EMPTY(&turns->outside)) {
        give_turn(turns, let_in(turns, NULL));
    } else {
        turns->over = true;
    }
}

/* [U2, U4] Until the turn waits for somebody. */
static void go_round(struct turns *turns)
{
    while (!turns->over) {
        struct turns_call *call = turns->turn;
        turns->looks++;
        if (call == NULL || turns->passed >= turns->ring_count) {
            on_all_stuck(turns);
        } else if (call->state == TURNS_ASKING) {
            turns->passed = 0;
            perform(turns, call);
            if (call->in_ring && ++turns->steps >= call->steps) {
                give_turn(turns, TAILQ_NEXT(call, link));
            }
        } else if (is_stuck(turns, call)) {
            turns->passed++;
            give_turn(turns, TAILQ_NEXT(call, link));
        } else {
            return;
        }
    }
}

static void go_on(struct turns *turns)
{
    if (turns->mode == TURNS_TURNS) {
        go_round(turns);
        return;
    }
    const struct turns_call *call = TAILQ_FIRST(&turns->ring);
    while (call != NULL && call->state == TURNS_QUEUED) {
        call = TAILQ_NEXT(call, link);
    }
    if (call == NULL) {
        on_all_stuck(turns);
    }
}

/* Unlocking, or taking a lock that the call already holds, needs no turn. */
static bool needs_turn(const struct turns *turns, const struct turns_call *call)
{
    const struct turns_event *asked = &call->asked;
    KV_ASSERT(turns->mode == TURNS_TURNS || call->in_ring);
    return turns->mode == TURNS_TURNS && asked->kind != TURNS_UNLOCK &&
           (asked->kind != TURNS_LOCK || place_of(asked->lock, call) == NULL);
}

void turns_step(struct turns *turns, struct turns_call *call, const struct turns_event *event)
{
    if (event->kind == TURNS_GIVE_UP) {
        give_up(turns);
        return;
    }
    KV_ASSERT(call->state == TURNS_RUNNING);
    call->state = TURNS_ASKING;
    call->asked = *event;
    for (struct turns_place *place = LIST_FIRST(&call->places);
         place != NULL && event->kind == TURNS_END;) {
        struct turns_place *next = LIST_NEXT(place, of_call);
        leave_place(turns, place);
        place = next;
    }
    if (turns->given_up) {
        resume(turns, call, true);
        return;
    }
    if (!needs_turn(turns, call)) {
        perform(turns, call);
    }
    go_on(turns);
}

void turns_init(struct turns *turns, bool refuses)
{
    *turns = (struct turns){.refuses = refuses, .over = true};
    TAILQ_INIT(&turns->outside);
    TAILQ_INIT(&turns->ring);
    TAILQ_INIT(&turns->waiting);
}

void turns_add(struct turns *turns, struct turns_call *call)
{
    KV_ASSERT(turns->over && !turns->given_up);
    call->age = ++turns->ages;
    TAILQ_INSERT_TAIL(&turns->outside, call, link);
}

void turns_begin(struct turns *turns, enum turns_mode mode, uint32_t width)
{
    KV_ASSERT(mode != TURNS_ORDER && width >= 1);
    turns->mode = mode;
    turns->width = width;
    turns->over = false;
    while (has_room(turns)) {
        (void)let_in(turns, NULL);
    }
    give_turn(turns, NULL);
    go_on(turns);
}
