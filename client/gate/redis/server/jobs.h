/* SPDX-License-Identifier: Apache-2.0 */
/* jobs: threads for work that blocks. Unless noted, call these on the loop's thread. [gate.md]
 *
 * GT46 Work that waits for a failed partition must not take all threads. So blocking work has three
 *      pools of THREADS threads each: for commands that need every partition, for logins, and for
 *      brief work such as finding a script or a plain INFO. The heartbeat for Sentinel clients has
 *      a thread of its own. A free thread takes the oldest job of the user who has the fewest
 *      threads. A job's timeout starts at its arrival. HELLO without AUTH needs no thread. A login
 *      that the gateway already knows waits for the oracle only for a tenth of `--timeout`
 *      (CHECK_PARTS in greeting.c).
 *
 * Tests. tests/stories/gateway_isolation.sh */
#ifndef CLIENT_GATE_REDIS_SERVER_JOBS_H
#define CLIENT_GATE_REDIS_SERVER_JOBS_H

#include "client/gate/redis/batch/task.h"

struct server;
struct server_job;

/* Each pool has its own threads, so that a job waits only behind its like. [gate.md, GT46] */
enum server_pool {
    SERVER_POOL_WIDE,   /* these need every partition */
    SERVER_POOL_BRIEF,  /* these give up early, or run one at a time */
    SERVER_POOL_LOGINS, /* these need the oracle */
    SERVER_POOL_ROUND,  /* the heartbeat for Sentinel clients, which must not wait for any job */
    SERVER_POOLS
};

struct server_jobs *server_jobs_new(struct server *server);

/* Run the task's command. It gets TRYAGAIN if no thread takes it within the gateway's timeout. */
void server_jobs_add(struct server_jobs *jobs, struct gate_task *task, enum server_pool pool);

/* On a job's thread: what is left of the gateway's timeout since its arrival; at least 1. */
uint64_t server_job_left_ms(const struct server_job *job);

/* On a job's thread: set job->client, whose commands then count as one operation. Statuses of
 * gate_account_take. */
kv_status server_job_take_client(struct server_job *job);

/* Work that is no command. Its `finish` is always called, and has to end the task, if there is
 * one. */
void server_jobs_start(struct server_jobs *jobs, struct server_job job);

/* On a job's thread: an operation with the gateway's own identity. */
kv_status server_execute_as_gate(const struct gate *gate, const kv_op *op, kv_result **ret);

/* A job with `has_listed` can answer other calls of its user (keyspace.c). On that job's thread. */
bool server_listing_covers(const struct server_job *job, const struct redis_call *call);
void server_listing_answer(const struct server_job *job, struct redis_call *call);

/* Waits for the jobs that are running. All their tasks are done then. */
void server_jobs_destroy(struct server_jobs **jobs);

#endif
