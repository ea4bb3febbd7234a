/* SPDX-License-Identifier: Apache-2.0 */
/* calls_run: the outcome of a batch in the mode `verify` fits into the value of a SETTLE. */
#include "partition/calls/calls_run.h"
#include "tests/support/cases.h"

static char filler[KV_VALUE_BYTES_MAX];

/* Answers with as many bytes as its argument has. */
static void echo(kv_call *call)
{
    kv_call_answer(call, kv_call_argument(call));
}

/* Revoked calls that pass on the longest signals, and then one call with an answer of this size.
 * Returns the verdict of that call. */
static enum wire_verdict run_after_revoked_calls(size_t answer_bytes)
{
    static const kv_procedure procedures[] = {{"echo", echo}, {NULL, NULL}};
    static struct calls_outcome outcome;
    const struct calls_setting setting = {.modules = {procedures}};
    struct calls_batch *batch = kv_alloc_zero(1, sizeof *batch);
    batch->tag = kv_slice_of_text("{t}");
    batch->plan = (struct wire_plan){
        .mode = TURNS_VERIFY, .width = 1, .count = TURNS_CALLS_MAX, .module_count = 1};
    batch->in_order = true;
    for (uint32_t i = 0; i < TURNS_CALLS_MAX - 1; i++) {
        batch->calls[i].revoked = true;
        batch->calls[i].woken_by = kv_slice_of(filler, WIRE_NAME_BYTES_MAX);
    }
    batch->calls[TURNS_CALLS_MAX - 1].asked = (struct wire_call){
        .procedure = kv_slice_of_text("echo"), .argument = kv_slice_of(filler, answer_bytes)};

    calls_run(batch, &setting);
    assert_in_range(batch->outcome.size, 1, KV_VALUE_BYTES_MAX);
    assert_true(calls_outcome_open(kv_buffer_slice(&batch->outcome), batch->tag, TURNS_CALLS_MAX,
                                   &outcome));
    const enum wire_verdict verdict = outcome.ends[TURNS_CALLS_MAX - 1].verdict;
    calls_batch_free(batch);
    return verdict;
}

CASE(signals_of_revoked_calls_count_against_the_outcome)
{
    enum { STEP_BYTES = 256, SPAN_BYTES = 16 * 1024 };
    size_t bytes = CALLS_VERIFIED_BYTES_MAX - SPAN_BYTES;
    (void)state;
    assert_int_equal(run_after_revoked_calls(bytes), WIRE_VERDICT_OK);
    for (; bytes < CALLS_VERIFIED_BYTES_MAX; bytes += STEP_BYTES) {
        const enum wire_verdict verdict = run_after_revoked_calls(bytes);
        assert_true(verdict == WIRE_VERDICT_OK || verdict == CALLS_PUT_OFF);
    }
}

CASES_MAIN(NULL, NULL)
