/* SPDX-License-Identifier: Apache-2.0 */
/* node_lines: writes that wait until their application has room for them, such as calls of slow
 * procedures (docs/internals/protocol/calls.md, CW5 to CW7).
 *
 * The application names a *line* for each such write (NODE_QUEUED). A line's writes are aside in
 * the queue, so they hold back nothing else, and expire like any other. In each turn the node
 * offers one write of each line after the other, until the application takes no more.
 *
 * Invariants. AL1 A write that is aside for a line is offered in every turn in which it is that
 *                 line's next, or else it has expired.
 *             AL2 A line serves its oldest write first, unless it is overloaded.
 * Threads.    The node's own. */
#ifndef KV_NODE_NODE_LINES_H
#define KV_NODE_NODE_LINES_H

#include "multicast/node/serve/node_queue.h"

/* Each line costs an offer in every turn. The writes of any further line are refused. */
#define NODE_LINES_MAX 256

/* A connection that has had none of a line's last so many turns is favoured. */
#define NODE_LINE_RECENT 8

/* Connections share the memory of their latest write by their hash. */
#define NODE_LINES_CONNECTIONS 1024

struct node;

struct node_lines {
    uint32_t count, first;     /* `first` is the line that is offered first */
    struct node_line *offered; /* the line whose write is being offered, or NULL */
    struct node_line {
        kv_group_id group;
        uint64_t cause;
        bool is_full; /* the application has taken no more in this turn */
        kv_instant overloaded_until;

        kv_instant began; /* start of the period that the next four fields describe */
        uint32_t arrivals, served;
        bool has_lost; /* a caller has closed its connection while it waited */
        bool grew;     /* the period before had more arrivals than were served */

        uint64_t recent[NODE_LINE_RECENT]; /* hashes of the connections that were served last */
        uint64_t turns;
        kv_message_id favoured; /* the write that goes next; sequence 0: none */
        kv_instant search_at;   /* earliest time of the next search for such a write */
    } lines[NODE_LINES_MAX];
    kv_message_id latest[NODE_LINES_CONNECTIONS];
};

/* Set a write aside in the line that its application has named. */
void node_lines_hold(struct node *node, struct node_queued *queued, uint64_t cause);

/* Offer the writes whose turn it is. `begin` takes, refuses or holds each of them. */
void node_lines_offer(struct node *node, void (*begin)(struct node *, struct node_queued *));

/* Return the memory of all writes in lines, and how long the oldest has waited. */
struct node_lines_backlog {
    uint64_t bytes, waited_us;
};
struct node_lines_backlog node_lines_backlog(const struct node *node);

#endif
