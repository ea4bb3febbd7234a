/* SPDX-License-Identifier: Apache-2.0 */
/* node_crowd: finds out that many connections share a narrow link of the node, and then lets only a
 * few large replies leave at a time (docs/internals/protocol/admission.md, A32). Pure.
 *
 * One reply for each connection can take longer than any caller waits, and then all bytes are sent
 * in vain. Slow clients look alike, but their replies arrive, and so do those of fast clients. So
 * the node watches some replies, and takes only failures as evidence. */
#ifndef KV_NODE_NODE_CROWD_H
#define KV_NODE_NODE_CROWD_H

#include <string.h>

#include "multicast/net/net.h"

/* Smaller replies are neither watched nor held. */
#define NODE_CROWD_REPLY_BYTES 32768

/* At most so many replies are watched, each on another connection. */
#define NODE_CROWD_WATCHED_MAX 64

/* There is a crowd when so many more replies have failed than arrived, and none was prompt. */
#define NODE_CROWD_FAILURES 4

/* Then only so many leave at once, for this time. The limit does not prolong itself, because it may
 * be too low. */
#define NODE_CROWD_LEAVING_MAX 4
#define NODE_CROWD_US          10000000

/* Meanwhile a reply counts only for this time, so that slow clients cannot keep the others out. */
#define NODE_CROWD_LEAVING_US 500000

/* A reply is prompt if it was not seen waiting after this time. Such a reply cannot have failed,
 * because its caller may have read it, and closed the connection, between two looks. */
#define NODE_CROWD_PROMPT_US 250000

struct node_crowd {
    uint32_t count, failures;
    kv_instant failed, limits_until;
    struct node_crowd_reply {
        struct net_route route;
        kv_instant sent, deadline;
        bool is_slow;
    } replies[NODE_CROWD_WATCHED_MAX];
};

enum node_crowd_link { NODE_CROWD_FREE, NODE_CROWD_BACKED_UP, NODE_CROWD_LOST };

static inline bool node_crowd_is_route(const struct net_route *a, const struct net_route *b)
{
    return a->size == b->size && memcmp(a->bytes, b->bytes, a->size) == 0;
}

/* A large reply goes to a connection in this turn. */
void node_crowd_add(struct node_crowd *crowd, const struct net_route *route, kv_instant deadline,
                    kv_instant now);

/* Tell the state of the connection of replies[i]. The last reply may take its place. */
void node_crowd_look(struct node_crowd *crowd, uint32_t i, enum node_crowd_link link,
                     kv_instant now);

static inline bool node_crowd_limits(const struct node_crowd *crowd, kv_instant now)
{
    return now.us < crowd->limits_until.us;
}

/* Return whether a large reply has to wait. */
static inline bool node_crowd_holds(const struct node_crowd *crowd, kv_instant now)
{
    return node_crowd_limits(crowd, now) && crowd->count >= NODE_CROWD_LEAVING_MAX;
}

#endif
