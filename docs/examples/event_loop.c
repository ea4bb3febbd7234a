/* SPDX-License-Identifier: Apache-2.0 */
/* An event loop that never blocks in libkv. It watches a key, creates it in partition 1, moves it
 * to partition 2, and changes it under a lock and under a guard on its version.
 *
 *     cc event_loop.c $(pkg-config --cflags --libs libkv) -o event_loop
 *     ./event_loop HOST:PORT KEY */
#include <kv.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define TEXT(literal) kv_bytes_of(literal, sizeof(literal) - 1)

enum phase { OPENING, CREATING, MOVING, LOCKING, WRITING, UNLOCKING, READING, SWAPPING, DONE };

struct job {
    kv_client *client;
    kv_bytes key;
    kv_token lock;
    enum phase phase;
};

static void check(const kv_client *client, kv_status status)
{
    if (status != KV_OK) {
        fprintf(stderr, "%s: %s\n", kv_status_name(status), kv_client_error(client));
        exit(1);
    }
}

static void on_done(void *context, kv_status status, kv_result *result);

/* Start the job's phase. `last` is the result of the one before. */
static kv_status start(struct job *job, const kv_result *last)
{
    const kv_step stat = kv_step_of(KV_STEP_STAT, job->key, TEXT(""));
    const kv_step unchanged = kv_step_of(KV_GUARD_VERSION, job->key, kv_result_version(last, 0));
    const kv_step put = kv_step_of(KV_STEP_PUT, job->key, TEXT("guarded"));
    kv_op op = {.code = KV_OP_TXN, .steps = &stat, .step_count = 1};
    switch (job->phase) {
    case CREATING:
        op = (kv_op){.code = KV_OP_CREATE, .key = job->key, .value = TEXT("new"), .partition = 1};
        break;
    case MOVING:
        op = (kv_op){.code = KV_OP_MOVE, .keys = &job->key, .count = 1, .partition = 2};
        break;
    case LOCKING:
        return kv_submit_lock(job->client, &job->key, 1, NULL, on_done, job);
    case WRITING:
        job->lock = kv_result_token(last);
        op = (kv_op){
            .code = KV_OP_PUT, .key = job->key, .value = TEXT("locked"), .token = job->lock};
        break;
    case UNLOCKING:
        return kv_submit_unlock(job->client, job->lock, on_done, job);
    case READING:
        break;
    case SWAPPING:
        op = (kv_op){.code = KV_OP_TXN,
                     .guards = &unchanged,
                     .guard_count = 1,
                     .steps = &put,
                     .step_count = 1};
        break;
    case OPENING:
    case DONE:
        return KV_OK;
    }
    return kv_submit(job->client, &op, on_done, job);
}

static void on_done(void *context, kv_status status, kv_result *result)
{
    struct job *job = context;
    check(job->client, status);
    /* If the guard has failed, another client has changed the key since it was read. */
    const bool has_lost = job->phase == SWAPPING && kv_result_number(result) == 0;
    job->phase = has_lost ? READING : job->phase + 1;
    check(job->client, start(job, result));
}

int main(int count, char **words)
{
    if (count != 3) {
        fprintf(stderr, "usage: event_loop HOST:PORT KEY\n");
        return 2;
    }
    struct job job = {.key = kv_bytes_of(words[2], strlen(words[2]))};
    kv_watch *watch = NULL;
    check(NULL, kv_client_open(words[1], NULL, &job.client));
    check(job.client, kv_watch_begin(job.client, job.key, NULL, 0, &watch));
    struct pollfd ready = {.fd = kv_client_fd(job.client), .events = POLLIN};
    for (int changes = 0; job.phase != DONE || changes < 3;) {
        poll(&ready, 1, kv_watch_timeout_ms(watch)); /* Add your own descriptors here. */
        /* This also runs the callbacks, and renews the lock. */
        for (kv_change change; kv_watch_next(watch, 0, &change); changes++) {
            printf("%.*s in partition %u\n", (int)change.value.size,
                   (const char *)change.value.data, change.group);
        }
        if (job.phase == OPENING && kv_watch_status(watch) != KV_BUSY) {
            on_done(&job, kv_watch_status(watch), NULL);
        }
    }
    kv_watch_close(&watch);
    kv_client_close(&job.client);
    return 0;
}
