/* SPDX-License-Identifier: Apache-2.0 */
/* counting: the nodes count each task as one operation, however many tasks share a command, and
 * however many commands a round takes. [docs/internals/protocol/counting.md, OC5] */
#ifndef CLIENT_GATE_BATCH_COUNTING_H
#define CLIENT_GATE_BATCH_COUNTING_H

#include "client/gate/redis/batch/batch.h"
#include "client/lib/operations/kv_counting.h"

/* Return what the batch's next command counts for. */
struct kv_counting gate_batch_take_count(struct gate_batch *batch);

/* The batch's last command has asked several partitions. */
void gate_batch_note_spanned(struct gate_batch *batch);

#endif
