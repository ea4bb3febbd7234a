/* SPDX-License-Identifier: Apache-2.0 */
/* procedures: a file of procedures for the simulated nodes. Its code is part of the simulator. */
#ifndef KV_SIM_NODE_PROCEDURES_H
#define KV_SIM_NODE_PROCEDURES_H

#include "tests/sim/node/disk.h"

#define PROCEDURES_DIRECTORY "procedures"
#define PROCEDURES_FILE      "counters"

#define PROCEDURES_TAG       "{calls}"

/* Adds 1 to the row that its argument names, and answers with the sum. */
#define PROCEDURES_COUNT "count"
/* This one does the same in under a millisecond, so no leader logs its outcome. */
#define PROCEDURES_BRIEF "brief"

void procedures_install(struct disk *disk);

/* Decide whether calls are slow in this run, and whether they are slower still on this machine. */
void procedures_draw_speed(const struct os_machine *machine);

#endif
