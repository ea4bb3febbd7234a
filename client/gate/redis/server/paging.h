/* SPDX-License-Identifier: Apache-2.0 */
/* paging: whether this gateway converts large collections into pages. On the loop's thread. */
#ifndef CLIENT_GATE_REDIS_SERVER_PAGING_H
#define CLIENT_GATE_REDIS_SERVER_PAGING_H

#include <ev.h>

#include "client/lib/kv.h"

struct server;

struct server_paging {
    enum {
        SERVER_PAGING_UNUSED, /* a local cluster stays empty until its first Redis client comes */
        SERVER_PAGING_DUE,
        SERVER_PAGING_TRYING, /* a job reads `converts` and writes `status` */
        SERVER_PAGING_SETTLED
    } phase;
    bool converts;
    kv_status status;
    ev_tstamp due_at;
};

/* Opening blocks for one try to learn the setting; turns start further ones. */
void server_paging_open(struct server *server);
void server_paging_turn(struct server *server);

#endif
