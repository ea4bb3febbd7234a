/* SPDX-License-Identifier: Apache-2.0 */
/* programs: see the header. */
#include "multicast/wire/programs.h"

#include <string.h>
#include <xxhash.h>

#include "multicast/wire/fields.h"

void wire_programs_close(struct wire_programs *programs)
{
    kv_buffer_close(&programs->bytes);
    *programs = (struct wire_programs){0};
}

bool wire_program_is_name(kv_slice name)
{
    for (size_t i = 0; i < name.size; i++) {
        const uint8_t byte = name.data[i];
        const bool is_letter = (byte >= 'a' && byte <= 'z') || (byte >= 'A' && byte <= 'Z');
        if (!is_letter && (byte < '0' || byte > '9') && byte != '_' && byte != '-') {
            return false;
        }
    }
    return name.size > 0 && name.size <= WIRE_PROGRAM_NAME_BYTES_MAX;
}

uint64_t wire_program_hash(kv_slice source)
{
    return XXH3_64bits(source.data, source.size);
}

kv_slice wire_program_of(kv_slice procedure)
{
    const uint8_t *dot =
        procedure.size == 0 ? NULL : memchr(procedure.data, '.', procedure.size - 1);
    return kv_slice_of(procedure.data, dot == NULL ? 0 : (size_t)(dot - procedure.data));
}

const struct wire_program *wire_programs_find(const struct wire_programs *programs, kv_slice name)
{
    for (uint32_t i = 0; i < programs->count; i++) {
        if (kv_slice_equal(programs->of[i].name, name)) {
            return &programs->of[i];
        }
    }
    return NULL;
}

static bool read_table(struct wire_programs *programs)
{
    struct wire_reader reader = wire_reader_of(kv_buffer_slice(&programs->bytes));
    size_t bytes = 0;
    wire_read_arity(&reader, 2);
    programs->version = wire_read_uint(&reader, INT64_MAX);
    programs->count = wire_read_array(&reader, WIRE_PROGRAMS_MAX);
    for (uint32_t i = 0; i < programs->count; i++) {
        struct wire_program *program = &programs->of[i];
        wire_read_arity(&reader, 2);
        program->name = wire_read_bytes(&reader, WIRE_PROGRAM_NAME_BYTES_MAX);
        program->source = wire_read_bytes(&reader, WIRE_PROGRAMS_BYTES_MAX);
        bytes += program->source.size;
        const bool ascends = i == 0 || kv_slice_compare(program[-1].name, program->name) < 0;
        wire_reader_require(&reader, ascends && wire_program_is_name(program->name) &&
                                         program->source.size > 0);
    }
    return wire_reader_finish(&reader) == STATUS_OK && programs->version > 0 &&
           bytes <= WIRE_PROGRAMS_BYTES_MAX;
}

bool wire_programs_load(struct wire_programs *programs, kv_slice bytes)
{
    struct wire_programs next = {0};
    kv_buffer_append(&next.bytes, bytes.data, bytes.size);
    if (!read_table(&next)) {
        wire_programs_close(&next);
        return false;
    }
    wire_programs_close(programs);
    *programs = next;
    return true;
}

/* Put the programs as they are after a change into `ret`, and return their number. */
static uint32_t merge(const struct wire_programs *programs, struct wire_program change,
                      struct wire_program ret[WIRE_PROGRAMS_MAX + 1])
{
    uint32_t count = 0;
    uint32_t i = 0;
    for (; i < programs->count && kv_slice_compare(programs->of[i].name, change.name) < 0; i++) {
        ret[count++] = programs->of[i];
    }
    if (change.source.size > 0) {
        ret[count++] = change;
    }
    for (; i < programs->count; i++) {
        if (!kv_slice_equal(programs->of[i].name, change.name)) {
            ret[count++] = programs->of[i];
        }
    }
    return count;
}

enum status wire_programs_change(struct wire_programs *programs, struct wire_program program)
{
    struct wire_program all[WIRE_PROGRAMS_MAX + 1];
    struct kv_buffer bytes = {0};
    if (!wire_program_is_name(program.name)) {
        return STATUS_INVALID;
    }
    if (program.source.size == 0 && wire_programs_find(programs, program.name) == NULL) {
        return STATUS_NOT_FOUND;
    }
    const uint32_t count = merge(programs, program, all);
    wire_pack_array(&bytes, 2);
    wire_pack_uint(&bytes, programs->version + 1);
    wire_pack_array(&bytes, count);
    for (uint32_t i = 0; i < count; i++) {
        wire_pack_array(&bytes, 2);
        wire_pack_bytes(&bytes, all[i].name);
        wire_pack_bytes(&bytes, all[i].source);
    }
    const bool fits = wire_programs_load(programs, kv_buffer_slice(&bytes));
    kv_buffer_close(&bytes);
    return fits ? STATUS_OK : STATUS_FULL;
}
