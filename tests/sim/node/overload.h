/* SPDX-License-Identifier: Apache-2.0 */
/* overload: in some worlds nodes admit one request at a time, and clients send floods with short
 * deadlines (docs/internals/protocol/admission.md). It is checked that
 *
 * 1. no request is begun after its caller's deadline;
 * 2. a flood gets ahead of another connection's write only by a bounded amount of work;
 * 3. a write that was reported as not executed has left no key. */
#ifndef KV_SIM_NODE_OVERLOAD_H
#define KV_SIM_NODE_OVERLOAD_H

#include "client/lib/kv.h"

/* Decide whether this world is one of them. */
void overload_draw(void);

/* Now and then, in such a world: send a flood, and wait for its end. */
void overload_run(kv_client *client);

/* Check 3, in a healthy cluster. */
void overload_check(kv_client *client);

/* Return how many requests have been refused because a queue exceeded its limit. */
uint32_t overload_overflows(void);

#endif
