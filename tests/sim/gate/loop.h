/* SPDX-License-Identifier: Apache-2.0 */
/* loop: the part of libev that the gateway uses, on simulated time and descriptors. The callbacks
 * of one iteration run in a drawn order. */
#ifndef KV_SIM_GATE_LOOP_H
#define KV_SIM_GATE_LOOP_H

#include <ev.h>

struct ev_loop *loop_new(void);

/* One iteration in the running process: prepare, wait, and call back. SIGTERM ends the wait. */
void loop_iterate(struct ev_loop *loop);

#endif
