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

/* A read on its way: its slot is raft's token. */
struct node_read {
    bool used;
    struct net_route route;
    kv_message_id id;
    struct kv_buffer body;
    struct node_timing timing;
    bool runs;          /* the application has it */
    bool recalled;      /* its user has changed: it is answered BUSY */
    kv_instant give_up; /* when it is answered BUSY */
    kv_instant arrived;
    uint32_t budget_ms;
    uint64_t round;          /* as in node_arrival */
    struct wire_reply reply; /* with an outcome: it waits for a second confirmation, in `body` */
    kv_index
        index; /* confirmed: everything up to here must be delivered first; 0: not confirmed yet */
    uint32_t next_free;
};

/* What has become of one copy of a write. PAUSED: it has had no answer, and is to be kept. */
struct node_fate {
    enum { NODE_FATE_TAKEN, NODE_FATE_REFUSED, NODE_FATE_PAUSED } kind;
    uint64_t work, cause; /* the latter if it is PAUSED */
};

/* node_requests.c: a request whose turn it is. */
struct node_fate node_on_ordered(struct node *node, struct node_member *member,
                                 const struct net_route *route, const struct wire_request *request,
                                 kv_instant arrived);
void node_on_stale_read(struct node *node, struct node_member *member,
                        const struct net_route *route, const struct wire_request *request,
                        kv_instant arrived);

/* node_reads.c: start a linearizable read; answer what raft has decided. */
void node_read_begin(struct node *node, struct node_member *member, const struct net_route *route,
                     const struct wire_request *request);
void node_read_resume(struct node *node, struct node_member *member,
                      const struct node_arrival *arrival); /* it has waited in the queue */
void node_read_decided(struct node *node, struct node_member *member,
                       const struct raft_read *decided);
void node_reads_unpark(struct node *node, struct node_member *member); /* after deliveries */
void node_reads_recall(struct node *node, struct node_member *member,
                       const bool changed[WIRE_USER_NUMBERS]);
void node_reads_close(struct node_member *member);

#endif
