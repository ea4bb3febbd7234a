/* SPDX-License-Identifier: Apache-2.0 */
/* admission: see the header. A line has at most one claim for each connection, and exists only in
 * overload, so it is simply searched. */
#include "client/gate/admission/admission.h"

#include <stddef.h>

#include "client/gate/admission/window.h"
#include "multicast/base/assert.h"

/* [GA2] In units of ADMISSION_WHOLE. */
#define LIGHT_PART   (ADMISSION_WHOLE / 16)
#define RESERVE_PART (ADMISSION_WHOLE / 8)

static uint64_t part_of(uint64_t limit, uint32_t part)
{
    return limit * part / ADMISSION_WHOLE;
}

static uint64_t held_by_user(const struct admission_ticket *ticket)
{
    return ticket->user == NULL ? UINT64_MAX : ticket->user->held[ticket->claim.pool];
}

static bool is_light(const struct admission_stock *pool, const struct admission_ticket *ticket)
{
    return ticket->user != NULL &&
           held_by_user(ticket) + ticket->claim.amount <= part_of(pool->limit.soft, LIGHT_PART);
}

static uint64_t ceiling_of(const struct admission_stock *pool,
                           const struct admission_ticket *ticket, uint64_t limit)
{
    return part_of(limit, ticket->claim.part + (is_light(pool, ticket) ? RESERVE_PART : 0));
}

/* [GA2] A grant stays within its part of the limit. */
static bool fits_most(const struct admission_stock *pool, const struct admission_ticket *ticket)
{
    return pool->used + ticket->claim.amount <= ceiling_of(pool, ticket, pool->limit.most);
}

/* [GA3] A grant stays within the soft limit, except for one ticket. */
static bool fits_soft(const struct admission_stock *pool, const struct admission_ticket *ticket)
{
    return !ticket->exempt[ticket->claim.pool] &&
           pool->used - pool->exempt_held + ticket->claim.amount <=
               ceiling_of(pool, ticket, pool->limit.soft);
}

/* A claim that does not wait is for work that can be done later, and needs no exemption. */
static bool can_be_exempt(const struct admission_stock *pool, const struct admission_ticket *ticket)
{
    return ticket->claim.until_us != 0 &&
           (pool->exempt_held == 0 || ticket->exempt[ticket->claim.pool]);
}

static uint64_t least_held_in_line(const struct admission_stock *pool)
{
    const struct admission_ticket *ticket;
    uint64_t least = UINT64_MAX;
    TAILQ_FOREACH(ticket, &pool->line, in_list)
    {
        least = held_by_user(ticket) < least ? held_by_user(ticket) : least;
    }
    return least;
}

/* [GA4] The exempt ticket yields to nobody, because the others wait for it to finish. */
static bool must_yield(const struct admission_stock *pool, const struct admission_ticket *ticket,
                       uint64_t least_held)
{
    return held_by_user(ticket) > least_held && ticket->claim.part < ADMISSION_WHOLE &&
           !is_light(pool, ticket) && !ticket->exempt[ticket->claim.pool];
}

static bool can_grant(const struct admission_stock *pool, const struct admission_ticket *ticket,
                      uint64_t least_held)
{
    return fits_most(pool, ticket) && (fits_soft(pool, ticket) || can_be_exempt(pool, ticket)) &&
           !must_yield(pool, ticket, least_held);
}

/* [GA1] The only place where an amount changes. */
static void set_held(struct admission_stock *pool, struct admission_ticket *ticket,
                     enum admission_pool name, uint64_t amount)
{
    const uint64_t before = ticket->held[name];
    KV_ASSERT(pool->used >= before);
    pool->used = pool->used - before + amount;
    ticket->held[name] = amount;
    if (ticket->user != NULL) {
        KV_ASSERT(ticket->user->held[name] >= before);
        ticket->user->held[name] = ticket->user->held[name] - before + amount;
    }
    if (ticket->exempt[name]) { /* once it has shrunk, another ticket may need that more */
        ticket->exempt[name] = amount >= before || amount > part_of(pool->limit.soft, LIGHT_PART);
        pool->exempt_held = ticket->exempt[name] ? amount : 0;
    }
    KV_ASSERT(pool->exempt_held <= pool->used);
}

static void grant(struct admission_stock *pool, struct admission_ticket *ticket, uint64_t now_us)
{
    const struct admission_claim *claim = &ticket->claim;
    /* [GA5] No grant after the deadline. */
    KV_ASSERT(claim->until_us == 0 || now_us < claim->until_us);
    if (!fits_soft(pool, ticket)) {
        /* [GA3] Only one ticket is exempt. */
        KV_ASSERT(pool->exempt_held == 0 || ticket->exempt[claim->pool]);
        ticket->exempt[claim->pool] = true;
    }
    set_held(pool, ticket, claim->pool, ticket->held[claim->pool] + claim->amount);
    /* [GA2] A grant stays within its part of the limit. */
    KV_ASSERT(pool->used <= part_of(pool->limit.most, claim->part + RESERVE_PART));
    ticket->verdict = ADMISSION_GRANTED;
}

