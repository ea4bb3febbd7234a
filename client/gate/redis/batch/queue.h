/* SPDX-License-Identifier: Apache-2.0 */
/* queue: runs tasks on the store, many in one operation. [gate.md, R8, R13, R14]
 *
 * Tasks that share a key take effect in the order in which they were added, unless one is `unordered`. Of each key one batch is under
 * way, and whoever waits for it joins the next: so a hot key costs one operation for all who want it, and only other clients can make a
 * round fail. A task is executed once or not at all; none is tried again after a doubt.
 *
 * One thread. The caller runs the client. */
#ifndef CLIENT_GATE_BATCH_QUEUE_H
#define CLIENT_GATE_BATCH_QUEUE_H

#include "client/gate/redis/batch/task.h"

struct gate_queue;

/* `done` gets each task back with its replies, from gate_queue_dispatch or a callback of the client; it must not call into the queue. */
struct gate_queue *gate_queue_new(kv_client *client, uint64_t timeout_ms,
                                  void (*done)(struct gate_task *task));

/* Closes the client; all tasks are done then. */
void gate_queue_destroy(struct gate_queue **queue);

/* Borrow a task that was surveyed and has keys. */
void gate_queue_add(struct gate_queue *queue, struct gate_task *task);

/* `earlier` is an unordered task of the queue that is not done, and `task` is about to be added. If
 * they may share a key, `task` must not read an older state, so it stops being unordered.
 * False: `earlier` is already at the store, and `task` has to wait until it is done. */
bool gate_queue_follow(struct gate_queue *queue, struct gate_task *earlier, struct gate_task *task);

/* Begin what can begin; whether that may be something. */
void gate_queue_dispatch(struct gate_queue *queue);
bool gate_queue_has_news(const struct gate_queue *queue);

#endif
