/* SPDX-License-Identifier: Apache-2.0 */
/* lifetime: the TTLs and leases that a command gives its keys. [locks.md, K3] Pure.
 *
 * A command may have one TTL or lease for all keys that it sets. In a TXN, the steps END, LAST and
 * BIND give one key its own.
 *
 * LF1 A command names at most KV_TXN_LEASES_MAX different leases, and none under a lock.
 * LF2 INCR, APPEND and REPLACE keep a key's lifetime, unless the command has one. A client does not
 *     send such a command if it also sets another key, because its caller may have meant only that
 *     one. Nodes accept it.
 *
 * Tests. tests/unit/command/test_lifetime.c */
#ifndef PARTITION_COMMAND_LIFETIME_H
#define PARTITION_COMMAND_LIFETIME_H

#include "partition/command/command.h"

/* The `number` of a BIND is its lease's clock * KV_GROUPS_MAX + its group. */
static inline kv_timestamp wire_step_lease(const struct wire_step *step)
{
    const uint64_t number = (uint64_t)step->number;
    return (kv_timestamp){{number / KV_GROUPS_MAX}, {(uint16_t)(number % KV_GROUPS_MAX)}};
}

static inline bool wire_command_has_leases(const struct wire_command *command)
{
    return wire_command_has_session(command) || command->binds;
}

struct wire_leases {
    uint32_t count;
    kv_timestamp of[KV_TXN_LEASES_MAX];
};

/* Collect the different leases of the command and of both branches. False: there are too many, or
 * a BIND names none. That cannot happen to a command that was decoded [LF1]. */
bool wire_command_leases(const struct wire_command *command, struct wire_leases *ret);

/* Return whether only a cluster of WIRE_LEVEL_LIFETIMES takes the command. */
bool wire_command_needs_lifetimes(const struct wire_command *command);

/* [LF2] Return the step of a TXN whose key would get a lifetime that may be meant for another key,
 * or NULL. A key does not count if its branch goes on to delete it or to set its lifetime. */
const struct wire_step *wire_command_unasked_lifetime(const struct wire_command *command);

#endif
