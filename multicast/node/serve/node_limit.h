/* SPDX-License-Identifier: Apache-2.0 */
/* node_limit: finds the resource that a node's queue waits for, for doctor and the metrics. Its
 * samples also give the load that places the leaders.
 *
 * Ten times a second, a sample votes for one resource. Older votes fade, so that the verdict
 * follows the last second or two.
 *
 * Threads.    The node's own. */
#ifndef KV_NODE_NODE_LIMIT_H
#define KV_NODE_NODE_LIMIT_H

#include "multicast/base/ids.h"

enum node_limit { NODE_LIMIT_CPU, NODE_LIMIT_DISK, NODE_LIMIT_LINKS, NODE_LIMIT_PROCEDURES };
#define NODE_LIMITS (NODE_LIMIT_PROCEDURES + 1)

struct node_limit_sample {
    uint64_t period_us;
    uint64_t slept_us, sync_us; /* time in which the loop slept, and in which the log was synced */
    bool syncs_beside;          /* the syncs have had a thread of their own */
    bool awaits_disk;           /* a checkpoint or missing pages hold requests back */
    bool awaits_lines;          /* most of the queue waits for room at an application */
};

/* Zero-initialise this struct. */
struct node_limit_watch {
    kv_instant at;              /* time of the last sample */
    uint64_t slept_us, sync_us; /* the node's totals at that time */
    uint32_t votes[NODE_LIMITS];
};

enum node_limit node_limit_of(const struct node_limit_sample *sample);

/* Return "cpu", "disk", "links" or "procedures". */
const char *node_limit_name(const struct node_limit_watch *watch);

#endif
