/* SPDX-License-Identifier: Apache-2.0 */
/* node_memory: the formula for a node's memory, and the size of the rings that follows from it. */
#include "multicast/node/base/node_memory.h"

#include <sys/param.h>

#define QUEUE_BYTES_MIN (UINT64_C(16) * 1024 * 1024)
#define COMMANDS_BYTES  (UINT64_C(32) * 1024 * 1024)

/* An empty partition takes this much. Four fifths are LMDB's list of changed pages. */
#define PARTITION_BYTES (UINT64_C(2560) * 1024)

/* If full rings do not fit, all rings together get this part of the limit. */
#define RINGS_LIMIT_PARTS 8

static struct node_memory plan_with(uint64_t ring_bytes, uint64_t buffer_bytes, uint32_t partitions)
{
    const uint64_t others =
        2 * buffer_bytes + MAX(buffer_bytes / 4, QUEUE_BYTES_MIN) + COMMANDS_BYTES;
    return (struct node_memory){
        ring_bytes, others + partitions * (PARTITION_BYTES + ring_bytes + ring_bytes / 4)};
}

struct node_memory node_memory_plan(uint64_t limit_bytes, uint64_t buffer_bytes,
                                    uint32_t partitions)
{
    uint64_t ring_bytes = NODE_RING_BYTES_MAX;
    const struct node_memory full = plan_with(ring_bytes, buffer_bytes, partitions);
    if (limit_bytes == 0 || full.planned_bytes <= limit_bytes) {
        return full;
    }
    while (ring_bytes > NODE_RING_BYTES_MIN &&
           partitions * ring_bytes > limit_bytes / RINGS_LIMIT_PARTS) {
        ring_bytes /= 2;
    }
    return plan_with(ring_bytes, buffer_bytes, partitions);
}
