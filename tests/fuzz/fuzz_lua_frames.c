/* SPDX-License-Identifier: Apache-2.0 */
/* Fuzzes what a Lua process sends to its node [LP14]. The input is a sequence of messages, each
 * after one byte with its size. The outcome must be sound and name only keys of the call's tag, and
 * a try must change nothing. */
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "partition/calls/calls_process.h"
#include "partition/calls/calls_programs.h"
#include "partition/calls/calls_run.h"
#include "partition/calls/lua/lua_frame.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* NOLINTBEGIN(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp): the linker's names */
struct calls_process *__wrap_calls_process_take(struct calls_processes *processes,
                                                struct file_error *why);
void __wrap_calls_process_give_back(struct calls_processes *processes,
                                    struct calls_process *process);
void __wrap_calls_process_stop(struct calls_process *process);
enum calls_exchange __wrap_calls_process_exchange(struct calls_process *process,
                                                  struct calls_patience *patience, kv_slice *ret);

static kv_slice input;

struct calls_process *__wrap_calls_process_take(struct calls_processes *processes,
                                                struct file_error *why)
{
    struct calls_process *process = kv_alloc_zero(1, sizeof *process);
    (void)processes;
    (void)why;
    lua_message_begin(&process->out);
    return process;
}

void __wrap_calls_process_stop(struct calls_process *process)
{
    kv_buffer_close(&process->out);
    kv_free(process);
}

void __wrap_calls_process_give_back(struct calls_processes *processes,
                                    struct calls_process *process)
{
    (void)processes;
    __wrap_calls_process_stop(process);
}

enum calls_exchange __wrap_calls_process_exchange(struct calls_process *process,
                                                  struct calls_patience *patience, kv_slice *ret)
{
    (void)patience;
    lua_message_begin(&process->out);
    if (input.size == 0) {
        return CALLS_EXCHANGE_BROKEN;
    }
    *ret = kv_slice_of(input.data + 1, MIN(input.data[0], input.size - 1));
    input = kv_slice_of(ret->data + ret->size, input.size - 1 - ret->size);
    return CALLS_EXCHANGE_OK;
}
/* NOLINTEND(bugprone-reserved-identifier,cert-dcl37-c,cert-dcl51-cpp) */

/* Every key of an even size has itself as its value. */
static bool read_row(const struct calls_batch *batch, kv_slice key, kv_slice *ret)
{
    KV_ASSERT(kv_slice_equal(wire_tag_of(key), batch->tag));
    *ret = key;
    return key.size % 2 == 0;
}

static bool list_rows(const struct calls_batch *batch, const struct calls_page *page,
                      struct kv_buffer *ret)
{
    const kv_slice key = kv_slice_of_text("{t}a");
    (void)batch;
    KV_ASSERT(!wire_range_has(page->range, kv_slice_of_text("{u}a")));
    if (wire_range_has(page->range, key)) {
        calls_outcome_add_row(ret, (struct calls_change){key, key, true, /* end_ms */ 0});
    }
    return false;
}

static void run(const char *procedure, bool may_change)
{
    static pthread_mutex_t latch = PTHREAD_MUTEX_INITIALIZER;
    static struct calls_outcome outcome;
    const struct wire_programs table = {
        1, 1, {{kv_slice_of_text("p"), kv_slice_of_text("x")}}, {0}};
    struct calls_programs *programs = calls_programs_new();
    struct calls_batch *batch = kv_alloc_zero(1, sizeof *batch);
    batch->tag = kv_slice_of_text("{t}");
    batch->is_lua = true;
    batch->plan = (struct wire_plan){.mode = TURNS_ORDER, .width = 1, .count = 2};
    batch->read = read_row;
    batch->list = list_rows;
    batch->calls[0].asked.procedure = batch->calls[1].asked.procedure = kv_slice_of_text(procedure);
    batch->calls[0].asked.argument = batch->calls[1].asked.argument = input;
    calls_run(batch,
              &(struct calls_setting){.programs = programs, .table = &table, .latch = &latch});
    const bool is_sound =
        calls_outcome_open(kv_buffer_slice(&batch->outcome), batch->tag, 2, &outcome);
    KV_ASSERT(is_sound);
    KV_ASSERT(may_change || wire_reader_rest(&outcome.rows) + outcome.ends[0].signals.size == 0);
    calls_batch_free(batch);
    calls_programs_destroy(&programs);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    input = kv_slice_of(data, size);
    KV_ASSERT(lua_message_size(input, LUA_REQUEST_BYTES_MAX) <= LUA_REQUEST_BYTES_MAX);
    run("p.f", true);
    input = kv_slice_of(data, size);
    run("p.f?", false);
    return 0;
}
