/* SPDX-License-Identifier: Apache-2.0 */
/* node_pings: sends the PINGs of node_mesh.h, acts on what they show, and reports it.
 *
 * Threads. The node's own. */
#ifndef MULTICAST_NODE_NODE_PINGS_H
#define MULTICAST_NODE_NODE_PINGS_H

#include "multicast/node/membership/node_mesh.h"
#include "multicast/node/base/node_observer.h"

struct node_pings {
    struct node_mesh mesh;
    enum wire_stop stop;   /* what the PINGs announce */
    kv_instant stop_since; /* when it began to wait */
    kv_instant look_at;
    kv_group_set unreached; /* groups of which no majority was reached at the last look */
    kv_instant failures_at; /* when the replicas are next told of failed groups */
};

/* Every few milliseconds. */
void node_pings_tick(struct node *node);

/* While its stop WAITS: whether no group needs this node, or its time is up. */
bool node_pings_may_stop(struct node *node);

/* By node id. */
void node_pings_facts(const struct node *node, struct node_link_facts ret[KV_NODES_MAX + 1]);

/* Append the problem `bad_link` if there is one; and a note "peer.N" for each peer, with the round
 * trip in microseconds, the retransmissions and the state. */
void node_pings_problems(const struct node *node, struct kv_buffer *ret);
void node_pings_notes(const struct node *node, struct kv_buffer *ret);

#endif
