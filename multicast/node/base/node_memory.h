/* SPDX-License-Identifier: Apache-2.0 */
/* node_memory: how a node divides its memory limit. This is the formula of
 * docs/operations/disks.md. Pure. */
#ifndef KV_NODE_MEMORY_H
#define KV_NODE_MEMORY_H

#include <stdint.h>

/* A partition's ring of recent changes for watches has this size, unless memory is short. Its
 * table takes a quarter more. */
#define NODE_RING_BYTES_MAX (UINT64_C(16) * 1024 * 1024)
#define NODE_RING_BYTES_MIN (UINT64_C(512) * 1024)

struct node_memory {
    uint64_t ring_bytes;    /* for each partition; a power of two */
    uint64_t planned_bytes; /* by the formula, with such rings */
};

/* A `limit_bytes` of 0 is no limit. `partitions` are those on this node. */
struct node_memory node_memory_plan(uint64_t limit_bytes, uint64_t buffer_bytes,
                                    uint32_t partitions);

#endif
