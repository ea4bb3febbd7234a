/* SPDX-License-Identifier: Apache-2.0 */
/* node_pace: see the header. */
#include "multicast/node/base/node_pace.h"

#include <xxhash.h>

void node_pace_on_reads(struct node_pace *pace, const struct net_route *route)
{
    pace->connections |= UINT64_C(1) << (XXH3_64bits(route->bytes, route->size) % 64);
    pace->frames++;
}

kv_instant node_pace_pause(struct node_pace *pace, kv_instant iteration_began)
{
    if (kv_instant_reached(pace->window_ends, iteration_began)) {
        const int bits = __builtin_popcountll(pace->connections);
        const bool crowded = pace->frames >= NODE_PACE_FRAMES && bits >= NODE_PACE_BITS;
        *pace =
            (struct node_pace){.window_ends = kv_instant_add(iteration_began, NODE_PACE_WINDOW_US),
                               .iteration_us = crowded ? NODE_PACE_ITERATION_US : 0,
                               .shares_rounds = bits >= NODE_PACE_ROUND_BITS};
    }
    return kv_instant_add(iteration_began, pace->iteration_us);
}
