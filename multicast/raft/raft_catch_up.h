/* SPDX-License-Identifier: Apache-2.0 */
/* raft_catch_up: the part of raft.h that is about replicas that are behind. */
#ifndef KV_RAFT_RAFT_CATCH_UP_H
#define KV_RAFT_RAFT_CATCH_UP_H

#include "multicast/wire/message.h"

struct raft;

/* An APPEND is to continue after `previous`, which is below the snapshot index. The driver answers
 * with REPLAY, or else by a smaller stock. It may answer a wish for entries with none; the next
 * FLUSH repeats the wish. It reads at most RAFT_CATCH_UP_BYTES_MAX, or one larger entry, and none
 * above the snapshot index. */
struct raft_replay_wanted {
    kv_node_id node;
    kv_index previous;
    bool with_entries; /* false for a heartbeat */
};

/* Bytes of one APPEND to a replica that catches up: other messages wait for at most one of them. */
#define RAFT_CATCH_UP_BYTES_MAX (256 * 1024)

/* Bytes of an entry in an APPEND beside its body; an upper estimate, for such limits. */
#define RAFT_ENTRY_OVERHEAD_BYTES 128

/* The data that the driver has on disk for replicas that are behind. Zero: nothing. */
struct raft_stock {
    uint64_t kept;        /* entries up to the snapshot index that it can replay */
    kv_index image;       /* the snapshot that it has ready to send, which may be an older one */
    uint64_t image_bytes; /* the size of that snapshot */
};

/* The answer to a raft_replay_wanted: the same `node` and `previous`, and the entries after it. */
struct raft_replay {
    kv_node_id node;
    kv_index previous;
    kv_term previous_term;
    uint32_t count; /* 0 for a heartbeat */
    struct wire_entry *const *entries;
};

/* Return whether this replica judges that it could not take part in a commit soon: it has no
 * leader, or has lacked committed entries for an election timeout. This is true at startup. */
bool raft_is_recovering(const struct raft *raft);

/* Another replica, as its leader sees it. */
struct raft_follower {
    bool answers;      /* within the last election timeout */
    bool behind;       /* lacks entries committed an election timeout ago, or needs a snapshot */
    bool stalled;      /* has accepted nothing for RAFT_STALL_TIMEOUTS election timeouts */
    kv_index match;    /* 0: not known */
    kv_index snapshot; /* that it is being sent, or is still catching up from; 0: none */
    bool receives_snapshot;
    uint64_t snapshot_offset; /* bytes of it that have arrived */
};
#define RAFT_STALL_TIMEOUTS 30

/* False: this replica does not lead, or that node is not another replica of the group. */
bool raft_follower(const struct raft *raft, kv_node_id node, struct raft_follower *ret);

#endif
