/* SPDX-License-Identifier: Apache-2.0 */
/* node_space: whether the disk of a node has room for more orders of clients.
 *
 * A failed write ends the process (log.h), so a disk must not run full: while less than a reserve is free, a node refuses what
 * clients want to have ordered. The reserve is for what goes on: heartbeats, elections, messages that other groups have ordered,
 * followers' entries, checkpoints; and for deletes, which make room by the checkpoints that follow them. Reads need no space. It is taken back by itself when there is some more than the reserve.
 *
 * Checkpoints and other programs may use the reserve up at any moment. So the log also has the file
 * system keep room for each entry before it is accepted, from a client or from a peer. */
#ifndef KV_NODE_NODE_SPACE_H
#define KV_NODE_NODE_SPACE_H

#include <stdbool.h>
#include <stdint.h>

#include "multicast/base/ids.h"

struct node_space {
    bool is_stale; /* The log has just found no room. */
    uint64_t free_bytes;
    bool is_unknown; /* The disk does not tell its free space, so work that needs room is tried. */
    uint64_t kept_bytes; /* of log for other replicas, which is deleted before a write is refused */
    uint64_t accepted_bytes; /* for the log in this turn */
    uint64_t unseen_bytes;   /* the same in earlier turns, since the last look */
    uint64_t
        owed_bytes; /* of values that checkpoints will write again; the log does not show them */
    bool is_low;
    bool starved; /* the log has found no room, whatever is said to be free */
};

/* What is free is `free_bytes`; returns whether is_low has changed. It ends an eighth above the reserve, so that a disk at the
 * limit does not refuse and take in turns. */
bool node_space_set(struct node_space *space, uint64_t free_bytes, uint64_t reserve_bytes);

/* Whether a low disk still takes what makes room: a part of the reserve is for that. */
bool node_space_takes_frees(const struct node_space *space, uint64_t reserve_bytes);

/* Bytes that a copy of a checkpoint may take. */
uint64_t node_space_for_copy(const struct node_space *space, uint64_t reserve_bytes);

/* Bytes from which a low disk is low no more. */
uint64_t node_space_enough(uint64_t reserve_bytes);

struct node;
struct wire_message;

/* Whether the log has room for what a peer's message would add. An APPEND is always taken, without
 * its entries if need be. */
bool node_space_takes_message(struct node *node, struct wire_message *message);

/* Ask the file system what is free. `kept_bytes` of the log could be deleted to make room. */
void node_space_measure(struct node *node, uint64_t kept_bytes);

#endif
