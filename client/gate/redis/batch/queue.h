/* SPDX-License-Identifier: Apache-2.0 */
/* queue: runs tasks on the store, many in one operation. [gate.md, R8, R13, R14]
 *
 * Tasks that share a key or a `sequence` take effect in the order in which they were added, unless
 * one is `unordered`. Each key has at most one batch in progress, and the tasks that wait for it
 * join the next one. So a hot key costs one operation for all its tasks, and only other clients can
 * make a round fail. A task is executed at most once: none is retried when its outcome is in doubt.
 *
 * A wait does not spread (R47, R48): tasks with different sequences may overtake each other on a
 * key, if the earlier one is stalled.
 *
 * One thread. The caller runs the client. */
#ifndef CLIENT_GATE_BATCH_QUEUE_H
#define CLIENT_GATE_BATCH_QUEUE_H

#include "client/gate/redis/batch/room.h"
#include "client/gate/redis/batch/task.h"
#include "client/gate/redis/scripts/frame.h"

struct ev_loop;
struct gate_queue;

/* The variants of commands with REDIS_WAY_SCRIPT: bits. */
enum { GATE_SCRIPT_BY_SHA = 1, GATE_SCRIPT_READS = 2, GATE_SCRIPT_LOADS = 4 };

/* An operation under the gateway's own identity. `done` runs on the queue's thread. */
struct gate_own_op {
    kv_op op;
    bool fails_when_full; /* KV_NO_SPACE comes at the first refusal, and not at the deadline. */
    kv_status status;
    kv_result *result;
    char error[512]; /* the reply for KV_NO_SPACE */
    void (*done)(struct gate_own_op *own);
};

/* The queue borrows all of these. The functions are called from gate_queue_dispatch, the loop or a
 * callback of the client, and must not call into the queue. */
struct gate_queue_options {
    uint64_t timeout_ms;
    struct ev_loop *loop;
    struct redis_cache *pages, *scripts; /* `scripts` has sources by SHA-1 */
    struct gate_room *room;
    struct gate_room_user *user;
    struct gate_watch_table *watches;
    _Atomic uint64_t *keys_logged_us;  /* state for gate_log_limit */
    _Atomic uint64_t *lease_logged_us; /* state for gate_log_warning */
    const bool *paging;                /* large collections become pages; it may turn true later */
    void (*done)(struct gate_task *task); /* gets each task back, with its replies */
    void *context;
    void (*on_change)(void *context, kv_slice key); /* a round has written the key */
    const struct redis_command *(*find_command)(void *context, kv_slice name);
    int64_t (*count_subscribers)(void *context, const struct redis_call *publish);
    /* True: the owner has taken over a PUBLISH of the task's script, and has given it its reply. */
    bool (*take_message)(struct gate_task *task, const struct redis_call *script,
                         struct redis_call *publish);
    /* Start an operation for the task. False: it was not taken, and `done` will not be called. */
    bool (*execute_as_gate)(const struct gate_task *task, struct gate_own_op *own);
};

struct gate_queue *gate_queue_new(kv_client *client, const struct gate_queue_options *options);

/* Closes the client; all tasks are done then. */
void gate_queue_destroy(struct gate_queue **queue);

/* Find the task's partitions, and start its timeout. gate_queue_add does that itself, unless the
 * task has a place in a window. */
void gate_queue_prepare(struct gate_queue *queue, struct gate_task *task, uint64_t now_us);

/* Borrow a task that was surveyed and needs the queue. */
void gate_queue_add(struct gate_queue *queue, struct gate_task *task);

/* `earlier` is an unordered task of the queue that is not done, and `task` is about to be added. If
 * they share a sequence or may share a key, `task` will not read an older state.
 * False: `earlier` is already at the store, and `task` has to wait until it is done. */
bool gate_queue_follow(struct gate_queue *queue, struct gate_task *earlier, struct gate_task *task);

/* Start the tasks that can start; and whether a dispatch could start any. */
void gate_queue_dispatch(struct gate_queue *queue);
bool gate_queue_has_news(const struct gate_queue *queue);

/* Continue the rounds of all queues that have waited for room, as far as there is some now. */
void gate_queues_resume(struct gate_room *room);

/* Word i as a SHA-1 in lower case; empty if it has another size. */
kv_slice gate_script_sha_at(const struct redis_call *call, uint32_t i,
                            char room[SCRIPT_SHA_BYTES + 1]);

#endif
