/* SPDX-License-Identifier: Apache-2.0 */
/* admission: decides which request gets the gateway's memory, clients and places, and which one
 * waits or is refused. [gate.md, GT23]
 *
 * Each resource is a pool with a limit. A request has a ticket, and claims amounts of pools for it.
 * A claim names the part of the limit that it may fill, so large or long claims leave room for
 * small and brief ones. Under a memory limit a pool also has a lower, soft limit. That one only
 * makes claims wait, and one ticket at a time may exceed it, so no request is too large for it.
 *
 * Model.      admission_step(event) -> effects; no I/O, clock or allocation; one thread at a time.
 * Invariants. GA1 A pool's use is the sum of what its tickets hold. So is a user's.
 *             GA2 A grant stays within the claim's part of the limit. Only a light user, who then
 *                 holds at most a sixteenth of the pool, gets up to an eighth of the limit more.
 *             GA3 The same holds for the soft limit, without what the one exempt ticket holds.
 *             GA4 A claim does not overtake a waiting one of a user who holds less, unless its user
 *                 is light or it may fill the whole pool.
 *             GA5 No claim waits that could be granted, and none is granted after its deadline.
 * Ownership.  The caller owns users and tickets. A ticket must stay in place while it waits.
 *
 * Tests. tests/unit/gate/test_admission.c; tests/gate/test_overload.py for GA2 and GA5;
 * tests/gate/test_memory_limit.py for GA3 */
#ifndef CLIENT_GATE_ADMISSION_ADMISSION_H
#define CLIENT_GATE_ADMISSION_ADMISSION_H

#include <stdint.h>
#include <sys/queue.h>

enum admission_pool {
    ADMISSION_DESCRIPTORS,  /* file descriptors of connections and clients */
    ADMISSION_CONNECTIONS,  /* HTTP connections of known users, without watches */
    ADMISSION_BODIES,       /* bytes of HTTP bodies */
    ADMISSION_REQUESTS,     /* HTTP requests in progress, without the stalled ones */
    ADMISSION_STALLED,      /* those that have waited long for the store */
    ADMISSION_WAITERS,      /* those that have asked to wait, for a lock or in a call */
    ADMISSION_LOCK_WAITERS, /* the waiters that wait for a lock */
    ADMISSION_UNOPENED,     /* watches that wait for a place among the openings */
    ADMISSION_OPENINGS,     /* watches that list rows or catch up */
    ADMISSION_CLIENTS,      /* libkv clients that requests have for themselves */
    ADMISSION_MEMORY,       /* bytes for parsing, executing and answering */
    ADMISSION_POOLS
};

/* Parts of a limit are counted in these units. */
#define ADMISSION_WHOLE 320

/* Zero holds nothing. */
struct admission_user {
    uint64_t held[ADMISSION_POOLS];
};

struct admission_claim {
    enum admission_pool pool;
    uint64_t amount;   /* beside what the ticket holds; at least 1 */
    uint32_t part;     /* 1 to ADMISSION_WHOLE */
    uint64_t until_us; /* the deadline for waiting; 0: the claim never waits */
};

enum admission_verdict { ADMISSION_GRANTED, ADMISSION_WAITS, ADMISSION_REFUSED };

/* Set the user, and zero the rest. The user may change only while it holds nothing. */
struct admission_ticket {
    struct admission_user *user; /* NULL: not known, and never light */
    uint64_t held[ADMISSION_POOLS];
    bool exempt[ADMISSION_POOLS];   /* [GA3] may exceed the soft limit */
    enum admission_verdict verdict; /* the decision on the ticket's last claim */
    struct admission_claim claim;
    TAILQ_ENTRY(admission_ticket) in_list; /* the pool's line, or the effects */
};

TAILQ_HEAD(admission_tickets, admission_ticket);

struct admission_limit {
    uint64_t most, soft; /* soft <= most */
    bool waits_at_most;  /* otherwise a claim waits only for the soft limit */
};

struct admission {
    struct admission_stock {
        struct admission_limit limit;
        uint64_t used;
        uint64_t exempt_held; /* GA3; 0: no ticket is exempt */
        uint64_t given_up_us; /* when a claim last quit before its deadline; 0: never */
        struct admission_tickets line;
    } pools[ADMISSION_POOLS];
};

enum admission_event_kind {
    ADMISSION_EVENT_CLAIM, /* sets the ticket's verdict */
    ADMISSION_EVENT_HOLD,  /* the ticket holds exactly claim.amount of claim.pool; never refused */
    ADMISSION_EVENT_QUIT,  /* the ticket's waiting claim is refused */
    ADMISSION_EVENT_LIMIT  /* claim.pool has this limit from now on */
};

struct admission_event {
    enum admission_event_kind kind;
    uint64_t now_us;
    struct admission_ticket *ticket;
    struct admission_claim claim;
    struct admission_limit limit;
};

/* All limits begin as 0. The core must stay in place. */
void admission_init(struct admission *admission);

/* *ret_decided gets the other tickets whose wait has ended; it is valid until the next step. A wait
 * may outlast its deadline, so its owner sends QUIT then. */
void admission_step(struct admission *admission, const struct admission_event *event,
                    struct admission_tickets *ret_decided);

/* Assert GA1 and GA5 in a pool, given all tickets that hold or claim anything. */
void admission_check(const struct admission *admission, enum admission_pool pool,
                     const struct admission_ticket *const *tickets, uint32_t count);

#endif
