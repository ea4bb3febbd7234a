/* SPDX-License-Identifier: Apache-2.0 */
/* large: the part of the workload whose commands have very many keys.
 *
 * All clients write, delete, move and lock the same keys, always all at once. So every read must
 * find them all with one value, or all absent. The history does not record these commands. */
#ifndef KV_SIM_NODE_LARGE_H
#define KV_SIM_NODE_LARGE_H

#include "client/lib/kv.h"

/* Decide whether this world has such commands, and how many keys. */
void large_draw(void);

/* Now and then, in such a world: run one of them, and read the keys. */
void large_run(kv_client *client);

#endif
