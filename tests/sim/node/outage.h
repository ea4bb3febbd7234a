/* SPDX-License-Identifier: Apache-2.0 */
/* outage: all nodes of one group stop together. Sets of machines are bits, by their numbers. */
#ifndef KV_SIM_NODE_OUTAGE_H
#define KV_SIM_NODE_OUTAGE_H

#include "tests/sim/node/world.h"

struct outage {
    enum outage_kind { OUTAGE_KILL, OUTAGE_POWER, OUTAGE_PAUSE, OUTAGE_CUT } kind;
    uint64_t machines;
    struct os_process *paused[WORLD_HOSTS];
};

/* The machines that have a replica of the group. */
uint64_t outage_machines_of(kv_group_id group);

/* A random group, and usually one that was given nodes of its own. */
kv_group_id outage_draw_group(void);

/* Return whether every group but this one keeps a majority without these machines. */
bool outage_spares_others(kv_group_id group, uint64_t machines);

/* Kill these machines' nodes, cut their power, pause them, or cut them off from all others. */
struct outage outage_begin(uint64_t machines);
void outage_end(const struct outage *outage);

/* Cut all routes between these machines and the others, or repair them. */
void outage_cut_routes(uint64_t machines, bool cut);

#endif
