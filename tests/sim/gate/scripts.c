/* SPDX-License-Identifier: Apache-2.0 */
/* scripts: stands in for the pool of Lua processes (client/gate/redis/scripts/pool.h), so that the
 * gateway's side of a script runs unchanged.
 *
 * Every script is the same program. Its arguments are requests in RESP. It calls them one after the
 * other until a reply is nil, and returns the replies. Each step takes a drawn time, and now and
 * then the process crashes or exceeds the time limit of a run on guesses. */
#include <ev.h>
#include <string.h>

#include "client/gate/redis/scripts/pool.h"
#include "multicast/base/assert.h"
#include "multicast/base/limits.h"
#include "multicast/wire/reader.h"
#include "tests/sim/node/os.h"

#define STEP_US_MAX  2000
#define CRASH_ONE_IN 128
#define SLOW_ONE_IN  32

struct script_process {
    LIST_ENTRY(script_process) in_pool;
    struct script_run *run;
    ev_timer step;
    struct wire_reader arguments; /* that have not been called; they lie in run->request */
    struct kv_buffer replies;
    size_t reply_count;
    bool has_seen_nil;
};

struct script_pool {
    struct ev_loop *loop;
    LIST_HEAD(, script_process) processes;
};

void script_run_stop(struct script_run *run)
{
    struct script_process *process = run->process;
    if (process == NULL) {
        return;
    }
    ev_timer_stop(run->pool->loop, &process->step);
    LIST_REMOVE(process, in_pool);
    kv_buffer_close(&process->replies);
    kv_buffer_close(&run->request);
    kv_free(process);
    run->process = NULL;
    run->pool = NULL;
}

static void fail(struct script_run *run)
{
    script_run_stop(run);
    run->on_failure(run, "TRYAGAIN not executed: the script's process has ended");
}

static void call_next(struct script_run *run)
{
    const kv_slice argument = wire_read_bytes(&run->process->arguments, KV_VALUE_BYTES_MAX);
    struct kv_buffer request = {0}; /* the callback may stop the run */
    kv_buffer_append(&request, argument.data, argument.size);
    run->on_frame(run, (struct script_frame){.size = (uint32_t)request.size, .kind = SCRIPT_CALL},
                  kv_buffer_slice(&request));
    kv_buffer_close(&request);
}

static void finish(struct script_run *run)
{
    const struct script_process *process = run->process;
    struct redis_reply reply = {0};
    redis_array(&reply, process->reply_count);
    kv_buffer_append(&reply.bytes, process->replies.data, process->replies.size);
    script_run_stop(run);
    run->on_frame(run,
                  (struct script_frame){.size = (uint32_t)reply.bytes.size, .kind = SCRIPT_DONE},
                  kv_buffer_slice(&reply.bytes));
    kv_buffer_close(&reply.bytes);
}

static void step_cb(struct ev_loop *loop, ev_timer *step, int events)
{
    (void)loop, (void)events;
    struct script_process *process = step->data;
    struct script_run *run = process->run;
    run->cut_short = run->seconds < SCRIPT_SECONDS_MAX && os_one_in(SLOW_ONE_IN);
    if (run->cut_short || os_one_in(CRASH_ONE_IN)) {
        fail(run);
    } else if (process->has_seen_nil || wire_reader_rest(&process->arguments) == 0) {
        finish(run);
    } else {
        call_next(run);
    }
}

static void await_step(struct script_run *run)
{
    ev_timer *step = &run->process->step;
    KV_ASSERT(!ev_is_active(step));
    ev_timer_init(step, step_cb, (double)os_spread(10, STEP_US_MAX) / OS_SECOND, 0);
    step->data = run->process;
    ev_timer_start(run->pool->loop, step);
}

void script_run_start(struct script_pool *pool, struct script_run *run, uint16_t flags,
                      kv_slice payload)
{
    KV_ASSERT(run->pool == NULL && flags == 0);
    struct script_process *process = kv_alloc_zero(1, sizeof *process);
    kv_buffer_append(&run->request, payload.data, payload.size);
    process->run = run;
    process->arguments = wire_reader_of(kv_buffer_slice(&run->request));
    (void)wire_read_bytes(&process->arguments, SCRIPT_SHA_BYTES);
    (void)wire_read_bytes(&process->arguments, KV_VALUE_BYTES_MAX); /* the source */
    for (uint64_t keys = wire_read_uint(&process->arguments, UINT32_MAX); keys > 0; keys--) {
        (void)wire_read_bytes(&process->arguments, KV_KEY_BYTES_MAX);
    }
    LIST_INSERT_HEAD(&pool->processes, process, in_pool);
    run->pool = pool;
    run->process = process;
    run->cut_short = false;
    run->seconds = SCRIPT_SECONDS_MAX;
    await_step(run);
}

void script_run_answer(struct script_run *run, kv_slice reply)
{
    struct script_process *process = run->process;
    kv_buffer_append(&process->replies, reply.data, reply.size);
    process->reply_count++;
    process->has_seen_nil = reply.size > 1 && reply.data[1] == '-' && reply.data[0] != ':';
    await_step(run);
}

void script_run_hurry(struct script_run *run, double seconds)
{
    KV_ASSERT(run->process != NULL);
    run->seconds = seconds;
}

/* A script that waits for an answer has no timer anyway. */
void script_run_pause(struct script_run *run)
{
    KV_ASSERT(!ev_is_active(&run->process->step));
}

struct script_pool *script_pool_new(struct ev_loop *loop, uint64_t timeout_ms)
{
    (void)timeout_ms;
    struct script_pool *pool = kv_alloc_zero(1, sizeof *pool);
    pool->loop = loop;
    return pool;
}

void script_pool_destroy(struct script_pool **pool)
{
    for (const struct script_process *first; (first = LIST_FIRST(&(*pool)->processes)) != NULL;) {
        fail(first->run); // NOLINT(clang-analyzer-unix.Malloc): it leaves the list
    }
    kv_free(*pool);
    *pool = NULL;
}
