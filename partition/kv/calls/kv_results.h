/* SPDX-License-Identifier: Apache-2.0 */
/* kv_results: what a leader needs of its KV machine to run calls before they are ordered.
 * [docs/internals/protocol/first-runs.md]
 *
 * Threads. The node's. The functions that read rows need the latch of the replica's batches. */
#ifndef PARTITION_KV_CALLS_KV_RESULTS_H
#define PARTITION_KV_CALLS_KV_RESULTS_H

#include "partition/calls/calls_closer.h"
#include "partition/engine/machine.h"

/* Return the command that was opened last. */
const struct wire_command *kv_machine_opened(const struct machine *machine);
/* Return the leader's knowledge of programs, and of the time that procedures take. */
struct calls_closer *kv_machine_closer(const struct machine *machine);

struct kv_tag_facts {
    bool may_run;  /* The tag is here, has no lock, and has not the mode `verify`. */
    bool uses_log; /* Calls of it run from the log now, or are about to. */
    bool is_slow;  /* Those would keep a borrowing call, and its lenders, waiting. */
};
/* `directory` may be NULL. */
struct kv_tag_facts kv_machine_tag_facts(const struct machine *machine, const struct engine *engine,
                                         const struct wire_directory *directory, kv_slice tag);

/* Return a Lua batch of the tag without calls, which reads this machine's rows. Its `bytes` have
 * room for this many more. */
struct calls_batch *kv_machine_first_batch(const struct machine *machine, kv_slice tag,
                                           size_t bytes);

/* Read a row for a batch of any partition, and raise *time to its version. False: the key's tag is
 * not here, or the row would have to come from the disk. */
bool kv_machine_peek(const struct machine *machine, struct wire_row *row, kv_clock *time);

/* [FR7] Return whether the result of a call that borrows nothing holds for the rows as they are at
 * this timestamp. *ret is then its answer, and borrows from the result. */
bool kv_machine_result_holds(const struct machine *machine, kv_slice tag, kv_slice result,
                             kv_timestamp at, struct wire_answer *ret);

/* Count the results in the log that have held, and those that have missed, since the start. */
struct kv_result_counts {
    uint64_t held, missed;
};
struct kv_result_counts kv_machine_result_counts(const struct machine *machine);

#endif
