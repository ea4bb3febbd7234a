/* SPDX-License-Identifier: Apache-2.0 */
/* node_held: requests that a leader holds back, unordered, while its application pauses them.
 * [snapshots.md, SN8]
 *
 * A request that another group has proposed is not held, because that group can deliver nothing
 * until this one has proposed it too. */
#ifndef MULTICAST_NODE_NODE_HELD_H
#define MULTICAST_NODE_NODE_HELD_H

#include "multicast/net/net.h"
#include "multicast/wire/message.h"

/* Of one replica. Further requests are answered BUSY. */
#define NODE_HELD_MAX       8192
#define NODE_HELD_BYTES_MAX ((size_t)32 * 1024 * 1024)

/* Proposals of other groups that are remembered in case their request is still to come. */
#define NODE_HELD_PROPOSED 64

struct node;
struct node_member;

struct node_held_request {
    struct node_held_request *next;
    struct net_route route;
    struct wire_request request;
    bool ordered; /* before the end of the pause */
    uint8_t body[];
};

/* Zero-initialise. */
struct node_held {
    struct node_held_request *first, *last; /* in the order of arrival */
    uint32_t count;
    size_t bytes;
    uint32_t proposed_count;
    kv_message_id proposed[NODE_HELD_PROPOSED];
};

/* Keep a copy of the request, or answer BUSY. False: it must be ordered now. */
bool node_held_add(struct node *node, struct node_member *member, const struct net_route *route,
                   const struct wire_request *request);

void node_held_close(struct node_held *held);

/* node_requests.c, which orders them. */

/* Another group has proposed this message. */
void node_held_on_proposal(struct node *node, struct node_member *member, kv_message_id id);

/* Offer all held requests again, if the pause is over. */
void node_held_turn(struct node *node, struct node_member *member);

#endif
