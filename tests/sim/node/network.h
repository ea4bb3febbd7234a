/* SPDX-License-Identifier: Apache-2.0 */
/* network: connections between simulated processes. It implements multicast/net/link.h, so the
 * product's net.c and direct.c run above it unchanged.
 *
 * Frames keep their order within a priority. A connection stalls while its route is cut, and fails
 * when that lasts. Routes are cut by the direction in which connections are made, as a firewall
 * does. Reconnecting follows the product's timing (net_internal.h). A machine listens on one port.
 * There is no TLS: a connection just knows the certificate of its other end. */
#ifndef KV_SIM_NODE_NETWORK_H
#define KV_SIM_NODE_NETWORK_H

#include "tests/sim/node/os.h"

#define NETWORK_ZONES 3

extern struct network {
    uint64_t latency_us;           /* the usual time of a frame */
    uint64_t slow_us[OS_MACHINES]; /* frames to and from a machine take up to this much longer */
    uint64_t distant;              /* machines, as bits, that are far from all others */
    uint64_t distance_us;          /* the delay that this adds to each frame */
    uint8_t zones[OS_MACHINES];    /* each machine's zone */
    uint64_t between_zones_us[NETWORK_ZONES][NETWORK_ZONES]; /* the delay added to each frame */
    uint64_t spike_us
        [OS_MACHINES];   /* on connections that it makes, some frames take up to this much longer */
    struct network_lag { /* all frames between these machines, as bits, and that one are late */
        uint64_t machines, us;
        uint32_t other;
    } lag;
    uint32_t bloat;                  /* each byte counts so many times, so that links fill up */
    void (*on_send)(kv_slice frame); /* called in the sending process, before the frame leaves */
} network;

/* Cut or mend the route on which `from` makes connections to `to`. */
void network_cut(uint32_t from, uint32_t to, bool cut);

/* Return whether a connection that `from` has made to `to` works at both ends. */
bool network_connects(uint32_t from, uint32_t to);

/* Reset the connections that a machine has made; their frames are lost. */
void network_reset(uint32_t machine);

/* For a foreign event loop: when a set next has a frame, or changes the state of a link. */
struct link_set;
uint64_t network_due(struct link_set *set);

void network_on_exit(const struct os_process *process);

#endif
