/* SPDX-License-Identifier: Apache-2.0 */
/* queue: requests that wait at a node, and whose turn it is
 * (docs/internals/protocol/admission.md). Pure.
 *
 * A request waits in a *class*: that of its group's writes, or that of all reads. Within a class
 * users take turns, and then each user's connections, by deficit round robin. The cost of a request
 * is charged when it is known, which is after its turn. A connection's requests keep the order
 * of their ids.
 *
 *   add -> WAITING -> next -> finish
 *             ^ |                   remove ends a request in any state
 *      resume | v hold
 *            HELD                keep leads from either to KEPT
 *
 * Invariants. AQ1 A request is stored once for each connection; further copies are counted.
 *             AQ2 Every request is in exactly one list of waiting or held requests, and `bytes`
 *                 and the classes' counts are the sums over them.
 *             AQ3 Between two turns of a connection, no other connection of its user, and no other
 *                 user, is served more than a quantum and one request in each round.
 *             Asserted in admit_queue_check; AQ3 is tested.
 * Ownership.  Requests are copied in. An admit_request is valid until finish or remove.
 *
 * A6  A write that meets a snapshot's pause [snapshots.md] or a transaction's turn [turns.md], or
 *     that must wait for a lock [lock-waits.md], is held, and goes first when that wait has ended.
 *     While the group has room (A1), its turn also comes before a command that another group then
 *     names (A5).
 *     - A write that is held for a lock is refused only after its deadline, and does not count as
 *       overload.
 *     - Writes that come from a pause or a first run go first only while the group has room,
 *       and then take their connections' turns again, as in A25. Pauses take a tenth of the time
 *       at most, so they cannot starve those writes. Their client's later writes stay behind them,
 *       even after a wait for a lock.
 * A10 Each group's writes have a class, and all reads share one. In a class, users take turns, and
 *     then each user's connections. A turn is ADMIT_QUANTUM_WORK, and an excess is deducted from
 *     later turns. The callers of one gateway who are one user share a connection.
 * A11 A light client should not wait for a whole round of turns. So a connection that had no
 *     backlog goes first, with ADMIT_FIRST_WORK. At most ADMIT_QUEUE_JUMPS_MAX do so between two
 *     ordinary turns.
 * A12 A connection's requests are served in the order of their ids, so one that is sent again after
 *     a refusal gets its old place. Requests of different sessions keep the order of their arrival.
 *
 * Tests. tests/unit/admission/test_queue.c, tests/unit/admission/test_routes.c,
 * tests/unit/node/test_node_lines.c; the planted bug backlog_goes_first (AQ3) */
#ifndef KV_ADMISSION_QUEUE_H
#define KV_ADMISSION_QUEUE_H

#include "multicast/admission/request.h"

/* A user or a connection is granted this work in each round: some fifty small requests, whose
 * answers then share a frame. */
#define ADMIT_QUANTUM_WORK 65536

/* A user or connection that had no backlog gets a few small requests served first. At most
 * ADMIT_QUEUE_JUMPS_MAX may do that before an older one has had its turn. */
#define ADMIT_FIRST_WORK      4096
#define ADMIT_QUEUE_JUMPS_MAX 16

/* Expiry is exact to one tick. Later times than the wheel covers wait for its next turn. */
#define ADMIT_QUEUE_TICK_US 10000
#define ADMIT_QUEUE_TICKS   256

/* At most this many copies are counted for one request. Each gets its own refusal, so further
 * copies take memory again. */
#define ADMIT_QUEUE_COPIES_MAX 64

struct admit_queue;

static inline uint32_t admit_class_of(const struct admit_arrival *arrival)
{
    return arrival->request.mode == WIRE_REQUEST_ORDERED ? arrival->group.value : ADMIT_CLASS_READS;
}

struct admit_queue *admit_queue_new(void);
void admit_queue_destroy(struct admit_queue **queue);

/* Store a request at the end of its connection's list, or count it as a copy (AQ1). */
struct admit_request *admit_queue_add(struct admit_queue *queue,
                                      const struct admit_arrival *arrival);

/* Return any stored copy of a write, or NULL. */
struct admit_request *admit_queue_find_write(const struct admit_queue *queue, kv_group_id group,
                                             kv_message_id id);

/* Return the request whose turn it is, which stays until it is finished. Return NULL if all of the
 * class's requests are held or paused. */
struct admit_request *admit_queue_next(struct admit_queue *queue, uint32_t class_id);

/* Return the memory of all requests that the connection of this one has in its class. */
uint64_t admit_queue_backlog_bytes(const struct admit_request *queued);

/* Charge work to the connection and user of the request from `next`. `finish` also removes it. */
void admit_queue_charge(struct admit_request *queued, uint64_t work);
void admit_queue_finish(struct admit_queue *queue, struct admit_request *queued, uint64_t work);
void admit_queue_remove(struct admit_queue *queue, struct admit_request *queued);

/* Hold a request, so that it holds back no other, until those of its class and wait are resumed.
 * They then go first, in their order. */
void admit_queue_hold(struct admit_queue *queue, struct admit_request *queued,
                      struct admit_wait wait);

struct admit_request *admit_queue_first_held(const struct admit_queue *queue, uint32_t class_id,
                                             struct admit_wait wait); /* NULL: there is none */
void admit_queue_resume(struct admit_queue *queue, uint32_t class_id, struct admit_wait wait);
void admit_queue_resume_all(struct admit_queue *queue, uint32_t class_id);
bool admit_queue_has_resumed(const struct admit_queue *queue, uint32_t class_id);

/* [A12] Return whether one client has sent `a` before `b`. The ids tell that within a session, and
 * the order of arrival between the sessions of one connection. */
bool admit_queue_is_older(const struct admit_request *a, const struct admit_request *b);

/* Return the request before this one in its list. Before the first one comes the last. */
struct admit_request *admit_queue_previous(const struct admit_request *queued);
void admit_queue_put_first(struct admit_request *queued);

/* If the next request is a resumed one, return it to its connection's turn, and return true. */
bool admit_queue_rejoin(struct admit_queue *queue, struct admit_request *queued);

/* [A6, A25] If the class's next request comes from a pause, or has waited only for pages, all such
 * resumed requests rejoin. */
void admit_queue_rejoin_backlogs(struct admit_queue *queue, uint32_t class_id);

void admit_queue_postpone(struct admit_queue *queue, struct admit_request *queued,
                          kv_instant expires);

/* Keep a request whose copies have all been refused, until it expires again or comes again. */
void admit_queue_keep(struct admit_queue *queue, struct admit_request *queued, kv_instant expires);

/* Skip the connection of the request from `next`, until `wake` is called. */
void admit_queue_pause(struct admit_queue *queue, struct admit_request *queued);
void admit_queue_wake(struct admit_queue *queue);

/* Return a request whose time is up, or NULL. Remove it before the next call. */
struct admit_request *admit_queue_expired(struct admit_queue *queue, kv_instant now);

/* Let all requests of these users expire now. `users` is indexed by number. */
void admit_queue_recall(struct admit_queue *queue, const bool *users, uint32_t user_count);

/* Return the newest request of the connection that has the most bytes. The queue must not be
 * empty. */
struct admit_request *admit_queue_heaviest(struct admit_queue *queue);

const struct admit_counts *admit_queue_counts(const struct admit_queue *queue);

/* Assert AQ1 and AQ2. This is slow. */
void admit_queue_check(const struct admit_queue *queue);

#endif
