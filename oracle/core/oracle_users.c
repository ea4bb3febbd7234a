/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_users: the table of users (multicast/wire/users.h) as a part of the oracle's state.
 *
 * A USER has no variables, so it executes when it is delivered: in the same order at all members.
 * The number of a USERS is a wire_users_form, or WIRE_USERS_SALTS_ONLY.
 * Saved: u8 'U'  u32 bytes  table. */
#include "oracle/core/oracle_internal.h"
#include "partition/command/rights.h"
#include "partition/engine/old_logs.h"

#define USERS_TAG 'U'

static bool is_above_level(const struct oracle_machine *machine)
{
    enum wire_user_change change;
    struct wire_user user;
    const uint16_t level = machine->context.level;
    return wire_user_change_decode(machine->command.values[0], &change, &user) &&
           ((user.grants.call_count > 0 && level < REPLAY_LEVEL_GRANTS) ||
            (user.is_gateway && level < WIRE_LEVEL_GATEWAYS));
}

static kv_slice table_asked(struct oracle_machine *machine)
{
    const int64_t form = machine->command.number;
    if (form != WIRE_USERS_SALTS_ONLY) {
        return wire_users_in_form(&machine->users, form >= 0 && form < WIRE_USERS_SALTS_ONLY
                                                       ? (enum wire_users_form)form
                                                       : WIRE_USERS_WITH_GRANTS);
    }
    kv_buffer_clear(&machine->salts);
    wire_users_encode_salts(&machine->users, &machine->salts);
    return kv_buffer_slice(&machine->salts);
}

void oracle_users_execute(struct oracle_machine *machine, struct wire_answer *ret)
{
    if (machine->command.op == WIRE_OP_USERS) {
        ret->rows[ret->row_count++] =
            (struct wire_row){.value = table_asked(machine), .present = true};
        return;
    }
    const enum status status = is_above_level(machine)
                                   ? STATUS_CORRUPT
                                   : wire_users_change(&machine->users, machine->command.values[0]);
    ret->number = (int64_t)machine->users.version;
    ret->verdict = status == STATUS_OK          ? WIRE_VERDICT_OK
                   : status == STATUS_NOT_FOUND ? WIRE_VERDICT_NOT_FOUND
                   : status == STATUS_FULL      ? WIRE_VERDICT_TOO_LARGE
                   : status == STATUS_INVALID   ? WIRE_VERDICT_MISMATCH
                                                : WIRE_VERDICT_UNSUPPORTED;
}

uint64_t oracle_users_digest(const struct wire_users *users)
{
    return users->version == 0 ? 0 : oracle_hash(users->bytes.data, users->bytes.size);
}

void oracle_users_save(const struct wire_users *users, struct kv_buffer *ret)
{
    if (users->version > 0) {
        kv_le_write_u8(ret, USERS_TAG);
        kv_le_write_u32(ret, (uint32_t)users->bytes.size);
        kv_buffer_append(ret, users->bytes.data, users->bytes.size);
    }
}

bool oracle_users_load(struct wire_users *users, struct kv_le_reader *reader)
{
    if (reader->rest.size == 0 || reader->rest.data[0] != USERS_TAG) {
        return true;
    }
    (void)kv_le_read_u8(reader);
    const uint32_t size = kv_le_read_u32(reader);
    const uint8_t *bytes = kv_le_read_bytes(reader, size);
    return bytes != NULL && size > 0 && wire_users_load(users, kv_slice_of(bytes, size));
}

const struct wire_users *oracle_machine_users(const struct machine *machine)
{
    return &((const struct oracle_machine *)machine->state)->users;
}