/* The oldest or newest grantable claim of the user who holds least. NULL: there is none. */
static struct admission_ticket *next_in_line(const struct admission_stock *pool, bool newest)
{
    const uint64_t least_held = least_held_in_line(pool);
    struct admission_ticket *ticket, *best = NULL;
    TAILQ_FOREACH(ticket, &pool->line, in_list)
    {
        if ((best == NULL || held_by_user(ticket) < held_by_user(best) ||
             (newest && ticket->user == best->user)) &&
            can_grant(pool, ticket, least_held)) {
            best = ticket;
        }
    }
    return best;
}

/* [GA5] No claim waits that could be granted. */
static void serve_line(struct admission_stock *pool, uint64_t now_us,
                       struct admission_tickets *decided)
{
    struct admission_ticket *ticket;
    /* [gate.md, GT57] Newest first once callers give up. */
    const bool newest = window_is_impatient(pool->given_up_us, now_us);
    while ((ticket = next_in_line(pool, newest)) != NULL) {
        KV_ASSERT(ticket->verdict == ADMISSION_WAITS);
        TAILQ_REMOVE(&pool->line, ticket, in_list);
        TAILQ_INSERT_TAIL(decided, ticket, in_list);
        if (now_us < ticket->claim.until_us) {
            grant(pool, ticket, now_us);
        } else {
            ticket->verdict = ADMISSION_REFUSED;
        }
    }
}

static void on_claim(struct admission_stock *pool, const struct admission_event *event)
{
    struct admission_ticket *ticket = event->ticket;
    const struct admission_claim *claim = &event->claim;
    KV_ASSERT(ticket->verdict != ADMISSION_WAITS);
    KV_ASSERT(claim->part > 0 && claim->part <= ADMISSION_WHOLE);
    KV_ASSERT(claim->amount > 0);
    ticket->claim = *claim;
    const bool late = claim->until_us != 0 && event->now_us >= claim->until_us;
    const bool hopeless =
        ticket->held[claim->pool] + claim->amount > part_of(pool->limit.most, claim->part);
    if (!late && can_grant(pool, ticket, least_held_in_line(pool))) {
        grant(pool, ticket, event->now_us);
    } else if (late || hopeless || claim->until_us == 0 ||
               !(pool->limit.waits_at_most || fits_most(pool, ticket))) {
        ticket->verdict = ADMISSION_REFUSED;
    } else {
        ticket->verdict = ADMISSION_WAITS;
        TAILQ_INSERT_TAIL(&pool->line, ticket, in_list);
    }
}

void admission_init(struct admission *admission)
{
    *admission = (struct admission){0};
    for (uint32_t i = 0; i < ADMISSION_POOLS; i++) {
        TAILQ_INIT(&admission->pools[i].line);
    }
}

void admission_step(struct admission *admission, const struct admission_event *event,
                    struct admission_tickets *ret_decided)
{
    struct admission_ticket *ticket = event->ticket;
    KV_ASSERT(event->claim.pool < ADMISSION_POOLS);
    struct admission_stock *pool = &admission->pools[event->claim.pool];
    TAILQ_INIT(ret_decided);
    switch (event->kind) {
    case ADMISSION_EVENT_CLAIM:
        on_claim(pool, event);
        break;
    case ADMISSION_EVENT_HOLD:
        KV_ASSERT(ticket->verdict != ADMISSION_WAITS);
        set_held(pool, ticket, event->claim.pool, event->claim.amount);
        break;
    case ADMISSION_EVENT_QUIT:
        KV_ASSERT(ticket->verdict == ADMISSION_WAITS && ticket->claim.pool == event->claim.pool);
        TAILQ_REMOVE(&pool->line, ticket, in_list);
        ticket->verdict = ADMISSION_REFUSED;
        if (event->now_us < ticket->claim.until_us) {
            pool->given_up_us = event->now_us;
        }
        break;
    case ADMISSION_EVENT_LIMIT:
        KV_ASSERT(event->limit.soft <= event->limit.most);
        pool->limit = event->limit;
        break;
    }
    serve_line(pool, event->now_us, ret_decided);
}

void admission_check(const struct admission *admission, enum admission_pool pool,
                     const struct admission_ticket *const *tickets, uint32_t count)
{
    const struct admission_stock *stock = &admission->pools[pool];
    uint64_t used = 0, exempt_held = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint64_t of_user = 0;
        for (uint32_t j = 0; j < count; j++) {
            of_user += tickets[j]->user == tickets[i]->user ? tickets[j]->held[pool] : 0;
        }
        /* [GA1] Use is the sum over the tickets. */
        KV_ASSERT(tickets[i]->user == NULL || tickets[i]->user->held[pool] == of_user);
        /* [GA3] Only one ticket is exempt. */
        KV_ASSERT(!tickets[i]->exempt[pool] || exempt_held == 0);
        used += tickets[i]->held[pool];
        exempt_held += tickets[i]->exempt[pool] ? tickets[i]->held[pool] : 0;
    }
    /* [GA1] Use is the sum over the tickets. */
    KV_ASSERT(used == stock->used && exempt_held == stock->exempt_held);
    /* [GA5] No claim waits that could be granted. */
    KV_ASSERT(next_in_line(stock, /* newest */ false) == NULL);
}
