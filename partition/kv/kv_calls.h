/* SPDX-License-Identifier: Apache-2.0 */
/* kv_calls: tags and calls, for the files of the KV machine. [docs/internals/protocol/calls.md] */
#ifndef PARTITION_KV_KV_CALLS_H
#define PARTITION_KV_KV_CALLS_H

#include "partition/calls/calls_closer.h"
#include "partition/engine/machine.h"

struct kv_machine;

struct kv_calls {
    struct calls_table table;
    struct calls_closer closer;
    /* These fields describe the open command. */
    struct machine_calls footprint;
    struct wire_plan plan;
    uint8_t variable[MACHINE_TAG_VARIABLE_BYTES];
};

/* kv_calls.c: the slots for CALL, CLOSE and SETTLE. */
extern const struct machine_calls_ops kv_calls_ops;
bool kv_calls_open(struct kv_machine *machine, struct machine_footprint *ret);
bool kv_calls_full(const void *state);
enum machine_outcome kv_calls_execute(struct kv_machine *machine, const struct machine_vote *votes,
                                      uint32_t count, struct wire_answer *ret);

/* kv_tags.c: the vote on TAGS; and tags count from now on. */
enum wire_verdict kv_tags_vote(const struct kv_machine *machine);
void kv_tags_begin(struct kv_machine *machine);
/* Remove at most this many outdated forwarding entries. */
void kv_tags_prune(struct kv_machine *machine, uint64_t rows_max);

#endif
