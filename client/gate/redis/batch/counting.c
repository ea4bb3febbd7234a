/* SPDX-License-Identifier: Apache-2.0 */
/* counting: see the header. A task spans partitions by its own keys, and not by those of the tasks
 * that share its batch. */
#include "client/gate/redis/batch/counting.h"

#include "partition/placement/placement_sample.h"

/* A round does not know which of its scripts has found a key or listed a range. */
static bool may_span(const struct gate_batch *batch, const struct gate_task *task)
{
    const bool has_found = batch->listings != NULL ||
                           (batch->key_count > 0 && batch->keys[batch->key_count - 1].copy != NULL);
    return batch->task_count == 1 || wire_spans_partitions((kv_group_set){task->partitions}) ||
           (task->scripts && has_found);
}

static uint64_t sample_of(const struct gate_queue *queue, const struct gate_task *task,
                          uint64_t drawn)
{
    uint64_t sample = PLACEMENT_SAMPLE_EMPTY;
    uint32_t count = 0;
    for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
        count += redis_key_count(call);
    }
    for (uint32_t i = 0; i < placement_sample_tries(count) && !placement_sample_is_full(sample);
         i++) {
        uint32_t key = placement_sample_key(drawn, i, count);
        for (const struct redis_call *call = task->calls; call != NULL; call = call->next) {
            if (key < redis_key_count(call)) {
                sample = kv_count_sample_key(queue->client, sample, redis_key(call, key));
                break;
            }
            key -= redis_key_count(call);
        }
    }
    return sample;
}

struct kv_counting gate_batch_take_count(struct gate_batch *batch)
{
    struct wire_tally tally = {.is_transaction = batch->kind == GATE_ROUND};
    /* [planner.md, PB2] The planner must not take the keys of several tasks for one operation's.
     * The time is as good as a random number here. */
    uint64_t before_sampled = batch->task_count > 1 ? batch->submitted_us % batch->task_count : 0;
    struct gate_task *task;
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        if (before_sampled-- == 0 && batch->task_count > 1 && batch->queue->client != NULL) {
            tally.sample = sample_of(batch->queue, task, batch->submitted_us);
        }
        tally.operations += !task->is_counted;
        if (!task->is_counted_as_spanning && may_span(batch, task)) {
            tally.spanning++;
        }
        task->is_counted = true;
    }
    return (struct kv_counting){.is_given = true, .next.counts = tally};
}

void gate_batch_note_spanned(struct gate_batch *batch)
{
    struct gate_task *task;
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
        task->is_counted_as_spanning |= may_span(batch, task);
    }
}
