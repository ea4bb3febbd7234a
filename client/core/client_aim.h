/* SPDX-License-Identifier: Apache-2.0 */
/* client_aim: where the requests of a snapshot, and bundles, go. They are not routed by their keys.
 * [snapshots.md, SN6, SN9] */
#ifndef CLIENT_CORE_CLIENT_AIM_H
#define CLIENT_CORE_CLIENT_AIM_H

#include "multicast/base/ids.h"

/* One partition's part of a snapshot, and the node whose replica has it. */
struct client_view {
    uint64_t id;
    kv_node_id node;
};

struct client_aim {
    /* A SCAN reads these views, of partitions 1 to view_count; or only that of `group`, unless it
     * is 0. */
    const struct client_view *views;
    uint32_t view_count;

    /* Any other command goes to this group: to its leader, or as a stale read to `node` alone. */
    kv_group_id group;
    kv_node_id node;
};

#endif
