/* SPDX-License-Identifier: Apache-2.0 */
/* node_pings: sends the PINGs of node_mesh.h, acts on what they show, and reports it.
 *
 * Threads. The node's own. */
#ifndef MULTICAST_NODE_NODE_PINGS_H
#define MULTICAST_NODE_NODE_PINGS_H

#include "multicast/node/membership/node_spread.h"
#include "multicast/node/membership/node_mesh.h"
#include "multicast/node/base/node_observer.h"

struct node_pings {
    struct node_mesh mesh;
    struct node_spread_meter load;
    enum wire_stop stop;    /* the stage of stopping that the PINGs announce */
    kv_instant stop_since;  /* time when the node began to wait for its stop */
    kv_group_set unreached; /* groups of which no majority was reached at the last tick */
};

#endif
