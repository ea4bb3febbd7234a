/* SPDX-License-Identifier: Apache-2.0 */
/* node_compact: when a replica's checkpoint file is rewritten into a packed one
 * (docs/internals/storage.md).
 *
 * The writer thread copies the last checkpoint while the replica serves. The content does not
 * change, so neither Raft nor any other replica is involved.
 *
 * Besides `kvctl compact`, free pages start a compaction: more than half of the file if the
 * replica has been quiet for QUIET_US, and otherwise more than seven eighths. Random writes
 * alone keep up to two thirds free, and reuse those pages at once. An automatic compaction must
 * gain --checkpoint-mib divided by GAIN_PART, and PAUSE_TIMES limits its share of the time. A
 * node compacts one replica at a time.
 *
 * The copy must fit above the disk reserve, or into a quarter of the free space. Otherwise the
 * node punches holes over the old file's free pages. It also does that after every checkpoint
 * while the disk is almost full.
 *
 * Threads. The node's own. */
#ifndef KV_NODE_COMPACT_H
#define KV_NODE_COMPACT_H

#include "multicast/base/ids.h"
#include "multicast/base/status.h"

struct node;
struct node_member;

struct node_compact {
    uint64_t file_bytes, free_bytes; /* size of the last checkpoint's file, and its unused part */
    bool wanted;                     /* an operator has asked for a compaction */
    kv_index after;     /* that compaction waits until a checkpoint has reached this index */
    kv_instant asked;   /* and holds the effects of the commands that were waiting at this time */
    enum status result; /* result of the last compaction */
    kv_instant began;
    kv_instant not_before; /* earliest time of the next automatic compaction */
    uint64_t count;        /* compactions since the node was opened */
};

/* Measure the checkpoint file after it has changed. The writer must not have a job of this
 * replica. */
void node_compact_measure(struct node_member *member);

/* Begin a compaction if one is due. The writer must be free. */
void node_compact_begin_due(struct node *node, struct node_member *member);

/* Return whether the last checkpoint has saved commands as waiting that an operator's compaction
 * must see executed. */
bool node_compact_awaits_slices(const struct node_member *member);

void node_compact_on_done(struct node *node, struct node_member *member, enum status result);

#endif
