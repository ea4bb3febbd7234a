/* SPDX-License-Identifier: Apache-2.0 */
/* footprint: which groups a command goes to, and what each of them has to do with each of its keys. Pure functions of the
 * command and the number of partitions that the store was founded with, the same at clients, oracle and partitions. Rules: docs/internals/protocol/placement.md.
 *
 * A key has an owner (the partition that the command believes it to be in), a home (by the bucket map), perhaps a target
 * (where the command brings it), and the oracle, which knows the keys that are away from home. Home is the authority on
 * existence and keeps a stub of a key that is away [P1, P2]. Whoever's knowledge a command changes is a destination [P10]. */
#ifndef KV_COMMAND_FOOTPRINT_H
#define KV_COMMAND_FOOTPRINT_H

#include "multicast/base/assert.h"
#include "multicast/wire/directory.h"
#include "partition/command/call.h"
#include "partition/command/command.h"

/* What a group is to a key of a command: bits. */
enum wire_duty {
    WIRE_DUTY_OWNER = 1,  /* judges whether it has the key, reads and writes it */
    WIRE_DUTY_HOME = 2,   /* sets or drops the stub; judges existence for CREATE; holds a lock */
    WIRE_DUTY_TARGET = 4, /* takes the key in, or executes on its borrowed value */
    WIRE_DUTY_ORACLE = 8  /* notes where the key is; refuses while it is pinned */
};

/* Bits of enum wire_use: what the command does to key i, whichever branch it takes. */
static inline unsigned wire_command_use(const struct wire_command *command, uint32_t i)
{
    if (command->op == WIRE_OP_TXN) {
        return command->uses[i];
    }
    const unsigned use = wire_op_row(command->op)->use;
    KV_ASSERT(use != 0); /* has no keys */
    return command->op == WIRE_OP_LOCK && command->shared ? WIRE_USE_READ : use;
}

/* Whether it has its place inside of the lock of its token [locks.md, L4, L5]. */
bool wire_command_is_inside(const struct wire_command *command);

/* [L6] Whether it has a token, and must take none of the oracle's key queues. */
static inline bool wire_command_keeps_places(const struct wire_command *command)
{
    return wire_command_has_token(command) &&
           (!command->holds_homes || command->op == WIRE_OP_REVOKE);
}

/* Steps of an ACCESS command that is no TXN are made up: GET of each key of an MGET, and so on. */
static inline uint32_t wire_command_steps(const struct wire_command *command,
                                          enum wire_branch branch)
{
    KV_ASSERT(wire_op_is_access(command->op));
    if (command->op == WIRE_OP_TXN) {
        return command->branch_count[branch];
    }
    return branch == WIRE_BRANCH_THEN ? command->key_count : 0;
}

static inline struct wire_step wire_command_step(const struct wire_command *command,
                                                 enum wire_branch branch, uint32_t i)
{
    KV_ASSERT(i < wire_command_steps(command, branch));
    if (command->op == WIRE_OP_TXN) {
        const uint32_t first =
            command->guard_count +
            (branch == WIRE_BRANCH_ELSE ? command->branch_count[WIRE_BRANCH_THEN] : 0);
        return command->steps[first + i];
    }
    struct wire_step step = {.kind = (enum wire_step_kind)wire_op_row(command->op)->step,
                             .key = i,
                             .number = command->number};
    if (wire_op_row(command->op)->values_per_key == 2) {
        step.expected = command->values[0];
        step.value = command->values[1];
    } else if (command->value_count > 0) {
        step.value = command->values[i];
    }
    return step;
}

static inline uint32_t wire_command_step_key(const struct wire_command *command,
                                             enum wire_branch branch, uint32_t i)
{
    return command->op == WIRE_OP_TXN ? wire_command_step(command, branch, i).key : i;
}

