/* SPDX-License-Identifier: Apache-2.0 */
/* bundle: an MPUT or MGET that stands for so many PUTs or GETs of different callers.
 * [docs/internals/protocol/bundles.md]
 *
 * A bundle goes to one partition, and never waits for a lock. Pure. */
#ifndef PARTITION_COMMAND_BUNDLE_H
#define PARTITION_COMMAND_BUNDLE_H

#include "partition/command/command.h"

#define WIRE_BUNDLE_KEYS_MAX 64

/* [BU6] A bundle of gets whose values have more bytes than this is TOO_LARGE. */
#define WIRE_BUNDLE_BYTES_MAX (64 * 1024)

static inline bool wire_command_is_bundle(const struct wire_command *command)
{
    return command->form >= WIRE_BUNDLE_PUTS;
}

/* Return the operation that the callers of a command have asked for. */
static inline enum wire_op wire_bundle_member_op(enum wire_op op)
{
    return op == WIRE_OP_MPUT ? WIRE_OP_PUT : WIRE_OP_GET;
}

/* Return how many operations these bytes stand for if they are a bundle, and otherwise 0. The bytes
 * may be malformed. */
uint32_t wire_command_peek_bundle(kv_slice bytes);

#endif
