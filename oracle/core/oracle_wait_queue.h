/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_wait_queue: the requests that wait for locks. [docs/internals/protocol/lock-waits.md]
 *
 * A partition refuses a command that meets a held lock. The oracle then keeps it as a *waiter*,
 * which is in no queue anywhere, and dispatches it again in its client's name.
 *
 * Which waiters there are is replicated state. It changes only while a command holds all of its
 * keys at the oracle, so all replicas agree. When to dispatch one is its leader's own judgement: a
 * wrong one costs another refusal.
 *
 * Invariants. LN1 A waiter has one place for each of its keys, and each list of places ascends by
 *                 ticket.
 *             LN2 A key has an entry if and only if a lease or a waiter names it.
 *             LN3 A waiter is dispatched to be executed only while its caller is known to wait.
 *             LN4 All replicas execute the messages of one waiter in the order of their delivery.
 * Threads.    Pure; one thread at a time. */
#ifndef ORACLE_CORE_ORACLE_WAIT_QUEUE_H
#define ORACLE_CORE_ORACLE_WAIT_QUEUE_H

#include <bsd/sys/tree.h>
#include <sys/queue.h>

#include "multicast/base/hash_table.h"
#include "multicast/base/little_endian.h"
#include "oracle/core/oracle_gap.h"
#include "oracle/core/oracle_ids.h"
#include "partition/engine/machine.h"

struct oracle_lease;
struct oracle_machine;

/* Beyond these, a request that would wait is answered BUSY. They are checked before ordering, so
 * commands that are under way may exceed them. */
#define ORACLE_WAITERS_MAX      65536
#define ORACLE_WAITER_BYTES_MAX (UINT64_C(64) * 1024 * 1024)

/* Waiters that are dispatched at one time. */
#define ORACLE_WAITERS_SENT_MAX 1024

/* Dispatches of one waiter, which its id has room for. Then its client has to ask again. */
#define ORACLE_WAITER_DISPATCHES_MAX 1024

/* Bits of a waiter's claim on one key. */
enum { ORACLE_CLAIM_WRITES = 1, ORACLE_CLAIM_LOCKS = 2, ORACLE_CLAIMS = 4 };

/* Sets of kinds have the bit 1 << kind. */
#define ORACLE_LOCK_KINDS                                                                          \
    (1U << ORACLE_CLAIM_LOCKS | 1U << (ORACLE_CLAIM_LOCKS | ORACLE_CLAIM_WRITES))

static inline unsigned oracle_conflicts_of(unsigned kind)
{
    const unsigned writing =
        1U << ORACLE_CLAIM_WRITES | 1U << (ORACLE_CLAIM_LOCKS | ORACLE_CLAIM_WRITES);
    return (kind & ORACLE_CLAIM_WRITES) != 0 ? (1U << ORACLE_CLAIMS) - 1 : writing;
}

/* Return whether a client's request may wait. Commands other than LOCK reach the wait queue as an
 * EXEC. */
static inline bool oracle_may_wait(const struct wire_command *command)
{
    return (command->op == WIRE_OP_LOCK || command->exec) && !command->no_wait &&
           !wire_command_has_token(command);
}

struct oracle_claim {
    struct oracle_waiter *waiter;
    struct oracle_key *key;
    unsigned kind;
    TAILQ_ENTRY(oracle_claim) link;
};

/* A hold links a key to a lease that names it. */
struct oracle_hold {
    struct oracle_lease *lease;
    LIST_ENTRY(oracle_hold) link;
};

struct oracle_key {
    TAILQ_HEAD(oracle_claim_list, oracle_claim) claims[ORACLE_CLAIMS];
    uint32_t leases[2]; /* shared and exclusive, held or being voted on; no part of the state */
    LIST_HEAD(oracle_hold_list, oracle_hold) holds; /* This lists those leases. */
    RB_ENTRY(oracle_key) in_order;
    UT_hash_handle hh;
    kv_slice name; /* This points to `bytes`. */
    uint8_t bytes[];
};
RB_HEAD(oracle_key_tree, oracle_key);

/*   WAITS -> READY -> SENT -> gone
 *     ^--------'-------'          it must wait after all; it was refused again */
enum oracle_waiter_phase { ORACLE_WAITER_WAITS, ORACLE_WAITER_READY, ORACLE_WAITER_SENT };

enum oracle_caller {
    ORACLE_CALLER_UNHEARD, /* by this leader */
    ORACLE_CALLER_WAITS,
    ORACLE_CALLER_GONE
};

struct oracle_waiter {
    struct oracle_id key;
    kv_message_id id; /* the id of the client's request */
    uint64_t floor;
    kv_timestamp ticket;    /* timestamp of the message with which the waiter joined */
    uint32_t dispatches;    /* that have been executed */
    struct kv_buffer asked; /* as an EXEC */

    /* The rest follows from that, or is this replica's own. Times are replicated time. */
    bool locks, moves;
    uint32_t claim_count;
    struct oracle_claim *claims;
    enum oracle_waiter_phase phase;
    enum oracle_caller caller;
    /* The waiter joined at `since`; its caller counts as gone from either of the other times. */
    uint64_t since, silent_at, deadline;
    bool rests; /* the waiter is skipped until the next TICK */
    kv_group_set destinations;
    uint64_t number;       /* SENT: of the dispatch */
    struct kv_buffer body; /* SENT */
    TAILQ_ENTRY(oracle_waiter) by_ticket, in_phase;
    UT_hash_handle hh;
};
TAILQ_HEAD(oracle_waiter_list, oracle_waiter);

