/* SPDX-License-Identifier: Apache-2.0 */
/* kv_lifetime: see the header. */
#include "client/lib/operations/kv_lifetime.h"

#include "client/lib/kv_internal.h"
#include "client/lib/kv_read.h"
#include "partition/command/lifetime.h"

#define NO_LEASE   "no such lease"
#define UNDER_LOCK "keys cannot be bound to a lease while writing under a lock"

static_assert(KV_GROUPS_MAX == 64, "kv_step_lease packs a lease as wire_step_lease reads it");

bool kv_read_life(kv_client *client, const kv_op *op)
{
    struct wire_command *command = client->command;
    const uint64_t ttl_ms = kv_op_ttl(op);
    if (wire_op_has(command->op, WIRE_TRAIT_GRANTS)) {
        command->ttl_ms = ttl_ms;
        if (ttl_ms == 0 || ttl_ms > KV_LOCK_TTL_MS_MAX) {
            kv_set_error(client, "the ttl must be 1 to %d ms (one day)", KV_LOCK_TTL_MS_MAX);
            return false;
        }
        return true;
    }
    if (!wire_op_sets(command->op)) {
        return true;
    }
    if (ttl_ms > KV_KEY_TTL_MS_MAX) {
        command->ttl_ms = ttl_ms;
        return true;
    }
    const bool has_session = op->session.clock != 0;
    if (has_session && op->ttl_ms != 0) {
        kv_set_error(client, "a key can have a ttl or a lease, not both");
        return false;
    }
    if (has_session && op->token.clock != 0) {
        kv_set_error(client, UNDER_LOCK);
        return false;
    }
    if (op->session.group >= KV_GROUPS_MAX || (op->session.group != 0 && !has_session)) {
        kv_set_error(client, NO_LEASE);
        return false;
    }
    command->ttl_ms = op->ttl_ms;
    command->session.clock.value = op->session.clock;
    command->session.group.value = (uint16_t)op->session.group;
    return true;
}

kv_status kv_check_leases(kv_client *client)
{
    struct wire_leases leases;
    if (wire_command_has_token(client->command)) {
        kv_set_error(client, UNDER_LOCK);
    } else if (wire_command_leases(client->command, &leases)) {
        return KV_OK;
    } else if (leases.count < KV_TXN_LEASES_MAX) {
        kv_set_error(client, NO_LEASE);
    } else {
        kv_set_error(client, "a transaction can name at most %d different leases; split it",
                     KV_TXN_LEASES_MAX);
    }
    return KV_INVALID;
}

kv_status kv_check_lifetime_is_meant(kv_client *client)
{
    const struct wire_step *step = wire_command_unasked_lifetime(client->command);
    if (step == NULL) {
        return KV_OK;
    }
    const bool is_lease = wire_command_has_session(client->command);
    kv_set_error(
        client,
        "the transaction's %s would also end the key of its step %s; give it to each step "
        "that needs it: [\"put\",KEY,VALUE,%s], in kvctl txn 'put KEY VALUE %s', or in C a "
        "following %s",
        is_lease ? "lease" : "TTL", wire_step_name(step->kind),
        is_lease ? "{\"lease\":ID}" : "{\"ttl\":\"5m\"}", is_lease ? "lease=ID" : "ttl=5m",
        is_lease ? "kv_step_lease" : "KV_STEP_LAST");
    return KV_INVALID;
}
