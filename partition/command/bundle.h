/* SPDX-License-Identifier: Apache-2.0 */
/* bundle: one command that stands for the operations of several callers, its members.
 * [docs/internals/protocol/bundles.md]
 *
 * A bundle has one of the forms WIRE_BUNDLE_*, and never waits for a lock. Pure. */
#ifndef PARTITION_COMMAND_BUNDLE_H
#define PARTITION_COMMAND_BUNDLE_H

#include "partition/command/command.h"

/* A set of members fits a uint64_t. */
#define WIRE_BUNDLE_MEMBERS_MAX 64

/* A bundle has at most this many keys, and this many guards and steps. */
#define WIRE_BUNDLE_ITEMS_MAX 512

/* [BU6] A bundle whose rows have more bytes than this is TOO_LARGE. */
#define WIRE_BUNDLE_BYTES_MAX (64 * 1024)

static inline bool wire_command_is_bundle(const struct wire_command *command)
{
    return command->form >= WIRE_BUNDLE_PUTS;
}

/* Return whether the members of such a bundle may have several keys, and so span partitions. */
static inline bool wire_form_has_wide_members(enum wire_form form)
{
    return form >= WIRE_BUNDLE_MPUTS;
}

/* Return how many operations a bundle stands for. */
static inline uint32_t wire_bundle_count(const struct wire_command *bundle)
{
    return wire_form_has_wide_members(bundle->form) ? bundle->members.count : bundle->key_count;
}

/* Return the operation that the callers of a bundle have asked for. */
static inline enum wire_op wire_bundle_member_op(enum wire_form form)
{
    static const uint8_t ops[] = {[WIRE_BUNDLE_PUTS] = WIRE_OP_PUT,
                                  [WIRE_BUNDLE_GETS] = WIRE_OP_GET,
                                  [WIRE_BUNDLE_STATS] = WIRE_OP_GET,
                                  [WIRE_BUNDLE_MPUTS] = WIRE_OP_MPUT,
                                  [WIRE_BUNDLE_TXNS] = WIRE_OP_TXN};
    return (enum wire_op)ops[form];
}

/* Return the bit of the member that has this key, in a bundle of TXNs. */
static inline uint64_t wire_bundle_bit(const struct wire_command *bundle, uint32_t key)
{
    return UINT64_C(1) << bundle->members.of_key.data[key];
}

/* [BU10] Return the branch of that member. The guards of the members in `failed` do not hold. */
static inline enum wire_branch wire_bundle_branch(const struct wire_command *bundle, uint32_t key,
                                                  uint64_t failed)
{
    return (wire_bundle_bit(bundle, key) & failed) != 0 ? WIRE_BRANCH_ELSE : WIRE_BRANCH_THEN;
}

/* [BU13] Return the member that has this key, counted from 1, or 0 if the command names none. */
static inline uint8_t wire_command_member(const struct wire_command *command, uint32_t key)
{
    if (!command->members.are_named) {
        return 0;
    }
    const bool is_wide = wire_form_has_wide_members(command->form);
    return (uint8_t)(1 + (is_wide ? command->members.of_key.data[key] : key));
}

/* [BU11] A trimmed bundle of MPUTs has lost keys. If it names its members, `members.of_key` then
 * ends with the span of each (span.h), in this many bytes, high byte first. */
#define WIRE_BUNDLE_SPAN_BYTES 2

static inline bool wire_bundle_carries_spans(const struct wire_command *bundle)
{
    return bundle->members.are_named && bundle->form == WIRE_BUNDLE_MPUTS &&
           bundle->trimmed_for.value != 0;
}

/* Return whether a bundle keeps the limits above, and has only what a bundle may have. */
bool wire_bundle_fits(const struct wire_command *bundle);

/* Return whether `members` of a bundle of MPUTs or TXNs agrees with its keys. */
bool wire_bundle_members_fit(const struct wire_command *bundle);

/* Zero is a command that is no bundle. */
struct wire_bundle_label {
    enum wire_form form;
    uint32_t count;
};

/* The bytes are not decoded, and may be malformed. */
struct wire_bundle_label wire_command_peek_bundle(kv_slice bytes);

#endif
