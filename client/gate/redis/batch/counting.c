/* SPDX-License-Identifier: Apache-2.0 */
/* counting: see the header. A task spans partitions by its own keys, and not by those of the tasks
 * that share its batch. */
#include "client/gate/redis/batch/counting.h"

/* A round does not know which of its scripts has found a key or listed a range. */
static bool may_span(const struct gate_batch *batch, const struct gate_task *task)
{
    const bool has_found = batch->listings != NULL ||
                           (batch->key_count > 0 && batch->keys[batch->key_count - 1].copy != NULL);
    return batch->task_count == 1 || wire_spans_partitions((kv_group_set){task->partitions}) ||
           (task->scripts && has_found);
}

struct kv_counting gate_batch_take_count(struct gate_batch *batch)
{
    struct wire_tally tally = {.is_transaction = batch->kind == GATE_ROUND};
    struct gate_task *task;
    TAILQ_FOREACH(task, &batch->tasks, in_queue)
    {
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
