/* SPDX-License-Identifier: Apache-2.0 */
/* lifetime: see the header. */
#include "partition/command/lifetime.h"

#include "multicast/base/assert.h"

static bool add_lease(struct wire_leases *leases, kv_timestamp lease)
{
    for (uint32_t i = 0; i < leases->count; i++) {
        if (kv_timestamp_compare(leases->of[i], lease) == 0) {
            return true;
        }
    }
    if (leases->count == KV_TXN_LEASES_MAX || lease.clock.value == 0) {
        return false;
    }
    leases->of[leases->count++] = lease;
    return true;
}

bool wire_command_leases(const struct wire_command *command, struct wire_leases *ret)
{
    ret->count = 0;
    bool fits = !wire_command_has_session(command) || add_lease(ret, command->session);
    for (uint32_t s = 0; command->binds && fits && s < wire_command_step_count(command); s++) {
        const struct wire_step *step = &command->steps[s];
        fits = step->kind != WIRE_STEP_BIND ||
               (step->number > 0 && add_lease(ret, wire_step_lease(step)));
    }
    return fits;
}

bool wire_command_needs_lifetimes(const struct wire_command *command)
{
    for (uint32_t s = 0; command->ranges.count > 0 && s < wire_command_step_count(command); s++) {
        if (wire_step_sets_lifetime(command->steps[s].kind) &&
            wire_command_deletes_around(command, s)) {
            return true;
        }
    }
    return command->binds;
}

/* The steps are taken from the last one back, so that the first one seen of a key decides. */
static const struct wire_step *unasked_in(const struct wire_step *steps, uint32_t count,
                                          uint32_t key_count)
{
    bool *is_decided = kv_alloc_zero(key_count, sizeof *is_decided);
    const struct wire_step *keeper = NULL;
    uint32_t given = 0;
    for (uint32_t s = count; s-- > 0;) {
        const struct wire_step *step = &steps[s];
        const enum wire_step_kind kind = step->kind;
        KV_ASSERT(step->key < key_count);
        if (is_decided[step->key] || wire_step_only_reads(kind) || kind == WIRE_STEP_RECORD_KEPT) {
            continue;
        }
        is_decided[step->key] = true;
        given += kind != WIRE_STEP_DELETE && !wire_step_sets_lifetime(kind);
        if (kind == WIRE_STEP_INCR || kind == WIRE_STEP_APPEND || kind == WIRE_STEP_REPLACE) {
            keeper = step;
        }
    }
    kv_free(is_decided);
    return given > 1 ? keeper : NULL;
}

const struct wire_step *wire_command_unasked_lifetime(const struct wire_command *command)
{
    const bool has_ttl = command->ttl_ms != 0 && command->ttl_ms != WIRE_TTL_KEPT;
    if (command->op != WIRE_OP_TXN || command->key_count < 2 ||
        !(has_ttl || wire_command_has_session(command))) {
        return NULL;
    }
    const struct wire_step *then = command->steps + command->guard_count;
    const uint32_t *counts = command->branch_count;
    const struct wire_step *found = unasked_in(then, counts[WIRE_BRANCH_THEN], command->key_count);
    return found != NULL ? found
                         : unasked_in(then + counts[WIRE_BRANCH_THEN], counts[WIRE_BRANCH_ELSE],
                                      command->key_count);
}
