/* SPDX-License-Identifier: Apache-2.0 */
/* node_requests: the handlers of clients' writes and reads. The node's own thread runs them. */
#ifndef KV_NODE_NODE_REQUESTS_H
#define KV_NODE_NODE_REQUESTS_H

#include "multicast/node/serve/node_admission.h"
#include "multicast/node/base/node_meter.h"
#include "multicast/raft/raft.h"

/* A replica holds as many reads that await confirmation or delivery as its Raft core takes. */
#define NODE_READS_MAX RAFT_READS_MAX

/* A read that waits for messages to several groups gives up after this time, or with its client. */
#define NODE_READ_WAIT_US 30000000

/* This is a read in progress. Its index in the replica's array is Raft's token. */
struct node_read {
    bool used;
    struct net_route route;
    kv_message_id id;
    struct kv_buffer body;
    struct node_timing timing;
    bool runs;          /* the application has the read */
    bool recalled;      /* the read's user has changed, so it is answered BUSY */
    kv_instant give_up; /* time at which the read is answered BUSY */
    kv_instant arrived;
    kv_instant asked; /* time at which Raft was last asked to confirm the read */
    kv_term term;     /* not 0: there was no round, and the client's confirmers have to tell this */
    uint32_t budget_ms;
    uint64_t round; /* the first confirmation that can serve the read */
    /* If this has an outcome, the answer waits in `body` for a second confirmation. */
    struct wire_reply reply;
    /* Everything up to this confirmed index must be delivered first. It is 0 before the
     * confirmation. */
    kv_index index;
    uint32_t next_free;
};

/* A fate says what has become of one copy of a write. A PAUSED copy has had no answer, and is to be
 * kept. */
struct node_fate {
    enum { NODE_FATE_TAKEN, NODE_FATE_REFUSED, NODE_FATE_PAUSED } kind;
    uint64_t work;
    struct admit_wait wait; /* Only PAUSED has one. */
};

/* node_requests.c: handle a request whose turn it is. */
struct node_fate node_on_ordered(struct node *node, struct node_member *member,
                                 const struct node_offer *offer);
/* Return false if the read has to wait until no command waits for a slice. */
bool node_on_stale_read(struct node *node, struct node_member *member,
                        const struct node_offer *offer);

/* node_reads.c: start a linearizable read, and act on what Raft has decided. */
void node_read_begin(struct node *node, struct node_member *member, const struct net_route *route,
                     const struct wire_request *request);
void node_on_term_request(struct node *node, const struct net_route *route, kv_group_id group,
                          const struct wire_term_request *request);
/* The read has waited in the queue. */
void node_read_resume(struct node *node, struct node_member *member,
                      const struct node_offer *offer);
void node_read_decided(struct node *node, struct node_member *member,
                       const struct raft_read *decided);
/* Call this after deliveries. */
void node_reads_unpark(struct node *node, struct node_member *member);
void node_reads_recall(struct node *node, struct node_member *member,
                       const bool changed[WIRE_USER_NUMBERS]);
void node_reads_close(struct node_member *member);

#endif
