/* SPDX-License-Identifier: Apache-2.0 */
/* net_faults: the frames to one peer that a fault loses or holds back. Time is an argument.
 *
 * Held frames leave in the order in which they came, whatever their priority, as from the queue of
 * a router. Frames are copied; one thread at a time. */
#ifndef KV_NET_NET_FAULTS_H
#define KV_NET_NET_FAULTS_H

#include "multicast/base/prng.h"
#include "multicast/net/net.h"

struct net_held {
    struct net_held *next;
    uint64_t sent_us, due_us;
    enum net_priority priority;
    struct net_route route; /* set for an answer to a client */
    size_t size;
    uint8_t bytes[];
};

/* Zero-initialise, and seed `prng`. */
struct net_faults {
    struct net_fault fault;
    struct kv_prng prng;
    struct net_held *first, *last;
    size_t bytes;
    uint64_t busy_until_us; /* when bytes_per_second has carried all that was sent */
    uint64_t dropped;       /* by drop_permille; they count as retransmissions */
};

/* Hold a frame until it is due, as `faults->last`; false: it is lost. */
bool net_faults_hold(struct net_faults *faults, uint64_t now_us, enum net_priority priority,
                     kv_slice frame);

/* The next frame that is due, for the caller to kv_free; or NULL. */
struct net_held *net_faults_take(struct net_faults *faults, uint64_t now_us);

#endif
