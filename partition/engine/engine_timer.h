/* SPDX-License-Identifier: Apache-2.0 */
/* engine_timer: what a replica repeats until it is not needed any more, and a leader's TICKs.
 * Pure; for the files of the engine. */
#ifndef PARTITION_ENGINE_ENGINE_TIMER_H
#define PARTITION_ENGINE_ENGINE_TIMER_H

#include "partition/engine/engine.h"

struct engine_run;

void engine_schedule(struct engine *engine, struct engine_run *run, uint64_t after_us);

void engine_on_tick(struct engine *engine);

/* The member has begun or ceased to lead. */
void engine_on_role(struct engine *engine, bool leads);

/* Have what the machine wants to have run ordered; and what a leader has measured of time. */
void engine_maybe_dispatch(struct engine *engine, kv_group_set silent);
void engine_maybe_time(struct engine *engine);

/* The open command is a TICK that is being delivered. `previous` is the serial of the delivery
 * before it. */
void engine_deliver_time(struct engine *engine, const struct engine_event *event,
                         kv_timestamp previous);

#endif
