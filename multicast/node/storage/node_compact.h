/* SPDX-License-Identifier: Apache-2.0 */
/* node_compact: when a replica's checkpoint file is rewritten into a packed one
 * (docs/internals/storage.md).
 *
 * The writer thread copies the last checkpoint while the replica serves. The content does not
 * change, so neither Raft nor any other replica is involved.
 *
 * Threads. The node's own. */
#ifndef KV_NODE_COMPACT_H
#define KV_NODE_COMPACT_H

#include "multicast/base/ids.h"
#include "multicast/base/status.h"

struct node;
struct node_member;

struct node_compact {
    uint64_t file_bytes, free_bytes; /* of the last checkpoint */
    bool wanted;                     /* by an operator, */
    kv_index after;                  /* once a checkpoint has reached this */
    enum status result;              /* of the last one */
    kv_instant began;
    kv_instant not_before; /* for an automatic one */
    uint64_t count;        /* since the node was opened */
};

/* The checkpoint file has changed. The writer must not have a job of this member. */
void node_compact_measure(struct node_member *member);

/* Begin one if it is due. The writer is free. */
void node_compact_begin_due(struct node *node, struct node_member *member);

void node_compact_on_done(struct node *node, struct node_member *member, enum status result);

#endif
