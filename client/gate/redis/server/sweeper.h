/* SPDX-License-Identifier: Apache-2.0 */
/* sweeper: a thread that deletes the pages which no head refers to. [gate.md, GT36] */
#ifndef CLIENT_GATE_REDIS_SERVER_SWEEPER_H
#define CLIENT_GATE_REDIS_SERVER_SWEEPER_H

#include "client/gate/access/gate.h"

/* The sweeper borrows the gate. Destroy it only when gate->stopping is set. */
struct server_sweeper *server_sweeper_new(const struct gate *gate);
void server_sweeper_destroy(struct server_sweeper **sweeper);

#endif
