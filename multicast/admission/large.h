/* SPDX-License-Identifier: Apache-2.0 */
/* large: the part of the admission core that bounds the large commands on several groups that a
 * node has begun (docs/internals/protocol/admission.md, A20 to A23, and A33).
 *
 * A window counts one copy of a command, until it is committed. But every group of the command
 * keeps a copy until all have executed it, and their votes may carry values. A large command waits
 * for COPIES while others use up the limit on those bytes.
 *
 * The model and the ownership are those of admission.h. */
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
