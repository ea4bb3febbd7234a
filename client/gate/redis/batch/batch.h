/* SPDX-License-Identifier: Apache-2.0 */
/* batch: tasks that take effect together; what queue.c, bundle.c and round.c share.
 *
 * A bundle is the steps of direct tasks in one operation. A round reads, computes, and writes if nothing has changed. */
#ifndef CLIENT_GATE_BATCH_BATCH_H
#define CLIENT_GATE_BATCH_BATCH_H

#include "client/gate/redis/batch/queue.h"

struct gate_batch {
    struct gate_queue *queue;
    struct gate_batch *next; /* of those that are being filled */
    struct gate_tasks tasks;
    uint32_t task_count;
    uint32_t weight; /* a bundle's steps, a round's keys */
    size_t bytes;
    bool open, direct, writes;
    bool by_steps; /* a bundle of reads runs as a TXN, because its MGET was too large */
    /* A round's. */
    struct redis_view view;
    kv_slice *keys;
    bool *needs_value; /* of each key */
    uint32_t key_count, tries;
    kv_result *read;
    bool reads_in_order;
    kv_token lock;
};

struct gate_queue {
    kv_client *client; /* NULL: it is being closed */
    uint64_t timeout_ms;
    void (*done)(struct gate_task *task);
    struct gate_tasks waiting;
    struct gate_claim *claims;
    uint32_t batch_count;
    uint64_t pass; /* over `waiting` */
    bool news;
    /* Scratch. */
    struct redis_view view;
    kv_step steps[KV_TXN_STEPS_MAX];
    kv_bytes keys[KV_COMMAND_KEYS_MAX];
};

void gate_bundle_begin(struct gate_batch *batch);
void gate_round_begin(struct gate_batch *batch);

/* `done` gets the batch in any case, at once if the operation is not taken. */
void gate_batch_submit(struct gate_batch *batch, const kv_op *op, kv_done done);

/* Each of these ends a batch. Its tasks have their replies; */
void gate_batch_finish(struct gate_batch *batch);

/* they get the error of a status; */
void gate_batch_fail(struct gate_batch *batch, kv_status status, bool wrote);

/* nothing was done, and they are computed key by key; */
void gate_batch_compute(struct gate_batch *batch);

/* nothing was done because of one of them: they go one by one, and who is alone gets the error. */
void gate_batch_split(struct gate_batch *batch, const char *error);

#endif
