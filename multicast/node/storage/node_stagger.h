/* SPDX-License-Identifier: Apache-2.0 */
/* node_stagger: the replicas of a group count the same log, and would all write their checkpoints
 * at the same time. Each gets its own part of the period instead, so that a majority is
 * undisturbed. Pure. */
#ifndef MULTICAST_NODE_NODE_STAGGER_H
#define MULTICAST_NODE_NODE_STAGGER_H

#include "multicast/wire/entry.h"

/* Return by how much of a period, in any unit, a replica is ahead of the first one, or 0 if `self`
 * has no replica. */
static inline uint64_t node_stagger_lead(const struct wire_config *members, kv_node_id self,
                                         uint64_t period)
{
    for (uint32_t i = 0; i < members->count; i++) {
        if (kv_node_equal(members->members[i].node, self)) {
            return period / members->count * i;
        }
    }
    return 0;
}

/* Return whether a replica's moment has come in the `since` bytes of log after its last checkpoint,
 * which came after `before` bytes. A checkpoint that was late, or asked for, does not shift the
 * later ones. */
static inline bool node_stagger_is_due(uint64_t lead, uint64_t period, uint64_t before,
                                       uint64_t since)
{
    return (lead + before) % period + since >= period;
}

#endif
