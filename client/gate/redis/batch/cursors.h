/* SPDX-License-Identifier: Apache-2.0 */
/* cursors: the cursors of SCAN in scripts. A position is the stored key at which a page begins.
 * These functions take a running batch, as those of batch.h do. */
#ifndef CLIENT_GATE_REDIS_BATCH_CURSORS_H
#define CLIENT_GATE_REDIS_BATCH_CURSORS_H

#include "client/gate/redis/batch/batch.h"

/* Find a cursor's position, which is empty if it is unknown, and valid until a cursor is added.
 * False: it is being read, and gate_listing_run follows; or the round has ended. */
bool gate_cursors_find(struct gate_batch *batch, uint64_t number, kv_slice *ret);

/* Make the cursor of a position. False: the round has ended. */
bool gate_cursors_issue(struct gate_batch *batch, kv_slice position, uint64_t *ret);

/* True: new cursors are being stored, and gate_commit_begin follows unless the round ends. */
bool gate_cursors_store(struct gate_batch *batch);

/* Fail the rounds that wait for their cursors. */
void gate_cursors_abandon(struct gate_queue *queue);

#endif
