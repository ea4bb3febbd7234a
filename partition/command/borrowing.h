/* SPDX-License-Identifier: Apache-2.0 */
/* borrowing: a procedure call that borrows keys of other tags, as a command. Pure; slices borrow.
 * [docs/internals/protocol/borrowing.md]
 *
 * The command is a TXN with `no_wait`, and with these steps only:
 *
 *     CALL               key: the tag; expected: the procedure; value: the argument
 *     PLAN               key: the tag; value: a wire_borrowing_plan, which a client leaves empty
 *     LEND or LEND_READ  once for each borrowed key
 *
 * Over several partitions, its policy is BORROW and its target is the tag's partition. */
#ifndef PARTITION_COMMAND_BORROWING_H
#define PARTITION_COMMAND_BORROWING_H

#include "partition/command/call.h"

/* The most keys that one call borrows. */
#define WIRE_BORROWED_MAX 1000

/* The encoded command has this many fields, as few other TXNs have. */
#define WIRE_BORROWING_FIELDS 8

/* The positions of the steps. */
enum { WIRE_BORROWING_CALL, WIRE_BORROWING_PLAN, WIRE_BORROWING_KEYS };

static inline bool wire_command_borrows(const struct wire_command *command)
{
    return command->branch_count[WIRE_BRANCH_THEN] > 0 && command->steps[0].kind == WIRE_STEP_CALL;
}

/* Return the tag of a call, whether it borrows or not. For other commands, it is empty. */
static inline kv_slice wire_command_called_tag(const struct wire_command *command)
{
    if (wire_command_borrows(command)) {
        return command->keys[command->steps[WIRE_BORROWING_CALL].key];
    }
    return command->op == WIRE_OP_CALL ? command->keys[0] : (kv_slice){0};
}

/* Return whether key i of a borrowing call was found or remembered, and not listed. */
static inline bool wire_command_has_found(const struct wire_command *command, uint32_t i)
{
    return command->finds != 0 && command->found.marks.size > 0 &&
           command->found.marks.data[i] != 0;
}

/* Append or read the fields `finds` and `found`. The rest of the command must have been read. */
#define WIRE_FINDING_FIELDS 3
void wire_finding_pack(struct kv_buffer *packer, const struct wire_command *command);
void wire_finding_read(struct wire_reader *reader, struct wire_command *ret);

/* Return whether a TXN that begins with CALL has the form above. */
bool wire_borrowing_fits(const struct wire_command *command);

/* [BC2] The leader's knowledge that replicas must agree on. */
struct wire_borrowing_plan {
    /* OK, or why the call does not run: LOCKED, DECLINED for the mode verify, or STALE. */
    enum wire_verdict verdict;
    struct wire_plan batch;    /* only its files and programs count */
    struct wire_spared spared; /* `keys` has room for KV_BATCH_KEYS_MAX */
    bool hides_expired;        /* A lent key is absent after its date. Older plans end before it. */
    kv_slice result; /* the result of the call's first run (calls_result.h); may be empty */
};
void wire_borrowing_plan_encode(const struct wire_borrowing_plan *plan, struct kv_buffer *ret);
/* Bytes that are no plan give the verdict STALE. */
void wire_borrowing_plan_decode(kv_slice bytes, struct wire_borrowing_plan *ret);

#endif
