/* SPDX-License-Identifier: Apache-2.0 */
/* pool: the Lua processes of one user. [gate.md]
 *
 * A run waits for a free process, and keeps it until the script is done. Processes start on demand,
 * and end when they are idle.
 *
 * The loop's thread. Events come only from the loop or from script_pool_destroy.
 *
 * GT27 Lua runs in freshly executed processes, at most PROCESSES_MAX for each user, which seccomp
 *      confines to their socket. The gateway validates each of their requests, and kills a process
 *      that exceeds a limit or breaks the protocol. A script leaves no globals or library settings
 *      for the next one. Debian's libraries lack Redis' fixes for `bit.tohex`, `unpack` and the
 *      parser's chunk name, so the process guards those itself (process.c). The overflows that
 *      Redis has fixed in `cjson` and in long brackets need strings beyond the process's memory
 *      limit.
 *
 * Tests. tests/gate/test_scripts.py, tests/gate/test_rounds.py */
#ifndef CLIENT_GATE_REDIS_POOL_H
#define CLIENT_GATE_REDIS_POOL_H

#include <sys/queue.h>

#include "client/gate/redis/scripts/frame.h"

struct ev_loop;
struct script_pool;

/* The owner sets the callbacks, which borrow their arguments. After DONE or a failure the run is
 * not active, and may be started again. */
struct script_run {
    void (*on_frame)(struct script_run *run, struct script_frame frame, kv_slice payload);
    void (*on_failure)(struct script_run *run, const char *error);

    /* Private to the pool. */
    bool cut_short;           /* for on_failure: the limit of script_run_hurry has ended it */
    double seconds;           /* the run's time limit */
    struct script_pool *pool; /* NULL: it is not active */
    struct script_process *process;
    TAILQ_ENTRY(script_run) in_waiting;
    struct kv_buffer request;
    double waits_until;
};

/* A run fails after waiting for so long. */
struct script_pool *script_pool_new(struct ev_loop *loop, uint64_t timeout_ms);

/* Active runs fail, and their callbacks must not start others. */
void script_pool_destroy(struct script_pool **pool);

/* Start a run with the flags and payload of a RUN frame, which are copied. */
void script_run_start(struct script_pool *pool, struct script_run *run, uint16_t flags,
                      kv_slice payload);

/* Lower the time limit of an active run to so many seconds from now, unless that was done before or
 * its own limit comes first. It must not be paused. */
void script_run_hurry(struct script_run *run, double seconds);

/* After a CALL: stop its clock and its events until it is answered or stopped; answer it. */
void script_run_pause(struct script_run *run);
void script_run_answer(struct script_run *run, kv_slice reply);

/* Abandon a run, if it is active. It must be waiting for a process or for an answer. */
void script_run_stop(struct script_run *run);

#endif
