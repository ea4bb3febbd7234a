/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_tags: the oracle's part in TAGS; and behind it, no key leaves the home of its tag.
 * Whatever would bring a key away from home comes by here. [docs/internals/protocol/calls.md,
 * Q1] */
#include "oracle/core/oracle_internal.h"

enum wire_verdict oracle_tags_vote(const struct oracle_machine *machine)
{
    /* Only a directory that has changed is saved; one that changes behind this command does so at
     * each member's own time. */
    if (!oracle_is_elastic(machine) ||
        kv_timestamp_compare(machine->elastic_since, machine->context.timestamp) > 0) {
        return WIRE_VERDICT_UNSUPPORTED;
    }
    if (machine->splits.count > 0 && !machine->directory.homes.tags) {
        return WIRE_VERDICT_PINNED; /* [splits.md, SP11] the client retries */
    }
    for (const struct oracle_pinned *pinned = machine->pins.by_key; pinned != NULL;
         pinned = pinned->hh.next) {
        if (wire_has_tag(kv_slice_of(pinned->key, pinned->size))) {
            return WIRE_VERDICT_PINNED;
        }
    }
    return WIRE_VERDICT_OK;
}

void oracle_tags_begin(struct oracle_machine *machine)
{
    machine->directory.homes.tags = true;
    machine->directory.moves++;
}

void oracle_tags_prune(struct oracle_machine *machine, uint64_t rows_max)
{
    struct oracle_places *places = &machine->places;
    const struct wire_homes *homes = &machine->directory.homes;
    struct kv_map_row row;
    for (uint64_t i = 0;
         i < rows_max && placement_prune_find(&places->prune, homes, places->placed, &row); i++) {
        places->counts[oracle_owner_in(&row).value]--;
        (void)store_remove(places->placed, row.key);
    }
}

bool oracle_tags_forbid(const struct oracle_machine *machine, const struct wire_command *command,
                        uint32_t i)
{
    return wire_has_tag(command->keys[i]) && machine->directory.homes.tags &&
           command->target.value != 0 && command->policy != WIRE_POLICY_BORROW &&
           !kv_group_equal(command->target, oracle_home_of(machine, command->keys[i]));
}

void oracle_tags_amend(const struct oracle_machine *machine, struct wire_command *command)
{
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (!oracle_tags_forbid(machine, command, i)) {
            continue;
        }
        if (command->policy == WIRE_POLICY_MOVE) {
            command->policy = WIRE_POLICY_EXCHANGE;
            command->target = KV_GROUP_ORACLE;
        } else if (command->op == WIRE_OP_CREATE && command->key_count == 1) {
            command->target = oracle_home_of(machine, command->keys[0]);
        }
    }
}
