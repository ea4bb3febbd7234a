/* SPDX-License-Identifier: Apache-2.0 */
/* node_port: what an application says through its member, on the node's thread, while one of its
 * slots (node.h) runs. */
#ifndef MULTICAST_NODE_NODE_PORT_H
#define MULTICAST_NODE_NODE_PORT_H

#include "multicast/workers/node_workers.h"
#include "multicast/order/order.h"

struct wire_directory;
struct node;
struct node_member;

/* The answer to an executed message. */
struct node_answer {
    kv_message_id id;
    kv_timestamp timestamp;
    kv_index index;
    kv_slice body;
};

/* The answer to a read. */
struct node_read_answer {
    uint64_t token;
    kv_timestamp timestamp; /* of the last message that it has seen */
    kv_slice body;
    /* The answer holds only if this member still led at that time; zero: at the read's arrival. */
    kv_instant leads_at;
    uint64_t work; /* The read has cost this beyond its bytes and those of its answer. */
};

/* Where a slot of an application runs: its member, at this moment. Valid while the slot runs. */
/* [mesh.md, M7] A replica that has lost its leader stays silent for NODE_DEFER_US. That is longer
 * than any leader's execution barrier, which lasts four of these round trips at most. */
#define NODE_PORT_ROUND_TRIP_US_MAX 400000
#define NODE_DEFER_US               (UINT64_C(5) * NODE_PORT_ROUND_TRIP_US_MAX)

struct node_port {
    struct node *node;
    struct node_member *member;
    kv_instant now;
    bool leads;
    uint64_t position;                      /* of the last delivery that the application has had */
    const struct wire_directory *directory; /* the node's copy */
    const struct wire_config *members;      /* of its group */
    kv_group_set silent;                    /* node_port_submit refuses messages to these groups */
    kv_group_set failed;                    /* these seem to be down; none unless it leads */
    uint64_t round_trip_us; /* the longest between any nodes, up to the limit above */
};

/* Inputs are borrowed until the call returns. */

/* Answer a message, if somebody waits for it here. */
void node_port_answer(const struct node_port *port, const struct node_answer *answer);

/* A message is finished here, and another group answers it: nobody waits for it any more. */
void node_port_dismiss(const struct node_port *port, kv_message_id id);
void node_port_answer_read(const struct node_port *port, const struct node_read_answer *answer);
void node_port_refuse_read(const struct node_port *port,
                           uint64_t token); /* the body is no valid read */
void node_port_refuse_stuck_read(const struct node_port *port, uint64_t token, kv_slice why);

/* The longest round trip between any nodes, or to the client of this read if that is longer. */
uint64_t node_port_read_round_trip_us(const struct node_port *port, uint64_t token);

/* A message of the kinds SIGNAL, SIGNAL_REQUEST, SIGNAL_ACK or FORWARD: to `to` if that is set,
 * else to the leader of its group or to all of its members. Sender and speaker are filled in. It
 * may be lost. */
void node_port_send(const struct node_port *port, const struct wire_message *message,
                    bool everyone);

/* Log what another group has told, or order a message. It may fail without a trace: the application
 * sees what is committed. */
void node_port_append(const struct node_port *port, const struct order_remote *remote);
void node_port_submit(const struct node_port *port, const struct order_submit *submit);

/* The writes that were NODE_HELD for this timestamp are offered again, in their order. */
void node_port_resume(const struct node_port *port, kv_timestamp cause);

/* The leader waits for its followers to deliver what it has: they are told now, not with the next
 * entries. */
void node_port_announce(const struct node_port *port);

/* A computation, for the workers of the node or for its own thread. It comes back as
 * NODE_EVENT_WORKED, once, or is dropped when the node ends; `owner` is filled in. */
void node_port_work(const struct node_port *port, const struct node_work *work);

/* An eventfd for the application's own threads: a write to it ends the node's sleep. */
int node_port_bell(const struct node_port *port);

#endif
