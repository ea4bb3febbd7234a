/* SPDX-License-Identifier: Apache-2.0 */
/* permit: checks a user's role and prefixes (command/rights.h) and the owner of a lock, session or
 * client. */
#include "oracle/kvd/replica/permit.h"

#include <string.h>

#include "multicast/wire/level.h"
#include "oracle/core/oracle_machine.h"
#include "oracle/kvd/replica/audit_entry.h"
#include "partition/command/borrowing.h"
#include "partition/command/lifetime.h"
#include "partition/command/receipt.h"
#include "partition/command/rights.h"

/* A read of a view grows by this much when its user's number is written into it. */
#define USER_BYTES sizeof(uint16_t)
static_assert(WIRE_USERS_MAX <= UINT16_MAX, "a user's number has two bytes");

/* Return the client whose lock, lease or session a command ends or renews, or none. All such
 * commands go to the oracle first. */
static kv_session_id concerned(const struct machine *oracle, const struct wire_command *command)
{
    if (command->op == WIRE_OP_SESSION_CLOSE ||
        (command->op == WIRE_OP_UNLOCK && command->number != 0)) {
        return (kv_session_id){command->token};
    }
    const bool leased = wire_op_is(command->op, WIRE_KIND_LEASE);
    return leased && oracle != NULL ? oracle_machine_holder(oracle, command->token)
                                    : (kv_session_id){0};
}

void permit_judge(struct node_permit *permit, const struct machine *oracle,
                  struct wire_command *command, struct kv_buffer *room)
{
    if (wire_command_decode(permit->body, command) != STATUS_OK) {
        return; /* no replica can execute the body */
    }
    const kv_session_id owner = concerned(oracle, command);
    const bool of_another =
        !kv_session_is_none(owner) && wire_user_of_session(owner) != permit->number;
    permit->forbidden = of_another && permit->user->role < WIRE_USER_ADMIN
                            ? "the lock, session or client belongs to another user"
                            : wire_command_forbidden(command, permit->user);
    if (permit->is_direct && wire_command_needs_gateway(command, permit->user)) {
        permit->forbidden = "a receipt is outside the user's prefixes";
    }
    /* Clients from before mutual TLS seem to belong to another user. Their many unlocks get no
     * audit entries. */
    if (wire_command_needs(command) == WIRE_USER_ADMIN ||
        (of_another && command->op == WIRE_OP_SESSION_CLOSE)) {
        audit_entry_write(command, oracle == NULL ? NULL : oracle_machine_directory(oracle),
                          permit->audit_entry);
    }
    if (permit->user->role < WIRE_USER_ADMIN && wire_command_has_leases(command)) {
        struct wire_leases leases;
        (void)wire_command_leases(command, &leases);
        permit->lease_count = leases.count;
        memcpy(permit->leases, leases.of, leases.count * sizeof *leases.of);
    }
    const bool restricted = permit->user->prefix_count > 0;
    if (command->op == WIRE_OP_SESSIONS && restricted) {
        command->number = permit->number;
    }
    if (wire_command_has_view(command) && permit->body.size + USER_BYTES > KV_BODY_BYTES_MAX) {
        permit->forbidden = "the command is too large to also carry its user; read fewer keys";
        return;
    }
    command->view.user = permit->number;
    struct wire_receipt receipt;
    if (command->receipt.size > 0) { /* [call-receipts.md, RC1] the node names the receipt's user */
        receipt = wire_receipt_for_user(command->receipt, (uint16_t)permit->number);
        command->receipt = wire_receipt_slice(&receipt);
    }
    const bool names_caller = wire_command_called_tag(command).size > 0;
    if (names_caller) { /* [GR2] the node names the user, not the client */
        command->caller = wire_command_caller(command, permit->user);
        command->finds &= (uint8_t)~WIRE_FINDS_DIRECT;
        command->finds |= command->finds != 0 && permit->is_direct ? WIRE_FINDS_DIRECT : 0;
    }
    struct wire_database_prefixes prefixes;
    const bool narrowed = wire_command_narrow(command, permit->user);
    if (narrowed) {
        wire_command_enter_database(command, &prefixes);
    }
    uint8_t turn_key[WIRE_TURN_KEY_BYTES];
    if (wire_command_narrow_turn(command, permit->user, turn_key) || narrowed || names_caller ||
        wire_command_has_view(command) || command->receipt.size > 0 ||
        (command->op == WIRE_OP_SESSIONS && restricted)) {
        kv_buffer_clear(room);
        wire_command_encode(command, room);
        permit->body = kv_buffer_slice(room);
    }
    /* To renew a lock takes the rights that it takes to get it now. */
    if (command->op == WIRE_OP_KEEPALIVE && restricted && oracle != NULL &&
        permit->forbidden == NULL &&
        wire_command_decode(oracle_machine_granted(oracle, command->token), command) == STATUS_OK) {
        permit->forbidden = wire_command_forbidden(command, permit->user);
    }
}

const char *permit_refusal(kv_slice answer)
{
    struct wire_answer *decoded = kv_alloc(sizeof *decoded);
    decoded->room = (struct wire_room){0};
    const bool refused =
        wire_answer_decode(answer, decoded) == STATUS_OK && decoded->verdict != WIRE_VERDICT_OK;
    const char *name = refused ? wire_verdict_name(decoded->verdict) : NULL;
    kv_free(decoded);
    return name;
}
