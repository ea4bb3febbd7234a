/* SPDX-License-Identifier: Apache-2.0 */
/* removal: commands that help to find or remove data, but may take some space themselves. Pure.
 * [docs/internals/log.md, "Removing data from a full disk"]
 *
 * A node cannot tell that a PUT shortens a list, so the client says so with a mark. The mark is a
 * guard that holds. It has no effect on execution, and therefore needs no feature level. */
#ifndef PARTITION_COMMAND_REMOVAL_H
#define PARTITION_COMMAND_REMOVAL_H

/* A TXN is marked if its first guard is NE with this value. No final NUL belongs to it. It
 * begins like a Redis collection, so that no Redis value equals it. */
#define WIRE_REMOVAL_MARK "\xff\xff\xffkv\x01\0removal"

struct wire_command;

/* Return true for a read, a lock, a new lease, a TXN that only reads, deletes and sets expiry
 * times, and a marked TXN. */
bool wire_command_helps_removal(const struct wire_command *command);

#endif
