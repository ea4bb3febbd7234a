/* SPDX-License-Identifier: Apache-2.0 */
/* clocks: a wrong wall clock does harm only while it is wrong [protocol/clocks.md].
 *
 * In the profile of this name, some clocks go wrong and are corrected while a client writes.
 *
 * The clocks of one to five machines, which may have two nodes each, err by seconds or years. They
 * do so from the founding, and across restarts and a restore. Keys and their history must survive,
 * TTLs must end, and a lead must be shown and end in time. In every profile, no
 * timestamp may be over 2 s ahead of the highest wall clock so far. */
#ifndef TESTS_SIM_NODE_CLOCKS_H
#define TESTS_SIM_NODE_CLOCKS_H

#include "tests/sim/node/world.h"

void clocks_draw_world(void);
void clocks_run(void);

/* For all profiles: no log is far ahead of the highest wall clock so far, carried forward. */
void clocks_check_reach(kv_group_id group, kv_clock reach);

#endif
