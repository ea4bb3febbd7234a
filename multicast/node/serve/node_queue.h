/* SPDX-License-Identifier: Apache-2.0 */
/* node_queue: requests that wait at a node, and whose turn it is
 * (docs/internals/protocol/admission.md). Pure.
 *
 * A request waits in a *lane*: that of its group's writes, or that of all reads. Within a lane
 * users take turns, and then each user's connections, by deficit round robin. The cost of a request
 * is charged when it is known, which is after its turn. A connection's requests keep the order
 * of their ids.
 *
 *   add -> WAITING -> next -> finish
 *             ^ |                   remove ends a request in any state
 *      resume | v step_aside
 *            ASIDE               keep leads from either to KEPT
 *
 * Invariants. AQ1 A request is stored once for each connection; further copies are counted.
 *             AQ2 Every request is in exactly one list of waiting or aside requests, and `bytes`
 *                 and the lanes' counts are the sums over them.
 *             AQ3 Between two turns of a connection, no other connection of its user, and no other
 *                 user, is served more than a quantum and one request in each round.
 *             Asserted in node_queue_check; AQ3 is tested.
 * Ownership.  Requests are copied in. A node_queued is valid until finish or remove. */
#ifndef KV_NODE_NODE_QUEUE_H
#define KV_NODE_NODE_QUEUE_H

#include <sys/queue.h>

#include "multicast/base/fetch.h"
#include "multicast/base/hash_table.h"
#include "multicast/net/net.h"
#include "multicast/wire/message.h"

/* Lanes below this are those of the groups' writes. */
#define NODE_LANE_READS KV_GROUPS_MAX
#define NODE_LANE_KEPT  (NODE_LANE_READS + 1) /* a lane with only requests that are aside */
#define NODE_LANES      (NODE_LANE_KEPT + 1)

/* A user or a connection is granted this work in each round: some fifty small requests, whose
 * answers then share a frame. */
#define NODE_QUANTUM_WORK 65536

/* A user or connection that had no backlog gets a few small requests served first. At most
 * NODE_QUEUE_JUMPS_MAX may do that before an older one has had its turn. */
#define NODE_FIRST_WORK      4096
#define NODE_QUEUE_JUMPS_MAX 16

/* Expiry is exact to one tick. Later times than the wheel covers wait for its next turn. */
#define NODE_QUEUE_TICK_US 10000
#define NODE_QUEUE_TICKS   256

/* At most this many copies are counted for one request. Each gets its own refusal, so further
 * copies take memory again. */
#define NODE_QUEUE_COPIES_MAX 64

/* An arrival holds what a node knows of a request besides its body. */
struct node_arrival {
    struct net_route route;
    kv_group_id group;
    struct wire_request request;
    kv_instant arrived;
    kv_instant expires; /* time at which the request is refused; may be NEVER */
    uint64_t round;     /* the first confirmation that can serve a read (node_reads.c) */
};

struct node_share;

struct node_queued {
    struct node_arrival arrival; /* the request's body is `body` */
    uint32_t copies;             /* copies that have had no answer; 0: the request is kept */
    bool was_aside;              /* the request has been aside, so its wait is no sign of load */
    bool was_in_line;            /* node_lines has counted its arrival */
    struct kv_fetch_progress fetched;

    struct node_share *share;
    TAILQ_ENTRY(node_queued) in_share;
    LIST_ENTRY(node_queued) in_tick;
    struct node_queued_key {
        struct kv_message_key message;
        uint64_t group;
        uint64_t connection; /* a hash; 0 for a write with a session, whose id is unique */
    } key;
    UT_hash_handle hh;
    uint8_t body[];
};

struct node_queue;

struct node_queue *node_queue_new(void);
void node_queue_destroy(struct node_queue **queue);

/* Store a request at the end of its connection's list, or count it as a copy (AQ1). */
struct node_queued *node_queue_add(struct node_queue *queue, const struct node_arrival *arrival);

/* Return any stored copy of a write, or NULL. */
struct node_queued *node_queue_find_write(const struct node_queue *queue, kv_group_id group,
                                          kv_message_id id);

/* Return the request whose turn it is, which stays until it is finished. Return NULL if all of the
 * lane's requests are aside or resting. */
struct node_queued *node_queue_next(struct node_queue *queue, uint32_t lane);

/* Return the memory of all requests that the connection of this one has in its lane. */
uint64_t node_queue_backlog_bytes(const struct node_queued *queued);

/* Charge work to the connection and user of the request from `next`. `finish` also removes it. */
void node_queue_charge(struct node_queued *queued, uint64_t work);
void node_queue_finish(struct node_queue *queue, struct node_queued *queued, uint64_t work);
void node_queue_remove(struct node_queue *queue, struct node_queued *queued);

/* Set a request aside, so that it holds back no other, until those of its lane and cause are
 * resumed. They then go first, in their order. A cause is not 0. */
void node_queue_step_aside(struct node_queue *queue, struct node_queued *queued, uint64_t cause);
bool node_queue_has_aside(const struct node_queue *queue, uint32_t lane, uint64_t cause);
struct node_queued *node_queue_first_aside(const struct node_queue *queue, uint32_t lane,
                                           uint64_t cause); /* NULL: there is none */
void node_queue_resume(struct node_queue *queue, uint32_t lane, uint64_t cause);
void node_queue_resume_all(struct node_queue *queue, uint32_t lane);

/* Return the request before this one in its list. Before the first one comes the last. */
struct node_queued *node_queue_previous(const struct node_queued *queued);
void node_queue_put_first(struct node_queued *queued);

/* If the next request is a resumed one, return it to its connection's turn, and return true. */
bool node_queue_rejoin(struct node_queue *queue, struct node_queued *queued);

void node_queue_postpone(struct node_queue *queue, struct node_queued *queued, kv_instant expires);

/* Keep a request whose copies have all been refused, until it expires again or comes again. */
void node_queue_keep(struct node_queue *queue, struct node_queued *queued, kv_instant expires);

/* Skip the connection of the request from `next`, until `wake` is called. */
void node_queue_rest(struct node_queue *queue, struct node_queued *queued);
void node_queue_wake(struct node_queue *queue);

/* Return a request whose time is up, or NULL. Remove it before the next call. */
struct node_queued *node_queue_expired(struct node_queue *queue, kv_instant now);

/* Let all requests of these users expire now. `users` is indexed by number. */
void node_queue_recall(struct node_queue *queue, const bool *users, uint32_t user_count);

/* Return the newest request of the connection that has the most bytes. The queue must not be
 * empty. */
struct node_queued *node_queue_heaviest(struct node_queue *queue);

/* These counts are read on the hot path, so callers keep a pointer to them. */
struct node_queue_counts {
    uint64_t bytes; /* memory of all stored requests */
    uint32_t waiting[NODE_LANES], aside[NODE_LANES];
};
const struct node_queue_counts *node_queue_counts(const struct node_queue *queue);

/* Assert AQ1 and AQ2. This is slow. */
void node_queue_check(const struct node_queue *queue);

#endif
