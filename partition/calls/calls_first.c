/* SPDX-License-Identifier: Apache-2.0 */
/* calls_first: makes the result of each call of a batch that runs before it is ordered.
 * [docs/internals/protocol/first-runs.md]
 *
 * FR4 A call's time is fixed before it runs, and nothing holds its rows meanwhile. If its batch has
 *     read a row that was written later, a call that has used its time gets no result. It would
 *     have seen its own future. Nor does such a call get one if it has read or put a borrowed key,
 *     because its turn cannot tell whether a call of that key's tag has used a later time.
 *
 * Tests. tests/sim/node/scripts.c, tests/gate/test_first_runs.py */
#include "multicast/wire/level.h"
#include "partition/calls/calls_internal.h"
#include "partition/command/needs.h"

static kv_slice key_of(const struct calls_touch *touch)
{
    return kv_slice_of(touch->row->key, touch->row->hh.keylen);
}

static int compare_touches(const struct calls_touch *left, const struct calls_touch *right)
{
    return kv_slice_compare(key_of(left), key_of(right));
}

[[noreturn]] void calls_first_give_up(struct calls_task *task)
{
    task->is_unfit = true;
    calls_inside_leave(task, CALLS_PUT_OFF, (kv_text){0});
}

void calls_first_charge(struct calls_task *task, size_t value_bytes)
{
    task->read_cost += CALLS_READ_COST + value_bytes;
    if (task->attempt->batch->first != NULL && task->read_cost > CALLS_READS_COST_MAX) {
        calls_first_give_up(task);
    }
}

/* Put the outcome of this call alone into the batch's. */
static void write_outcome(const struct calls_task *task, struct calls_first_end *end)
{
    struct kv_buffer *outcome = &task->attempt->batch->outcome;
    bool removes = false;
    kv_buffer_clear(outcome);
    calls_outcome_name_version(outcome, task->attempt->setting->table->version);
    calls_outcome_begin(outcome,
                        &(struct calls_end){0, task->verdict, kv_buffer_slice(&task->text),
                                            kv_buffer_slice(&task->signals), task->receipt.bits},
                        1);
    for (const struct calls_touch *touch = task->touches;
         task->verdict == WIRE_VERDICT_OK && touch != NULL; touch = touch->hh.next) {
        const kv_slice value = kv_slice_of(touch->value.data, touch->value.size);
        if (touch->changed) {
            calls_outcome_add_row(
                outcome,
                (struct calls_change){key_of(touch), value, value.data != NULL, touch->end_ms});
            removes |= value.data == NULL;
        }
    }
    calls_outcome_seal(outcome);
    end->only_removes = removes && !calls_task_puts(task);
}

static void write_reads(const struct calls_task *task, struct kv_buffer *ret)
{
    kv_buffer_append(ret, task->listings.data, task->listings.size);
    for (const struct calls_touch *touch = task->touches; touch != NULL; touch = touch->hh.next) {
        const bool is_sum = touch->is_sum && touch->changed && task->verdict == WIRE_VERDICT_OK;
        if (touch->is_read || touch->is_sum) {
            calls_result_add(ret, (struct calls_read){
                                      is_sum ? CALLS_READ_SUM : CALLS_READ_ROW, key_of(touch),
                                      .fingerprint = touch->fingerprint, .amount = touch->amount});
        }
    }
}

static bool depends_on_loans(const struct calls_task *task)
{
    const struct calls_batch *batch = task->attempt->batch;
    for (const struct calls_touch *touch = task->touches; touch != NULL; touch = touch->hh.next) {
        if (!kv_slice_equal(wire_tag_of(key_of(touch)), batch->tag) &&
            (touch->is_read || (touch->changed && !touch->is_sum))) {
            return true;
        }
    }
    return false;
}

void calls_first_end(struct calls_task *task)
{
    const struct calls_batch *batch = task->attempt->batch;
    struct calls_first *first = batch->first;
    struct calls_first_end *end = &first->ends[task - task->attempt->tasks];
    /* [FR4] A call must not see its own future. */
    if (task->is_unfit || task->verdict == CALLS_PARKED ||
        (task->uses_time && (first->has_seen_later || depends_on_loans(task)))) {
        end->kind = CALLS_FIRST_UNFIT;
        return;
    }
    if (task->verdict == CALLS_PUT_OFF) {
        return;
    }
    HASH_SORT(task->touches, compare_touches);
    write_outcome(task, end);
    end->at = first->results.size;
    calls_result_begin(&first->results,
                       &(struct calls_result){kv_buffer_slice(&batch->outcome),
                                              batch->timestamp.clock, task->uses_time,
                                              .secret = {first->secret, sizeof first->secret},
                                              .may_overtake = batch->level >= WIRE_LEVEL_FINDING});
    end->has_needs = wire_is_needs(task->receipt.bits);
    if (end->has_needs) { /* [FK2] A NEEDS has no reads. A full disk lets a removal pass. */
        end->only_removes = !task->finding.has_stored;
    } else {
        write_reads(task, &first->results);
    }
    end->size = first->results.size - end->at;
    end->kind = end->size <= CALLS_RESULT_BYTES_MAX ? CALLS_FIRST_DONE : CALLS_FIRST_UNFIT;
    end->answer_bytes = task->text.size;
    end->read_cost = end->has_needs ? 0 : task->read_cost;
    end->has_offended = task->has_offended;
    end->uses_time = task->uses_time;
}

void calls_first_prune(struct calls_row **rows, uint64_t kept_from)
{
    for (struct calls_row *row = *rows, *next; row != NULL; row = next) {
        next = row->hh.next;
        if (!row->changed || row->writer < kept_from) {
            KV_ASSERT(*rows != NULL);
            HASH_DEL(*rows, row);
            kv_buffer_close(&row->value);
            kv_free(row);
        }
    }
}
