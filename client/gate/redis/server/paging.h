/* SPDX-License-Identifier: Apache-2.0 */
/* paging: whether this gateway converts large collections into pages. On the loop's thread. */
#ifndef CLIENT_GATE_REDIS_SERVER_PAGING_H
#define CLIENT_GATE_REDIS_SERVER_PAGING_H

#include <ev.h>

#include "client/lib/kv.h"

struct door;

struct door_paging {
    enum {
        DOOR_PAGING_UNUSED, /* a local cluster stays empty until its first Redis client comes */
        DOOR_PAGING_DUE,
        DOOR_PAGING_TRYING, /* an errand reads `converts` and writes `status` */
        DOOR_PAGING_SETTLED
    } phase;
    bool converts;
    kv_status status;
    ev_tstamp due_at;
};

/* Opening blocks for one try to learn the setting; turns start further ones. */
void door_paging_open(struct door *door);
void door_paging_turn(struct door *door);

#endif
