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

struct receivers {
    bool *has; /* by key */
    uint32_t count;
    const struct wire_step *keeper; /* an incr, append or replace among them */
};

/* Add the keys that a branch gives the transaction's lifetime. The steps are taken from the last
 * one back, so that the first one seen of a key decides. */
static void add_receivers(struct receivers *receivers, const struct wire_step *steps,
                          uint32_t count, uint32_t key_count)
{
    bool *is_decided = kv_alloc_zero(key_count, sizeof *is_decided);
    for (uint32_t s = count; s-- > 0;) {
        const struct wire_step *step = &steps[s];
        const enum wire_step_kind kind = step->kind;
        KV_ASSERT(step->key < key_count);
        if (is_decided[step->key] || wire_step_only_reads(kind) || kind == WIRE_STEP_RECORD_KEPT) {
            continue;
        }
        is_decided[step->key] = true;
        if (kind != WIRE_STEP_DELETE && !wire_step_sets_lifetime(kind)) {
            receivers->count += !receivers->has[step->key];
            receivers->has[step->key] = true;
        }
        if (kind == WIRE_STEP_INCR || kind == WIRE_STEP_APPEND || kind == WIRE_STEP_REPLACE) {
            receivers->keeper = step;
        }
    }
    kv_free(is_decided);
}

const struct wire_step *wire_command_unasked_lifetime(const struct wire_command *command)
{
    const bool has_ttl = command->ttl_ms != 0 && command->ttl_ms != WIRE_TTL_KEPT;
    if (command->op != WIRE_OP_TXN || command->key_count < 2 ||
        !(has_ttl || wire_command_has_session(command))) {
        return NULL;
    }
    const struct wire_step *steps = command->steps + command->guard_count;
    struct receivers receivers = {.has = kv_alloc_zero(command->key_count, sizeof(bool))};
    for (uint32_t branch = 0; branch < WIRE_BRANCHES; branch++) {
        add_receivers(&receivers, steps, command->branch_count[branch], command->key_count);
        steps += command->branch_count[branch];
    }
    kv_free(receivers.has);
    return receivers.count > 1 ? receivers.keeper : NULL;
}
