/* SPDX-License-Identifier: Apache-2.0 */
/* scope: the part of its range that a VIEW is about. [snapshots.md, SN21] The VIEW of a user with
 * prefixes has those as its values, if its range is wider. Its view keeps only that user's keys,
 * and its pause holds only their writers. A NULL scope is the whole range. Pure. */
#ifndef PARTITION_COMMAND_SCOPE_H
#define PARTITION_COMMAND_SCOPE_H

#include "partition/command/command.h"

struct wire_scope;

/* Return a copy of the VIEW's scope, for kv_free. */
struct wire_scope *wire_scope_new(const struct wire_command *view);

bool wire_scope_has(const struct wire_scope *scope, kv_slice key);

/* Return whether the range may have a key of the scope. */
bool wire_scope_meets(const struct wire_scope *scope, struct wire_range range);

/* Return whether the scope has all keys that a SCAN or an MGET could show. */
bool wire_scope_serves(const struct wire_scope *scope, const struct wire_command *read);

#endif
