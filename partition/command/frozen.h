/* SPDX-License-Identifier: Apache-2.0 */
/* frozen: which commands a freeze stops. [docs/internals/protocol/freeze.md] Pure.
 *
 * Replicas judge delivered commands by this, so only a feature level may change its results.
 *
 * FZ3 A command is *stopped* if it may change a frozen key in either branch, deletes a range that
 *     meets one, or calls a procedure on a tag that shares keys with the prefix. Keys of other
 *     Redis databases, and pages, count with their user's key. Moves, locks, expiry and the end of
 *     a lease are not stopped. Nor is the removal of pages outside a mirror, which the sweeper
 *     needs, or a gateway's housekeeping: cursors, scripts, subscriptions and messages. A deletion
 *     that goes page by page checks the list first.
 * FZ4 There are two exceptions. A prefix that allows deletes passes what a full disk passes,
 *     including a TXN that is marked as a removal [log.md]. A mirrored prefix passes a TXN that
 *     changes its position key, which only an admin may send, and so do the prefixes within it.
 *     Neither a mark nor a position counts in a bundle, where it would cover the other members.
 *
 * Tests. tests/unit/command/test_frozen.c, tests/system/freeze.sh */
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
