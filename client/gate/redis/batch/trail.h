/* SPDX-License-Identifier: Apache-2.0 */
/* trail: the values that later tasks of a round have replaced. trail.c has the rule. */
#ifndef CLIENT_GATE_REDIS_BATCH_TRAIL_H
#define CLIENT_GATE_REDIS_BATCH_TRAIL_H

#include "client/gate/redis/commands/call.h"

struct gate_batch;

/* Zero is an empty one. */
struct gate_trail {
    struct kv_buffer states, bytes;
};

/* Keep the values that a call, which is about to run, may replace. */
void gate_trail_note(struct gate_batch *batch, const struct redis_call *call);
bool gate_trail_is_full(const struct gate_batch *batch);

/* After the computation. `ret` borrows from the trail. False: nothing has replaced that state. */
uint32_t gate_trail_count(const struct gate_trail *trail);
bool gate_trail_entry(struct gate_batch *batch, uint32_t i, struct redis_entry *ret);
void gate_trail_close(struct gate_trail *trail);

#endif
