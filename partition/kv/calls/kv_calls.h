/* SPDX-License-Identifier: Apache-2.0 */
/* kv_calls: tags and calls, for the files of the KV machine. [docs/internals/protocol/calls.md] */
#ifndef PARTITION_KV_CALLS_KV_CALLS_H
#define PARTITION_KV_CALLS_KV_CALLS_H

#include "partition/calls/calls_closer.h"
#include "partition/command/borrowing.h"
#include "partition/engine/machine.h"
#include "partition/kv/kv_bonds.h"
#include "partition/store/store_fetch.h"

struct kv_machine;

struct kv_calls {
    struct calls_table table;
    struct calls_closer closer;
    struct store_sampler sampler; /* for the reads of batches; not part of the state */
    uint64_t extra_wait_us;       /* see kv_direct.h */
    uint64_t held, missed;        /* results since the start; not part of the state */
    struct kv_buffer sums;        /* the rows of the last result that has held, if it adds */
    /* These fields describe the open command. */
    struct machine_calls footprint;
    struct wire_plan plan;
    uint8_t variable[MACHINE_TAG_VARIABLE_BYTES];
    enum wire_verdict planned;          /* the verdict in a borrowing call's plan */
    bool hides_expired;                 /* the flag in such a plan */
    kv_slice spared[KV_BATCH_KEYS_MAX]; /* room for the keys of such a plan */
};

/* kv_calls.c: the slots for the commands of call.h. */
extern const struct machine_calls_ops kv_calls_ops;
bool kv_calls_open(struct kv_machine *machine, struct machine_footprint *ret);
bool kv_calls_full(const void *state);
enum machine_outcome kv_calls_execute(struct kv_machine *machine, const struct machine_vote *votes,
                                      uint32_t count, struct wire_answer *ret);

/* Return the variable that stands for a tag, valid until the next command is opened. */
struct machine_variable kv_calls_variable(struct kv_calls *calls, kv_slice tag);
/* Return OK if calls on the tag can run here, and otherwise STALE or UNSUPPORTED. */
enum wire_verdict kv_calls_judge(const struct kv_machine *machine, kv_slice tag);
/* Return whether the tag has the mode `verify`. */
bool kv_calls_verifies(const struct wire_procedures *procedures, kv_slice tag);
/* Make the answer of a call that has ended so. */
void kv_calls_answer(const struct calls_end *end, struct wire_answer *ret);
/* Make a batch of the open command, without calls. Its `bytes` have room for this many more. */
struct calls_batch *kv_calls_new_batch(struct kv_machine *machine, size_t bytes);
/* The batch has its calls, and goes to the driver. */
void kv_calls_begin_batch(struct kv_machine *machine, struct calls_batch *batch);
/* Copy bytes into that room. */
kv_slice kv_calls_copy(struct calls_batch *batch, kv_slice bytes);
/* [Q13] Return what a changed row is bound to, given what it was bound to before the batch. */
struct kv_bond kv_calls_bond(const struct kv_machine *machine, const struct calls_change *row,
                             const struct kv_bond *before);
/* Return what a batch's `left_ms` gives for a key with this bond. */
int64_t kv_calls_left_ms(const struct calls_batch *batch, const struct kv_bond *bond);
/* Write those rows of an outcome that have the tag of the open command. */
void kv_calls_apply_rows(struct kv_machine *machine, struct wire_reader rows);

/* kv_borrow.c: a TXN that is a borrowing call. kv_borrow_open changes the footprint that any TXN
 * has. The others are only for the partition that runs the call. */
void kv_borrow_open(struct kv_machine *machine, struct machine_footprint *ret);
bool kv_borrow_runs_here(const struct kv_machine *machine);
struct calls_batch *kv_borrow_take(struct kv_machine *machine, const struct machine_vote *votes,
                                   uint32_t count);
void kv_borrow_execute(struct kv_machine *machine, const struct machine_vote *votes, uint32_t count,
                       struct wire_answer *ret);

/* Return whether another partition has lent this key to the open call, whose votes have been added
 * up. The row may then have expired. */
bool kv_borrow_find_lent(const struct kv_machine *machine, kv_slice key, struct wire_row *ret,
                         struct kv_bond *ret_bond);

/* kv_results.c: [FR1] Return whether the open call has a result that holds, and then its outcome.
 * Say whether the call is being executed. */
bool kv_result_holds(struct kv_machine *machine, bool takes_effect, struct calls_outcome *ret);
/* [FR3] The open batch has this outcome; the open command is about to unbind this tagged key. */
void kv_result_note_batch(struct kv_machine *machine, const struct calls_outcome *outcome);
void kv_result_note_loans(struct kv_machine *machine); /* The command must hold its keys. */
void kv_result_note_removal(struct kv_machine *machine, kv_slice key);

/* kv_tags.c: the vote on TAGS; and tags count from now on. */
enum wire_verdict kv_tags_vote(const struct kv_machine *machine);
void kv_tags_begin(struct kv_machine *machine);
/* Remove at most this many outdated forwarding entries. */
void kv_tags_prune(struct kv_machine *machine, uint64_t rows_max);

#endif
