/* SPDX-License-Identifier: Apache-2.0 */
/* large: the part of the admission core that bounds the large commands on several groups that a
 * node has begun (docs/internals/protocol/admission.md).
 *
 * A window counts one copy of a command, until it is committed. But every group of the command
 * keeps a copy until all have executed it, and their votes may carry values. A large command waits
 * for COPIES while others use up the limit on those bytes.
 *
 * The model and the ownership are those of admission.h.
 *
 * A20 A command's *bytes* are the body that its group logs, once for each of its groups, and the
 *     values that it returns, once for each other group. A command is *large* if it takes
 *     LARGE_BYTES more than one copy, or moves at least MOVED_BYTES. Half of the work of its keys
 *     and effect (A26) then counts too, once for each group.
 *     - A MOVE adds twice its values, which count up to KV_SIGNAL_BYTES_MAX for each source. The
 *       oracle does not know their sizes, so its node looks them up in its own replica of the
 *       source (admit.c). Without such a replica, or for more than SIZED_KEYS_MAX keys, each counts
 *       as KV_VALUE_BYTES_MAX.
 * A21 A node begins a large command only while its unfinished ones take less than a quarter of the
 *     queue's limit (QUEUE_PART). Otherwise the command is held, and the oldest goes first. One
 *     that another group has begun passes (A5), but counts. A MOVE counts until this node's
 *     replicas have executed it. A command may wait for a lock or a failed group, so it stops
 *     counting after STUCK_US, plus the time for its bytes at STUCK_BYTES_PER_US. While A33 limits,
 *     STUCK_US counts STUCK_SLOW_TIMES.
 * A22 A large command also waits while a checkpoint holds back the writes of any of its groups on
 *     this node, or while such a leader is behind with its slices. It is not refused for that,
 *     because its other groups might begin it meanwhile.
 * A23 The oldest large command is refused if it has less time left than NEEDED_TIMES what such
 *     commands take at present. It may still wait for half of its time, unless the newest goes
 *     first (A33).
 * A33 On narrow links, even what fits into memory takes too long. So a node limits the number of
 *     large commands once they end late, or once its links to most of the group's other replicas
 *     are behind. The limit grows with each prompt command, and shrinks with each late one.
 *     Commands that other groups have begun can exceed it (A5). It then grows only once in CALM_US,
 *     or after PROMPT_COUNT prompt commands in a row. After a command has run out of time, the
 *     newest goes first for CALM_US.
 *
 * Tests. tests/unit/admission/test_large.c, tests/unit/node/test_node_heavy.c,
 * tests/unit/kvd/test_admission.c, tests/sim/bounds/burst.c */
#ifndef KV_ADMISSION_LARGE_H
#define KV_ADMISSION_LARGE_H

#include "multicast/admission/admission.h"

/* At most this many run, however large the write buffer is. */
#define ADMIT_LARGE_MAX 256

struct admit_sizes {
    uint64_t groups;
    uint64_t logged_bytes; /* This group would log this much of the request. */
    uint64_t moved_bytes, reply_bytes;
    uint64_t work; /* The application adds this for keys and effect. */
};

/* Return the bytes that a write takes on all its groups, or 0 if it is not large. */
uint64_t admit_large_bytes(const struct admit *admit, struct admit_sizes sizes, kv_instant now);

/* Note that the links to most of the group's other replicas are behind. That matters only while the
 * first function returns true. */
bool admit_large_watches_links(const struct admit *admit);
void admit_large_note_slow_links(struct admit *admit, kv_group_id group, kv_instant now);

/* A command has ended when `group` has answered it, and this node's replicas of `others` have
 * executed it. */
struct admit_command {
    kv_message_id id;
    kv_group_id group;
    kv_group_set others;
};

/* Count a large command that has been ordered. A sync of the log usually takes `sync_us`. */
void admit_large_take(struct admit *admit, struct admit_command command,
                      const struct admit_cost *cost, uint64_t sync_us, kv_instant now);

/* The driver looks up which commands have ended, so that small commands cost nothing. `has_ended`
 * has one element for each. */
uint32_t admit_large_count(const struct admit *admit);
struct admit_command admit_large_command(const struct admit *admit, uint32_t i);
void admit_large_prune(struct admit *admit, const bool *has_ended, kv_instant now);

/* Return the command that has waited longest, and the one whose turn it is, or NULL. They pass over
 * each group whose first command names a stalled one (AD5). */
struct admit_request *admit_large_oldest(const struct admit *admit, kv_group_set stalled);
struct admit_request *admit_large_front(const struct admit *admit, kv_group_set stalled,
                                        kv_instant now);

/* Return whether one of those two must be given up, because it would end too late or is lost. */
bool admit_large_maybe_drop(struct admit *admit, const struct admit_request *queued, bool is_lost,
                            kv_instant now);

/* Return the command whose turn it is if it has room, or NULL. See admit_cost for `stalled`. */
struct admit_request *admit_next_large(const struct admit *admit, kv_group_set stalled,
                                       kv_instant now);

#endif
