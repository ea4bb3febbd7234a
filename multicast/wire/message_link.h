/* SPDX-License-Identifier: Apache-2.0 */
/* message_link: the messages by which nodes measure their links and bypass a broken one
 * (docs/internals/protocol/mesh.md). */
#ifndef MULTICAST_WIRE_MESSAGE_LINK_H
#define MULTICAST_WIRE_MESSAGE_LINK_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"
#include "multicast/base/limits.h"

#define WIRE_NODE_SET_WORDS ((KV_NODES_MAX + 63) / 64)

/* Node ids from 1 to KV_NODES_MAX. Zero is the empty set. */
struct wire_node_set {
    uint64_t words[WIRE_NODE_SET_WORDS];
};

static inline bool wire_node_set_has(const struct wire_node_set *set, kv_node_id node)
{
    return (set->words[(node.value - 1) / 64] >> (node.value - 1) % 64 & 1) != 0;
}

static inline void wire_node_set_add(struct wire_node_set *set, kv_node_id node)
{
    set->words[(node.value - 1) / 64] |= UINT64_C(1) << (node.value - 1) % 64;
}

/* The maximum length of a machine or zone name. */
#define WIRE_MACHINE_BYTES_MAX 63

/* The phase of a node's shutdown (node_stop.h). */
enum wire_stop { WIRE_STOP_NONE, WIRE_STOP_WAITS, WIRE_STOP_GOES };

#define WIRE_BUSY_MAX 1000

/* A node's load decides where leaders are [leaders.md]. */
struct wire_load {
    uint16_t busy;     /* thousandths of the time in which its loop neither sleeps nor syncs */
    bool is_saturated; /* the node should lead no more than its share of the groups */
};

/* A node's reason why the planner should begin nothing [planner.md, PB6]. A later one in this list
 * takes precedence. */
enum wire_hindrance {
    WIRE_HINDRANCE_NONE,
    WIRE_HINDRANCE_UNHEALTHY,
    WIRE_HINDRANCE_LOW_SPACE,
    WIRE_HINDRANCE_UPGRADE
};

/* A PING is not answered. The addressee's next PING echoes it. */
struct wire_ping {
    uint64_t started_us;           /* when the sender was started, by its clock */
    uint64_t sent_us;              /* by the same clock */
    uint64_t echo_us;              /* sent_us of the addressee's last PING; 0: none has arrived */
    uint64_t held_us;              /* since that one arrived */
    uint32_t longest_us;           /* the sender's longest round trip to a peer */
    enum wire_hindrance hindrance; /* zero in a frame below WIRE_LEVEL_BUCKETS */
    struct wire_node_set reached;  /* peers that echo the sender's PINGs */
    struct wire_node_set bad;      /* peers whose link has lately failed or lost packets */

    struct wire_load load; /* zero in a frame below WIRE_LEVEL_BASE */
    enum wire_stop stop;
    kv_group_set serves; /* the groups in which the sender is a voter that is up to date */
    char zone[WIRE_MACHINE_BYTES_MAX + 1], machine[WIRE_MACHINE_BYTES_MAX + 1]; /* not checked */

    uint64_t wall_us; /* the sender's own wall clock at sent_us */
};

/* Room that a frame leaves for the RELAY around it. */
#define WIRE_RELAY_HEAD_BYTES      256
#define WIRE_RELAY_FRAME_BYTES_MAX ((size_t)KV_FRAME_BYTES_MAX - WIRE_RELAY_HEAD_BYTES)

struct wire_relay {
    kv_node_id target; /* any other addressee passes the RELAY on to this node */
    kv_slice frame;    /* for the target; at most WIRE_RELAY_FRAME_BYTES_MAX */
};

#endif
