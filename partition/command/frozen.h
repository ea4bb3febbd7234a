/* SPDX-License-Identifier: Apache-2.0 */
/* frozen: which commands a freeze stops. [docs/internals/protocol/freeze.md, FZ3 and FZ4] Pure.
 *
 * Replicas judge delivered commands by this, so only a feature level may change its results. */
#ifndef PARTITION_COMMAND_FROZEN_H
#define PARTITION_COMMAND_FROZEN_H

#include "multicast/wire/freezes.h"
#include "partition/command/command.h"

/* A mirror's position is stored under this, followed by the mirrored prefix. */
#define WIRE_MIRROR_KEY_PREFIX "\0kvgate\0M"

/* So is its record of the source's settings. Version 0.9 leaves the keys of cursors out of an
 * export, and so this one too. */
#define WIRE_MIRROR_RECORD_PREFIX "\0kvgate\0cursor\0mirror"

/* Return a frozen prefix that stops the command, or NULL. */
const struct wire_freeze *wire_command_find_freeze(const struct wire_command *command,
                                                   const struct wire_freezes *all);

/* [FZ8] Return whether the command may create or lock a key with a tag. A lock's holder is exempt,
 * because it must be able to finish. */
bool wire_command_hinders_tags(const struct wire_command *command);

/* Return whether the command names the position or record of any mirror, and may change it. */
bool wire_command_moves_mirror(const struct wire_command *command);

#endif
