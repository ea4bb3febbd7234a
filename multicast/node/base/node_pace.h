/* SPDX-License-Identifier: Apache-2.0 */
/* node_pace: keeps read rounds large when many connections send one read each.
 *
 * A node that wakes up for every read confirms its leadership for one or two at a time. While it
 * is crowded, it therefore pauses between its turns, without waiting for input. This only delays:
 * a read still waits for a round that began after it, and no guarantee depends on a clock. Pure. */
#ifndef KV_NODE_NODE_PACE_H
#define KV_NODE_NODE_PACE_H

#include "multicast/net/net.h"

/* A node is crowded if the last window had at least this many frames, from connections that set
 * this many of the 64 bits. That takes about 120 connections; with 64 the pause costs more than it
 * saves. */
#define NODE_PACE_WINDOW_US 10000
#define NODE_PACE_BITS      54
#define NODE_PACE_FRAMES    128

/* A crowded node lets this time pass from one iteration's start to the next. */
#define NODE_PACE_ITERATION_US 200

/* [confirmers.md, CF9] From about 30 connections, the leader's shared rounds take fewer frames than
 * the confirmers of each read. */
#define NODE_PACE_ROUND_BITS 24

struct node_pace {
    kv_instant window_ends;
    uint64_t connections; /* a bit for each connection, by its hash */
    uint32_t frames;
    uint32_t iteration_us; /* 0: not crowded */
    bool shares_rounds;
};

/* Count a frame with linearizable reads. */
void node_pace_on_reads(struct node_pace *pace, const struct net_route *route);

/* Return until when the node ignores its input, after an iteration that left no work. */
kv_instant node_pace_pause(struct node_pace *pace, kv_instant iteration_began);

#endif
