/* SPDX-License-Identifier: Apache-2.0 */
/* lane: the requests that name the same partitions. They wait for the same failures, so a listener
 * limits each lane, and keeps room for the others. [gate.md, R47]
 *
 * A set of partitions has bit p for partition p, and bit 0 for one that is not known. Call these on
 * the client's thread. */
#ifndef CLIENT_GATE_LANE_H
#define CLIENT_GATE_LANE_H

#include "client/gate/access/gate.h"
#include "multicast/base/limits.h"

/* Each partition has a lane. Sets of several share a prime number of lanes, which keeps all of them
 * apart in a cluster of up to eight partitions. */
#define GATE_SPANNING_LANES       257
#define GATE_LANES                (KV_GROUPS_MAX + GATE_SPANNING_LANES)

#define GATE_PATIENCE_US          250000
#define GATE_PATIENCE_ROUND_TRIPS 4

static inline uint64_t gate_partition_set(const kv_client *client, kv_bytes key)
{
    return UINT64_C(1) << kv_client_partition_of(client, key);
}

static inline uint32_t gate_lane_of(uint64_t partitions)
{
    return partitions != 0 && (partitions & (partitions - 1)) == 0
               ? (uint32_t)__builtin_ctzll(partitions)
               : KV_GROUPS_MAX + (uint32_t)(partitions % GATE_SPANNING_LANES);
}

/* An operation that takes longer probably waits for a lock, a stuck key or a failed partition. */
static inline uint64_t gate_patience_us(const kv_client *client)
{
    return GATE_PATIENCE_US + GATE_PATIENCE_ROUND_TRIPS * kv_client_round_trip_us(client);
}

#endif
