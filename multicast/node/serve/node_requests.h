/* SPDX-License-Identifier: Apache-2.0 */
/* node_requests: the handlers of clients' writes and reads. The node's own thread runs them. */
#ifndef KV_NODE_NODE_REQUESTS_H
#define KV_NODE_NODE_REQUESTS_H

#include "multicast/node/serve/node_admission.h"
#include "multicast/node/base/node_meter.h"
#include "multicast/raft/raft.h"

/* Each read in progress also has a place in the replica's Raft core, so both have one limit. */
#define NODE_READS_MAX RAFT_READS_MAX

/* A read may wait behind a command that needs another group, which may be down. The read is given
 * up after this time, or earlier if its client's deadline passes or its connection closes. */
#define NODE_READ_WAIT_US 30000000

/* This is a linearizable read in progress. Raft first confirms that this replica still leads, in a
 * round of heartbeats. The read then waits for the deliveries that it must see, and runs in the
 * application. Raft and the application know it by its index in the replica's array. */
struct node_read {
    bool used;
    struct net_route route;
    kv_message_id id;
    struct kv_buffer body;
    struct node_timing timing;
    bool runs;          /* the application has the read */
    bool recalled;      /* the user's rights have changed, so the read is answered BUSY */
    kv_instant give_up; /* time at which the read is answered BUSY */
    kv_instant arrived;
    kv_instant asked; /* time at which Raft was last asked to confirm the read */
    kv_term term;     /* if not 0, no round was run: the client's confirmers must report it */
    uint32_t budget_ms;
    uint64_t round; /* the number of the first round that can confirm this read */
    /* An answer may need a second confirmation [placement.md, RD4]. While it waits for that,
     * `reply` has an outcome, and `body` holds the answer instead of the request. */
    struct wire_reply reply;
    /* Raft has confirmed the read at this index, and all entries up to it must be delivered before
     * the read runs. It is 0 before the confirmation. */
    kv_index index;
    uint32_t next_free;
};

/* A client may resend a request, so several copies of it can wait. A fate says what was decided for
 * one copy: it was TAKEN (begun, or answered from its record), REFUSED, or PAUSED. A PAUSED copy
 * has had no answer, and the caller keeps it in the admission queue. */
struct node_fate {
    enum { NODE_FATE_TAKEN, NODE_FATE_REFUSED, NODE_FATE_PAUSED } kind;
    uint64_t work;          /* the cost that admission charges for it */
    struct admit_wait wait; /* if PAUSED, what it waits for */
};

/* node_requests.c: handle a request that must go through the log, once admission lets it begin. */
struct node_fate node_on_ordered(struct node *node, struct node_member *member,
                                 const struct node_offer *offer);
/* Answer a read from the replica's present state. Return false, without an answer, if it has to
 * wait because committed commands still wait for a slice of execution [execution.md]. */
bool node_on_stale_read(struct node *node, struct node_member *member,
                        const struct node_offer *offer);

/* node_reads.c: start a linearizable read, and act on what Raft has decided. */
void node_read_begin(struct node *node, struct node_member *member, const struct net_route *route,
                     const struct wire_request *request);
/* Tell a client this replica's term, as one of its confirmers [confirmers.md, CF4]. */
void node_on_term_request(struct node *node, const struct net_route *route, kv_group_id group,
                          const struct wire_term_request *request);
/* Go on with a read that has waited in the admission queue. It needs no confirmation of its own if
 * a round that began after its arrival has been confirmed meanwhile. */
void node_read_resume(struct node *node, struct node_member *member,
                      const struct node_offer *offer);
/* Go on with a read that Raft has confirmed, or refuse it if this replica no longer leads. */
void node_read_decided(struct node *node, struct node_member *member,
                       const struct raft_read *decided);
/* Call this after deliveries, to run the confirmed reads that were waiting for them. */
void node_reads_unpark(struct node *node, struct node_member *member);
/* The reads of these users were checked against rights that have changed, so answer them BUSY. */
void node_reads_recall(struct node *node, struct node_member *member,
                       const bool changed[WIRE_USER_NUMBERS]);
void node_reads_close(struct node_member *member);

#endif
