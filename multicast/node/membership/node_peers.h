/* SPDX-License-Identifier: Apache-2.0 */
/* node_peers: decides which peers a node trusts, and whether it may be trusted itself
 * (docs/internals/storage.md).
 *
 * 1. Frames of another cluster id are dropped. A node exits when most nodes of its cluster file
 *    have another one.
 * 2. A node without a cluster id takes that of a peer's GREETING, if its data directory is empty or
 *    the one that the peer knows.
 * 3. A node with a cluster id hears nothing but greetings until all peers have told what they last
 *    saw of it, or have had the time to. That decides whether its replicas take part or are
 *    suspended (node_peer_record.h, node_suspension.h).
 * 4. Frames to a peer are stamped only after its greeting, because a stamp replaces what it
 *    remembers.
 *
 * Threads. The node's own. */
#ifndef KV_NODE_NODE_PEERS_H
#define KV_NODE_NODE_PEERS_H

#include "multicast/file/file.h"
#include "multicast/node/membership/node_peer_record.h"
#include "multicast/wire/codec.h"

struct node;

struct node_peers {
    struct node_peer_record record;
    struct file_path path;
    int file;       /* -1: not open */
    bool changed;   /* the peer record is newer than the file */
    bool was_empty; /* the data directory was empty at this start */
    bool has_heard; /* a replica of another node has been heard since this start */
    kv_instant show_at;
    uint64_t shown;      /* batches that were synced at the last greeting of all peers */
    kv_instant start_at; /* end of the wait for peers that have not greeted */
    uint64_t start_seen; /* the highest start of this node that a peer remembers */
    struct node_peer {
        wire_tag tag;        /* 0: the peer has not greeted */
        kv_epoch foreign;    /* the peer's cluster id, if it is not this node's */
        kv_instant greet_at; /* earliest time of the next greeting that nobody asked for */
    } of[KV_NODES_MAX + 1];
};

/* Remember durably which data directory a peer has before this node bootstraps
 * (node_bootstrap.h). */
void node_peers_note_founder(struct node *node, kv_node_id peer, wire_tag tag);

/* Call this when the level in force or the cluster id has changed. */
void node_peers_on_level(struct node *node);

/* Write the peer record and sync it. Return false if that fails. */
bool node_peers_sync(struct node *node);

/* Only such a peer is waited for, because one that has been added may never have been started. */
bool node_peers_votes_somewhere(const struct node *node, kv_node_id peer);

#endif