/* The partition that the command believes key i to be in. `destinations`: of the message; of one group, if there are no owners. */
static inline kv_group_id wire_command_owner(const struct wire_command *command, uint32_t i,
                                             kv_group_set destinations)
{
    if (command->owner_count > 0) {
        return (kv_group_id){command->owners[i]};
    }
    return (kv_group_id){(uint16_t)__builtin_ctzll(destinations.bits)};
}

/* Whether key i concerns its owner alone, wherever its home is. True of most keys, and it saves
 * hashing them. */
static inline bool wire_command_key_stays(const struct wire_command *command, uint32_t i)
{
    return command->target.value == 0 && !command->holds_homes &&
           (wire_command_use(command, i) & WIRE_USE_REMOVE) == 0;
}

/* For wire_command_duties: every case. */
unsigned wire_command_all_duties(const struct wire_command *command, uint32_t i, kv_group_id group,
                                 kv_group_set destinations, uint32_t partitions);

/* Bits of enum wire_duty: what `group` is to key i. */
static inline unsigned wire_command_duties(const struct wire_command *command, uint32_t i,
                                           kv_group_id group, kv_group_set destinations,
                                           uint32_t partitions)
{
    if (wire_command_key_stays(command, i) && !kv_group_equal(group, KV_GROUP_ORACLE)) {
        return kv_group_equal(group, wire_command_owner(command, i, destinations)) ? WIRE_DUTY_OWNER
                                                                                   : 0;
    }
    return wire_command_all_duties(command, i, group, destinations, partitions);
}

/* Whether `group` takes key i's queue for writing: exclusively. */
bool wire_command_writes(const struct wire_command *command, uint32_t i, kv_group_id group,
                         kv_group_set destinations, uint32_t partitions);

/* The groups of a command that has owners for all its keys, whoever is concerned with one of them; of one that goes to all
 * groups all there are. {0}: of one with `exec`. */
bool wire_command_goes_to_all(const struct wire_command *command);
kv_group_set wire_command_destinations(const struct wire_command *command, uint32_t partitions);

/* Whether a message with this body may go to exactly these groups. An `execution` is dispatched by the oracle, which is then
 * one more destination. What does not fit is refused before ordering, and not executed by anyone if it is ordered all the
 * same: every destination comes to the same conclusion. */
bool wire_command_fits(const struct wire_command *command, kv_group_set destinations,
                       bool execution, uint32_t partitions);

/* The one group that has the whole answer: the oracle if it is a destination (it is where the client's request went), else
 * the one that executes for others, else the owner of the first key. */
kv_group_id wire_command_replier(const struct wire_command *command, kv_group_set destinations);

/* [elastic.md, B1] Let a command whose keys, owners and target are set name these homes, unless a store that never changed would take it. */
void wire_command_name_homes(struct wire_command *command, const struct wire_homes *homes,
                             uint32_t partitions);

/* Whether a command of so many bytes has room for owners and homes. */
static inline bool wire_command_has_room(const struct wire_command *command, size_t size)
{
    return size + 2 * command->key_count + WIRE_BODY_FIXED_BYTES_MAX <= KV_BODY_BYTES_MAX;
}

/* What HANDOVER, COPY and BIRTH are about; it is their `number`. Of a BIRTH: `to` alone. */
struct wire_passage {
    uint32_t bucket;
    kv_group_id from, to;
};

void wire_command_begin_passage(struct wire_command *command, enum wire_op op,
                                struct wire_passage passage);
struct wire_passage wire_command_passage(const struct wire_command *command);

/* Whether only a group itself may send it. */
static inline bool wire_command_is_own(const struct wire_command *command)
{
    return wire_op_has(command->op, WIRE_TRAIT_OWN) || command->form == WIRE_MOVE_OWN;
}

/* A DIRECTORY command; it borrows from `room`, which is cleared first. */
void wire_command_begin_directory(struct wire_command *command, const struct wire_directory *next,
                                  struct kv_buffer *room);

#endif
