/* SPDX-License-Identifier: Apache-2.0 */
/* node_peers: whom a node believes, and whether it may be believed itself
 * (docs/internals/storage.md).
 *
 * 1. Frames of another epoch are dropped. A node ends when most nodes of its cluster file are of
 *    another one.
 * 2. A node without an epoch takes that of a peer's GREETING, if its directory is empty or the one
 *    that the peer knows.
 * 3. A node with an epoch hears nothing but greetings until all peers have told what they last saw
 *    of it, or have had the time to. That decides whether its members take part or are doubted
 *    (node_peer_record.h, node_suspension.h).
 * 4. Frames to a peer are stamped only behind its greeting: a stamp takes the place of what it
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
    bool changed;   /* the witness knows more than the file */
    bool was_empty; /* the directory, at this start */
    bool has_heard; /* members of other nodes, since this start */
    kv_instant show_at;
    uint64_t shown;      /* batches that were synced at the last greeting of all peers */
    kv_instant start_at; /* when those who have not greeted are no longer waited for */
    uint64_t start_seen; /* the highest of this node that a peer remembers */
    struct node_peer {
        wire_tag tag;        /* 0: it has not greeted */
        kv_epoch foreign;    /* its epoch, if that is not this node's */
        kv_instant greet_at; /* not unasked before */
    } of[KV_NODES_MAX + 1];
};

/* Remember durably which data directory a peer has before this node bootstraps (node_bootstrap.h). */
void node_peers_note_founder(struct node *node, kv_node_id peer, wire_tag tag);

/* The level in force, or the epoch, is new. */
void node_peers_on_level(struct node *node);

/* Write the witness and sync it. False: that has failed. */
bool node_peers_sync(struct node *node);

#endif
