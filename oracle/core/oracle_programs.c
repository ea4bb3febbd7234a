/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_programs: the table of Lua programs (multicast/wire/programs.h) as a part of the oracle's
 * state. [docs/internals/protocol/programs.md, LP5]
 *
 * A PROGRAM has no variables, so all replicas execute it in the order of delivery.
 * Saved: u8 'P'  u32 bytes  table. */
#include "oracle/core/oracle_internal.h"

#define PROGRAMS_TAG 'P'

static enum wire_verdict verdict_of(enum status status)
{
    if (status == STATUS_OK) {
        return WIRE_VERDICT_OK;
    }
    if (status == STATUS_NOT_FOUND) {
        return WIRE_VERDICT_NOT_FOUND;
    }
    return status == STATUS_FULL ? WIRE_VERDICT_TOO_LARGE : WIRE_VERDICT_MISMATCH;
}

void oracle_programs_execute(struct oracle_machine *machine, struct wire_answer *ret)
{
    const struct wire_command *command = &machine->command;
    if (command->op == WIRE_OP_PROGRAMS) {
        ret->rows[ret->row_count++] =
            (struct wire_row){.value = kv_buffer_slice(&machine->programs.bytes), .present = true};
        return;
    }
    KV_ASSERT(command->op == WIRE_OP_PROGRAM);
    const struct wire_program program = {command->keys[0], command->values[0]};
    ret->verdict = verdict_of(wire_programs_change(&machine->programs, program));
    ret->number = (int64_t)machine->programs.version;
}

uint64_t oracle_programs_digest(const struct wire_programs *programs)
{
    return programs->version == 0 ? 0 : oracle_hash(programs->bytes.data, programs->bytes.size);
}

void oracle_programs_save(const struct wire_programs *programs, struct kv_buffer *ret)
{
    if (programs->version > 0) {
        kv_le_write_u8(ret, PROGRAMS_TAG);
        kv_le_write_u32(ret, (uint32_t)programs->bytes.size);
        kv_buffer_append(ret, programs->bytes.data, programs->bytes.size);
    }
}

bool oracle_programs_load(struct wire_programs *programs, struct kv_le_reader *reader)
{
    if (reader->rest.size == 0 || reader->rest.data[0] != PROGRAMS_TAG) {
        return true;
    }
    (void)kv_le_read_u8(reader);
    const uint32_t size = kv_le_read_u32(reader);
    const uint8_t *bytes = kv_le_read_bytes(reader, size);
    return bytes != NULL && size > 0 && wire_programs_load(programs, kv_slice_of(bytes, size));
}

const struct wire_programs *oracle_machine_programs(const struct machine *machine)
{
    return &((const struct oracle_machine *)machine->state)->programs;
}
