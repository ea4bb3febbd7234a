/* SPDX-License-Identifier: Apache-2.0 */
/* node_admission: the driver of the admission core (multicast/admission/admission.h). It gathers
 * the facts that the core asks for, and carries out its decisions.
 *
 * Threads.    The node's own.
 * Ownership.  Inputs are borrowed until the call returns. */
#ifndef KV_NODE_NODE_ADMISSION_H
#define KV_NODE_NODE_ADMISSION_H

#include "multicast/admission/large.h"
#include "multicast/admission/lines.h"
#include "multicast/node/base/node_observer.h"

struct node;
struct node_member;

/* An offer is one copy of a request, on its way to its application. */
struct node_offer {
    const struct net_route *route;
    const struct wire_request *request;
    kv_instant arrived;
    const struct admit_request *queued; /* NULL if the request is not in the queue */
    struct admit_waited waited;
};

/* ---- node_admission.c: facts ---- */

void node_admission_open(struct node *node);

struct admit_group_facts node_admission_group(const struct node *node,
                                              const struct node_member *member);

/* Return the groups whose replicas here are behind with their checkpoints or their execution. */
kv_group_set node_admission_stalled(const struct node *node);

/* [AD3] Return whether a write is in this group's log, or another group has proposed it. No wait of
 * any kind applies to such a write. This includes one that only this group gets from its client,
 * because a former leader may have passed it on. */
bool node_admission_is_begun(const struct node *node, const struct node_member *member,
                             const struct wire_request *request);

/* Return whether a request that has just arrived has to wait. */
bool node_admission_holds(const struct node *node, const struct node_member *member,
                          const struct node_offer *offer);

/* Decide about facts->queued, whose turn it is, and complete the facts. */
struct admit_decision node_admission_decide(const struct node *node,
                                            const struct node_member *member,
                                            struct admit_facts *facts);

/* Return whether a large command has to wait. */
bool node_admission_holds_large(struct node *node, const struct node_member *member,
                                const struct node_offer *offer, uint64_t large_bytes);

/* Return whether a read must be refused, because its large reply may not leave now. */
bool node_admission_refuses_reply(struct node *node, size_t bytes);

/* Let a request wait for its turn. The second function gives it another wait. */
struct admit_request *node_admission_add(struct node *node, const struct node_member *member,
                                         const struct node_offer *offer);
void node_admission_hold(struct node *node, struct admit_request *queued, struct admit_wait wait);

/* Count a write that has been ordered, and return its whole work. */
uint64_t node_admission_take(struct node *node, const struct node_member *member,
                             const struct wire_request *request, uint64_t work);
void node_admission_take_large(struct node *node, const struct node_member *member,
                               const struct admit_cost *cost, bool moves_values);

/* Tell the core about a replica's commits, about all progress of its log, and about the large
 * commands that have ended. */
void node_admission_follow_commits(const struct node *node, const struct node_member *member);
void node_admission_follow_log(const struct node *node, const struct node_member *member);
void node_admission_follow_large(struct node *node);

/* Watch a large reply that leaves in this iteration. Call the second function at `uplink_at`. */
void node_admission_watch_reply(struct node *node, const struct net_route *route,
                                kv_instant deadline);
void node_admission_tick_uplink(struct node *node);

/* ---- node_admission_turn.c: effects ---- */

struct node_queue_facts node_admission_facts(const struct node *node);

#endif
