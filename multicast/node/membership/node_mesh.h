/* SPDX-License-Identifier: Apache-2.0 */
/* node_mesh: what one node knows about the links between the nodes.
 * [docs/internals/protocol/mesh.md]
 *
 * A PING says which peers its sender reaches, so that a node can find a way around a broken link.
 *
 * Safety never depends on any of this. Pure; zero-initialise, and set `self` and `started`.
 *
 * ME1 Every NODE_MESH_TICK_US, each node sends a PING to every peer. A PING echoes the last one in
 *     the other direction, and says how long its sender has held that. The *round trip* is the
 *     shortest of the last NODE_MESH_SAMPLES samples, so a busy node does not seem far away. A PING
 *     also carries a wall clock [clocks.md], which plays no part in that.
 * ME2 A peer is *reached* while it echoes new PINGs, which shows that the link works in both
 *     directions. After NODE_MESH_UNANSWERED_MAX PINGs without a new echo, it is not reached.
 * ME3 A link is *bad* for NODE_MESH_BAD_US after it has failed although the peer kept running. A
 *     PING names its sender's start, so a restart is not held against the link. A link is also bad
 *     for that long after TCP has retransmitted LOSSY_PERCENT of its packets, and at least
 *     LOSSY_RETRANSMISSIONS, within about ten seconds (DECAY_PARTS). Retransmissions that the peer
 *     reports as needless do not count, nor do those to a peer that is silent.
 *
 * Tests. tests/unit/node/test_node_mesh.c, tests/sim/node/operator_zones.c */
#ifndef MULTICAST_NODE_NODE_MESH_H
#define MULTICAST_NODE_NODE_MESH_H

#include "multicast/node/base/node_median.h"
#include "multicast/wire/message_link.h"

#define NODE_MESH_TICK_US 500000

/* A peer is not reached after this many PINGs without a new echo. */
#define NODE_MESH_UNANSWERED_MAX 4

/* A relay is reported after this many ticks: a peer that starts or stops seems to need one, too. */
#define NODE_MESH_RELAYED_TICKS 5

/* A link counts as bad for this long after it has failed or lost packets. */
#define NODE_MESH_BAD_US UINT64_C(60000000)

/* The round trip is the shortest of this many samples, so a busy node does not seem far away. */
#define NODE_MESH_SAMPLES 8

/* X(NAME, "name") */
#define NODE_LINK_STATE_MAP(X)                                                                     \
    X(UNKNOWN, "unknown") /* no PINGs are sent yet */                                              \
    X(GOOD, "good")                                                                                \
    X(LOSSY, "lossy")                                                                              \
    X(UNSTABLE, "unstable") /* the link was down, although the peer kept running */                \
    X(RELAYED, "relayed")   /* the link is down, and another node reaches the peer */              \
    X(DOWN, "down")

enum node_link_state {
#define X(NAME, name) NODE_LINK_##NAME,
    NODE_LINK_STATE_MAP(X)
#undef X
};

/* These are the kernel's counts for the connection to a peer. They restart with each connection. */
struct node_mesh_traffic {
    uint64_t packets, retransmissions;
};

struct node_mesh_peer {
    struct wire_ping told; /* the peer's last PING */
    kv_instant heard_at;   /* arrival of that PING */
    kv_instant
        passed_at;       /* arrival of the PING before it, or of the first since the peer's start */
    uint64_t echoed_us;  /* our latest PING that the peer has echoed since its start; 0: none */
    uint32_t unanswered; /* ticks since that echo */
    uint32_t sample_count;
    uint32_t samples_us[NODE_MESH_SAMPLES];
    struct node_mesh_traffic counted; /* the counts at the last tick */
    struct node_mesh_traffic recent;  /* decaying sums, in sixteenths */
    uint64_t retransmissions;         /* total since this node's start */
    enum node_link_state trouble;     /* LOSSY or UNSTABLE, until `bad_until` */
    kv_instant bad_until;
    uint32_t loss_percent; /* packet loss when the link was last LOSSY */
    kv_node_id via;        /* the node that relays to the peer, or none */
    uint32_t relayed_ticks;
    uint64_t first_machine; /* [clocks.md, CK7] 0 from the peer's first regular PING on */
};

struct node_mesh {
    kv_node_id self;
    kv_instant started;
    bool pings;           /* a round has begun */
    struct wire_ping own; /* this round's report on this node's links */
    uint32_t longest_us;  /* longest round trip of this node and the peers that it reaches */
    struct node_mesh_peer of[KV_NODES_MAX + 1];
};

/* Every NODE_MESH_TICK_US, count each peer's traffic, begin a round, and make each peer's PING.
 * Nodes that are not in `peers` are forgotten. */
void node_mesh_count(struct node_mesh *mesh, kv_node_id id, struct node_mesh_traffic traffic,
                     kv_instant now);
void node_mesh_begin_round(struct node_mesh *mesh, const struct wire_node_set *peers,
                           kv_instant now);
struct wire_ping node_mesh_ping(const struct node_mesh *mesh, kv_node_id id, kv_instant now);

/* Any PING is accepted; one that makes no sense gives no sample. */
void node_mesh_on_ping(struct node_mesh *mesh, kv_node_id from, const struct wire_ping *ping,
                       kv_instant now);

/* [clocks.md, CK1] Give the last reading of a peer's wall clock. Return whether there is one. */
bool node_mesh_reading(const struct node_mesh *mesh, kv_node_id id, struct node_reading *ret);

/* Return the round trip to a peer, or 0 if it is not measured. */
uint32_t node_mesh_round_trip_us(const struct node_mesh *mesh, kv_node_id id);

/* Return a link's state as of the last round, and the name of a state. */
enum node_link_state node_mesh_state(const struct node_mesh *mesh, kv_node_id id);
const char *node_link_state_name(enum node_link_state state);

/* Return the load of a node, which may be this one. A node that is down has none. */
struct wire_load node_mesh_load(const struct node_mesh *mesh, kv_node_id node);

/* Return the gravest hindrance of this node and these peers. A peer that is not reached counts as
 * unhealthy. */
enum wire_hindrance node_mesh_hindrance(const struct node_mesh *mesh,
                                        const struct wire_node_set *peers);

/* Return whether a node, which may be this one, is fit to lead: it is reached, and its links to at
 * least half of the nodes that report to this one are good. Return true while no PINGs are sent. */
bool node_mesh_is_well(const struct node_mesh *mesh, kv_node_id node);

#endif
