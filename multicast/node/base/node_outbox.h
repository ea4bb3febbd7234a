/* SPDX-License-Identifier: Apache-2.0 */
/* node_outbox: the messages of one turn, gathered into one frame for each receiver.
 *
 * To each peer there are two frames: what may leave at once, and what waits for the sync of this turn. Answers to clients are
 * gathered by route. Everything is encoded when it is added, so nothing borrows from effects.
 *
 * A large message leaves at once, alone, with bulk priority. Raft wants a group's APPENDs in order, so while one of them may wait there the
 * next ones follow it; only bare heartbeats overtake. A large message between groups, which timers repeat, is not sent while it still waits.
 *
 * An election must not wait behind data. So while the link to a peer is slow, Raft's small messages take the bypass (net_bypass.h), and so
 * do small frames that have waited for the sync. The APPENDs of a group do not, once more than a few of its entries have had to queue on the link. */
#ifndef KV_NODE_OUTBOX_H
#define KV_NODE_OUTBOX_H

#include "multicast/net/net.h"
#include "multicast/wire/codec.h"

/* Clients that one turn gathers answers for; more than that and the least recently added frame is sent early. */
#define NODE_OUTBOX_ROUTES_MAX 64

/* A message with more bytes is bulk: half a millisecond at 1 Gbit/s. */
#define NODE_OUTBOX_PROMPT_BYTES_MAX ((size_t)64 * 1024)

/* Large messages between groups that are remembered: more than fill a link. */
#define NODE_OUTBOX_LEAVING_MAX 64

/* A frame to this node itself is set aside at this size, so that the largest message still fits.
 * There may be one such frame for each group. */
#define NODE_OUTBOX_LOCAL_BYTES ((size_t)1024 * 1024)
#define NODE_OUTBOX_FILLED_MAX  KV_GROUPS_MAX

struct node_outbox {
    struct net_server *net;
    kv_cluster_id cluster;
    kv_node_id self;
    struct wire_level level; /* of frames to peers */
    kv_epoch told_epoch;     /* to clients */
    kv_epoch echoed_epoch;   /* until then, only to clients that have it already */
    struct wire_stamp stamp;
    bool stamped[KV_NODES_MAX + 1];   /* peers whose frames carry it */
    bool muted[KV_NODES_MAX + 1];     /* peers whose frames are dropped (node_bootstrap.h) */
    kv_node_id via[KV_NODES_MAX + 1]; /* the node that relays to a peer, or none (node_mesh.h) */
    /* The peers that have been sent a FIX or a SIGNAL since node_outbox_forget_told. */
    bool is_told[KV_NODES_MAX + 1];
    uint32_t told_count;
    struct wire_frame_writer inner; /* of a RELAY */
    kv_instant now;
    uint64_t
        patience_us; /* what nobody waits for leaves with the next frame, or this late (multicast rule 40) */
    kv_instant due[KV_NODES_MAX + 1];   /* of at_once */
    bool tells_group[KV_NODES_MAX + 1]; /* at_once has a FIX or a SIGNAL [multicast.md, rule 54] */
    uint32_t peer_last;                 /* highest node id added to so far */
    struct wire_frame_writer at_once[KV_NODES_MAX + 1]; /* by node id */
    struct wire_frame_writer after_sync[KV_NODES_MAX + 1];
    struct wire_frame_writer held[KV_NODES_MAX + 1]; /* for the sync that runs; they are older */
    bool released;                                   /* it has ended */
    struct node_outbox_route {
        struct net_route route;
        struct wire_frame_writer frame;
    } routes[NODE_OUTBOX_ROUTES_MAX];
    uint32_t route_count, route_last;
    struct node_outbox_route alone; /* a bulk frame, to a peer or a client */
    struct node_outbox_bulk {
        kv_group_set groups; /* whose APPENDs may wait in it */
        uint64_t bytes;      /* that it was ever given */
    } bulk[KV_NODES_MAX + 1];
    struct node_outbox_line {
        bool is_slow;
        uint32_t queued_bytes[KV_GROUPS_MAX]; /* a group's entries that may wait in the link */
    } lines[KV_NODES_MAX + 1];
    struct node_outbox_leaving {
        uint64_t digest; /* of the message and its addressee */
        uint64_t end;    /* of it, in the bytes of its priority */
    } leaving[NODE_OUTBOX_LEAVING_MAX];
    uint32_t leaving_next;
    /* These frames to this node precede the one in at_once, which is then not empty. */
    struct wire_frame_writer filled[NODE_OUTBOX_FILLED_MAX];
    uint32_t filled_count;
};

void node_outbox_open(struct node_outbox *outbox, struct net_server *net, kv_cluster_id cluster,
                      kv_node_id self);
void node_outbox_close(struct node_outbox *outbox);

/* Add a message to message->to, which may be this node itself. STATUS_FULL: that frame has no room; only with after_sync (sync
 * and send first) or to this node (the message is lost, like any other may be). */
KV_MUST_CHECK enum status node_outbox_add(struct node_outbox *outbox,
                                          const struct wire_message *message, bool after_sync);

/* Whether messages of this kind bypass a broken link. Raft's do not: a group needs only a majority,
 * and its entries could overload the other links. */
bool node_outbox_is_relayed(enum wire_message_kind kind);

/* Send a small message to another node at once, in a frame of its own, even if that is muted. */
void node_outbox_send_alone(struct node_outbox *outbox, const struct wire_message *message);

/* Tell at each tick whether the link to a peer is behind, as in net_flow. */
void node_outbox_note_flow(struct node_outbox *outbox, kv_node_id peer, bool is_behind);

/* Add an answer to a client. */
void node_outbox_answer(struct node_outbox *outbox, const struct net_route *route,
                        const struct wire_message *message);

/* Move what this node's members have said to each other into *ret as one frame; false: nothing. With `synced` also what
 * waited for the sync has been moved. */
bool node_outbox_take_local(struct node_outbox *outbox, bool synced, struct wire_frame_writer *ret);

/* Send what may leave at once; with `synced` also what waited. */
void node_outbox_send(struct node_outbox *outbox, bool synced);

/* Count `told_count` from 0 again. */
void node_outbox_forget_told(struct node_outbox *outbox);

/* A sync begins that the node does not wait for: what waits so far is held for it, until it is
 * released. False: the last one's frame to this node has not been taken yet; nothing has changed. */
bool node_outbox_hold(struct node_outbox *outbox);
void node_outbox_release(struct node_outbox *outbox);

/* When what waits for company has to leave; and send it now. */
kv_instant node_outbox_deadline(const struct node_outbox *outbox);
void node_outbox_send_waiting(struct node_outbox *outbox);

#endif
