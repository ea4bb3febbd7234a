/* SPDX-License-Identifier: Apache-2.0 */
/* node_keep: how much log a node keeps on disk for other replicas. [docs/operations/recovery.md]
 *
 * 1. A replica keeps the entries that another one lacks, even when its checkpoint covers them.
 *    Followers do so too, because they may be elected. So each replica reports to the others how
 *    far it has the log. The report is an APPEND_REPLY of term 0, which every release ignores.
 * 2. It gives up what would cost more to replay than a snapshot, unless a replica is catching up
 *    from a snapshot right now, or is a service's replica that has not said that it can load one.
 *    A few entries can keep many shared segments on disk, so that cost also counts the size of
 *    those files, divided by SEGMENT_BYTES_PER_SENT_BYTE.
 * 3. The kept log yields to --log-mib-max and to the disk's reserve.
 * 4. The node itself needs nothing in the kept segments, so damage there does not stop it.
 *
 * Invariants. KL4 The floor is at most the checkpoint's index.
 *             KL5 No segment is given up that holds an entry above the floor. */
#ifndef KV_NODE_KEEP_H
#define KV_NODE_KEEP_H

#include "multicast/node/storage/node_kept.h"
#include "multicast/raft/raft.h"

struct node;
struct node_member;

/* Each replica has this state. Zero-initialise it. */
struct node_keep {
    struct node_kept entries;
    struct node_keep_report {
        kv_node_id node;  /* none: this element is free */
        kv_index index;   /* index that is committed, and synced on that node */
        bool loads_whole; /* the replica can load a checkpoint of a whole state */
        bool is_overrun;  /* entries that the replica lacks have been given up since its report */
    } reports[KV_MEMBERS_MAX];
    kv_node_id restarts; /* This replica's transfer has started over, and it is still behind. */
    kv_index recovered;  /* the checkpoint's index when the node started */
    kv_index told;       /* this replica's last report */
    kv_instant tell_at;
};

/* Note that a record of the replica is at or after `place`, when it is appended or read in
 * recovery. */
void node_keep_record(const struct node *node, struct node_member *member,
                      const struct raft_persist *record, struct log_place place);

/* Return the bytes of the segments on disk that the checkpoints do not need. */
uint64_t node_keep_bytes(const struct node *node);

#endif
