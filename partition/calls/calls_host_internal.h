/* SPDX-License-Identifier: Apache-2.0 */
/* calls_host_internal: the state of a host. calls_host.c runs its batches, and calls_notes.c
 * reports on them. */
#ifndef PARTITION_CALLS_CALLS_HOST_INTERNAL_H
#define PARTITION_CALLS_CALLS_HOST_INTERNAL_H

#include "partition/calls/calls_host.h"
#include "partition/calls/calls_modules.h"
#include "partition/calls/calls_crashes.h"

struct job {
    struct calls_batch *batch;
    struct calls_queue *queue;
    int bell_fd;
    uint64_t added_ns;
    size_t bytes; /* [LP22] this batch's part of `done_bytes` */
    uint32_t crashes;
    uint32_t rounds;       /* since it began, or since a call last returned */
    uint32_t runs;         /* the batch's, at the last round */
    struct file_error why; /* the reason for holding the job; "": no cause for an alarm */
    TAILQ_ENTRY(job) link;
};
TAILQ_HEAD(jobs, job);

struct calls_host {
    struct calls_host_settings settings;
    uint32_t cores;
    struct calls_modules modules;
    struct calls_programs *programs;
    pthread_mutex_t loading;            /* for the thread that loads a file; taken before `mutex` */
    atomic_uint held_of[KV_GROUPS_MAX]; /* each group's jobs that have a `why` */
    pthread_mutex_t mutex;
    /* A thread has left, or a batch is back while a queue closes; or the keeper is to leave. */
    pthread_cond_t changed;
    struct calls_crashes crashes;
    struct jobs queued, running, held, done;
    uint32_t threads;
    uint32_t lent_workers; /* With a fixed limit, batches that run ahead have taken these of it. */
    uint32_t processes_max;
    uint32_t lua_threads, lua_threads_max; /* [LP12] Each of them may use one process. */
    uint32_t offending_threads;            /* [LP11] These of them run an offender's batch. */
    uint64_t offenders_rest_until_ns;
    bool keeps, closing, ending;
    bool suspect_runs; /* one with a crash record: a second end must be known to be its doing */
    uint64_t calls, redone, batches[TURNS_VERIFY + 1];
    uint64_t finished, wait_ns, work_ns; /* batches, and their total times */
    uint64_t ahead;                      /* batches of the mode `order` whose calls ran ahead */

    /* The node's thread alone has these. */
    uint32_t out, queues_out; /* batches that have not been taken back, and their queues */
    struct {
        uint64_t asked_ns;
        uint32_t count;
        struct wire_module of[WIRE_MODULES_MAX];
    } used; /* the files in use */
    struct {
        uint64_t hash, asked_ns;
    } missing;                   /* a file that a learner's log needs */
    struct wire_command command; /* scratch */
};

/* Start the keeper's thread, unless it runs or the node has no procedures. */
void calls_host_begin_keeping(struct calls_host *host, bool needs_files);

#endif