struct oracle_wait_queue {
    bool is_saved;                 /* from REPLAY_LEVEL_WAIT_QUEUE on */
    struct oracle_ids withdrawals; /* [locks.md, T10] those from that level on */
    struct oracle_waiter *by_id;
    struct oracle_waiter_list all;
    uint64_t digest; /* hash of the waiters */

    struct oracle_key *keys;
    struct oracle_key_tree keys_in_order; /* Prefixes are looked up here. */
    uint64_t bytes;
    struct oracle_waiter_list ready, sent;
    uint32_t sent_count;
    struct oracle_ids deadlines; /* for requests that may join soon */
    kv_group_set down, lost;     /* the latter have been down for long */
    uint64_t down_at;            /* when the last one went down */
    uint64_t leadership;
    struct oracle_gap gap;
};

/* ---- oracle_keys.c: the entries of keys ---- */

/* The first returns NULL for a key without an entry, and the second makes one. */
struct oracle_key *oracle_keys_find(const struct oracle_wait_queue *queue, kv_slice name);
struct oracle_key *oracle_keys_ensure(struct oracle_wait_queue *queue, kv_slice name);
void oracle_keys_remove(struct oracle_wait_queue *queue, struct oracle_key *key);

/* Exactly one of the two is set. */
struct oracle_locker {
    const struct oracle_lease *lease;
    const struct oracle_waiter *waiter;
};

/* A search gives up after this many keys and claims, which take a few milliseconds. */
#define ORACLE_SEARCH_STEPS_MAX 65536

/* Fill the empty *ret with the locks that name a key under any of the prefixes, each once: leases
 * by serial, then waiters by ticket. Other keys cost nothing. Return false on giving up. */
bool oracle_keys_find_lockers(struct oracle_wait_queue *queue, const kv_slice *prefixes,
                              uint32_t count, struct kv_buffer *ret);

/* ---- oracle_wait_queue.c: the replicated state ---- */

void oracle_wait_queue_init(struct oracle_wait_queue *queue);
void oracle_wait_queue_clear(struct oracle_wait_queue *queue); /* `is_saved` stays */

/* Any attempt of it, or NULL. */
struct oracle_waiter *oracle_wait_queue_find(const struct oracle_wait_queue *queue,
                                             kv_message_id id);

/* Return whether the command that is open would wait, and there is no room for it. */
bool oracle_wait_queue_is_full(const struct oracle_machine *machine);

/* The variables of a LOCK that is open. */
void oracle_wait_queue_footprint(const struct oracle_machine *machine,
                                 struct machine_footprint *ret);

/* [LW3] Return whether the LOCK or EXEC that is open is new, and conflicts with a waiter. */
bool oracle_wait_queue_is_ahead(const struct oracle_machine *machine);

/* [LW2] Let the command that is open wait. It holds all of its keys. False: it cannot. */
bool oracle_wait_queue_join(struct oracle_machine *machine);

/* The dispatch that is open has been executed with this verdict, which may become another one. */
enum machine_outcome oracle_wait_queue_on_dispatch(struct oracle_machine *machine,
                                                   struct oracle_waiter *waiter,
                                                   enum wire_verdict *verdict);

/* A lease on the keys of this LOCK begins, or ends. */
void oracle_wait_queue_add_lease(struct oracle_wait_queue *queue, struct oracle_lease *lease,
                                 const struct wire_command *lock);
void oracle_wait_queue_end_lease(struct oracle_wait_queue *queue, struct oracle_lease *lease,
                                 const struct wire_command *lock);

/* Below REPLAY_LEVEL_WAIT_QUEUE, these add nothing to the digest and the saved bytes. */
uint64_t oracle_wait_queue_digest(const struct oracle_wait_queue *queue);
void oracle_wait_queue_save(const struct oracle_machine *machine, struct kv_buffer *ret);
bool oracle_wait_queue_load(struct oracle_machine *machine, struct kv_le_reader *reader);

/* ---- oracle_wait_queue_turns.c: the leader's judgement ---- */

/* A waiter has joined or was loaded; it has been refused again. */
void oracle_wait_queue_greet(struct oracle_machine *machine, struct oracle_waiter *waiter);
void oracle_wait_queue_requeue(struct oracle_wait_queue *queue, struct oracle_waiter *waiter);

/* Something has left the key that may have held back claims of these kinds. */
void oracle_wait_queue_recheck_key(struct oracle_wait_queue *queue, const struct oracle_key *key,
                                   unsigned kinds);
void oracle_wait_queue_recheck(struct oracle_wait_queue *queue, struct oracle_waiter *waiter);

/* [LW5] A request has come that is open; its caller has left; all callers of a client have. */
void oracle_wait_queue_hear(struct oracle_machine *machine, kv_message_id id, uint32_t budget_ms);
void oracle_wait_queue_dismiss(struct oracle_wait_queue *queue, struct oracle_waiter *waiter);

/* Dismiss the waiters of a client session, and return whether it has any. */
bool oracle_wait_queue_dismiss_client(struct oracle_wait_queue *queue, kv_session_id client);

void oracle_wait_queue_tick(struct oracle_machine *machine);

/* Return how much ordered time may pass before a TICK changes anything in the wait queue. */
uint64_t oracle_wait_queue_time_left(const struct oracle_machine *machine);

/* Waiters whose turn it is get the numbers of their dispatches, as far as there is room. */
void oracle_wait_queue_send(struct oracle_machine *machine, const struct machine_moment *now);

/* The dispatch with the lowest number above `after`. */
bool oracle_wait_queue_next(const struct oracle_wait_queue *queue, uint64_t after,
                            struct machine_dispatch *ret);

#endif
