/* SPDX-License-Identifier: Apache-2.0 */
/* node_heavy: bounds the bytes of the commands on several groups that a node has begun
 * (docs/internals/protocol/admission.md, A20 to A23, and A33).
 *
 * A window counts one copy of a command, until it is committed. But every group of the command
 * keeps a copy until all have executed it, and their votes may carry values. The sum is the
 * command's *weight*. A heavy command steps aside in the queue while others use up the limit.
 *
 * Threads.    The node's own. */
#ifndef KV_NODE_NODE_HEAVY_H
#define KV_NODE_NODE_HEAVY_H

#include "multicast/node/serve/node_queue.h"

/* A command is heavy if it weighs this much more than one copy. */
#define NODE_HEAVY_BYTES (UINT64_C(64) * 1024)

/* A MOVE is heavy from this size of its values, because no window counts them. */
#define NODE_HEAVY_MOVED_BYTES 1024

/* The weight of the heavy commands that run may reach this part of the queue's limit. */
#define NODE_HEAVY_PART 4

/* At most this many run, however large the write buffer is. */
#define NODE_HEAVY_MAX 256

struct node;
struct node_member;

struct node_heavy {
    bool has_turn; /* the request that is being begun has waited, and goes before all others */
    uint32_t count;
    uint64_t took_us;        /* the time of the last command that has ended */
    uint64_t alone_us;       /* about that of the last which ran alone */
    uint32_t late_count;     /* commands in a row that have ended after their target time */
    uint32_t count_max;      /* the limit that follows from that; 0: there is none */
    kv_instant limited;      /* when `count` was last at that limit */
    kv_instant newest_until; /* the newest request goes first until then */
    struct node_heavy_command {
        kv_message_id id;
        kv_group_id group;   /* the first group that has ordered it on this node */
        kv_group_set others; /* the other groups of a MOVE */
        bool is_alone;       /* no other has run beside it */
        uint64_t weight, target_us;
        kv_instant began;
    } running[NODE_HEAVY_MAX];
};

/* Return the weight of a request on several groups, or 0 if it is not heavy. The replica would log
 * `logged_bytes` of it. It moves `moved_bytes` of values, and votes carry `voted_bytes`. */
uint64_t node_heavy_weigh(const struct wire_request *request, size_t logged_bytes,
                          uint64_t moved_bytes, uint64_t voted_bytes);

/* Return whether a heavy request has to step aside (AD3). */
bool node_heavy_holds(struct node *node, const struct node_member *member,
                      const struct wire_request *request);

/* Count a heavy request that has been ordered, and whose caller awaits the answer here. */
void node_heavy_take(struct node *node, const struct node_member *member,
                     const struct wire_request *request, uint64_t weight, bool moves_values);

/* Forget the commands that have ended. */
void node_heavy_prune(struct node *node);

/* Return a request that is aside, and would end too late or has no caller; or else NULL. */
struct node_queued *node_heavy_late(struct node *node);

/* Return the request whose turn it is if there is room for it now, or else NULL. */
struct node_queued *node_heavy_next(const struct node *node);

#endif
