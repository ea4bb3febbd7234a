/* SPDX-License-Identifier: Apache-2.0 */
/* watched: checks that a watch continues the listing of its snapshot. */
#ifndef KV_SIM_NODE_WATCHED_H
#define KV_SIM_NODE_WATCHED_H

#include "tests/sim/node/serial.h"

#define WATCHED_CHANGES_MAX 512

/* A watch's observations of each key: the listed value, then its changes. */
struct watched {
    bool gap;
    uint32_t count[SERIAL_KEYS];
    uint16_t values[SERIAL_KEYS][WATCHED_CHANGES_MAX];
};

/* The first watch saw everything. The run fails unless each other one saw a stretch of that. */
void watched_check(const struct watched *watches, uint32_t count);

#endif
