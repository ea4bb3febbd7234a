/* SPDX-License-Identifier: Apache-2.0 */
/* rights: which commands a user may give (docs/operations/security.md). Pure; asked by the node
 * that takes a request, before it is ordered.
 *
 * GR1 A grant allows only calls: of its procedures, on a tag that the user reaches, and with
 *     borrowed keys that the user reaches or that the grant's prefixes cover. It allows no try.
 * GR2 The node writes the user's name into each call, and whether only a grant allows it, over
 *     whatever the client has sent. So every run of the call sees the same user. On a
 *     secured cluster, a call without a name gets an error from kv.user, and never nil.
 * GR3 A call that only a grant allows never gets the text of an error, which may show rows. That
 *     also holds for an answer from a receipt (calls_receipt.c). A receipt from below level 48
 *     does not mark errors, but has only a text that its user was entitled to as a writer.
 * GR4 The gateway role gets no value of any user. Beyond its prefixes it may only read the table of
 *     users without hashes, list the records and the names of the pages of large collections, and
 *     replace or delete the claim of an HTTP request, if it names its whole value.
 *
 * Tests. tests/unit/command/test_rights.c, tests/gate/test_ledger.py */
#ifndef KV_COMMAND_RIGHTS_H
#define KV_COMMAND_RIGHTS_H

#include "multicast/wire/users.h"
#include "partition/command/footprint.h"
#include "partition/command/turn.h"

/* The `number` of a USERS whose table has no hashes, but only their salts. */
#define WIRE_USERS_SALTS_ONLY (WIRE_USERS_WITH_GATEWAYS + 1)

/* The least role that may give it. */
enum wire_user_role wire_command_needs(const struct wire_command *command);

/* NULL: the user may give it, as far as role and keys go; else why not, as a fixed text. */
const char *wire_command_forbidden(const struct wire_command *command,
                                   const struct wire_user *user);

/* [GR2] Return the caller of a call that the user may give. Its name borrows from the user. */
struct wire_caller wire_command_caller(const struct wire_command *command,
                                       const struct wire_user *user);

/* Return whether the command names one of the user's receipts outside its prefixes. Those may hold
 * results from a time when the name had other rights, so only a gateway may use them. */
bool wire_command_needs_gateway(const struct wire_command *command, const struct wire_user *user);

/* The values of a read with WIRE_TRAIT_LISTS are prefixes: with any, it shows only keys that begin
 * so, and counts none. Give such a read the prefixes of the user, from whom it then borrows.
 * A VIEW gets them too (scope.h), and a gateway's USERS loses the hashes. False: the user may see
 * everything that it asks for. */
bool wire_command_narrow(struct wire_command *command, const struct wire_user *user);

/* [turns.md, TU12] Let calls pass a TURN that uses a tag which its user may not call. Return
 * whether the command has changed; it then borrows from `room`. */
bool wire_command_narrow_turn(struct wire_command *command, const struct wire_user *user,
                              uint8_t room[WIRE_TURN_KEY_BYTES]);

struct wire_database_prefixes {
    uint8_t bytes[WIRE_USER_PREFIXES_MAX][KV_KEY_BYTES_MAX];
};

/* After narrowing: if the read starts in one of a gateway's Redis databases 1 to 15, its prefixes
 * apply to the keys of that database. It borrows the room then. */
void wire_command_enter_database(struct wire_command *command, struct wire_database_prefixes *room);

static inline bool wire_command_shows(const struct wire_command *command, kv_slice key)
{
    return command->value_count == 0 ||
           wire_prefixes_reach(command->values, command->value_count, key);
}

/* Find where the command's visible keys resume after a hidden key. Returns false if they do not. */
bool wire_command_next_shown(const struct wire_command *command, kv_slice key, kv_slice *ret);

/* A gateway stores a user's key of another Redis database, and the pages of a large collection,
 * after a front of its own. Return the length of that front, or 0 for any other key. */
size_t wire_gate_front(kv_slice key);

/* Return whether a range has such keys, and set *ret to a range that covers their users' keys. It
 * borrows from `range`, and has no bounds if the fronts differ. */
bool wire_gate_names(struct wire_range range, struct wire_range *ret);

/* Return whether the user's prefixes allow a key, or all keys of a range. */
bool wire_user_reaches_key(const struct wire_user *user, kv_slice key);
bool wire_user_reaches_range(const struct wire_user *user, struct wire_range range);

#endif
