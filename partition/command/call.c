/* SPDX-License-Identifier: Apache-2.0 */
/* call: see the header. A plan is msgpack: mode, width, count, steps, spares all, [hash ...]; and
 * if there are programs: version, refused, [hash ...]. */
#include "partition/command/call.h"

#include <stdlib.h>
#include <string.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "multicast/wire/fields.h"
#include "partition/command/borrowing.h"

kv_slice wire_tag_of(kv_slice key)
{
    const uint8_t *end =
        key.size < sizeof "{}" || key.data[0] != '{'
            ? NULL
            : memchr(key.data, '}', key.size < WIRE_TAG_BYTES_MAX ? key.size : WIRE_TAG_BYTES_MAX);
    return kv_slice_of(key.data,
                       end == NULL || end == key.data + 1 ? 0 : (size_t)(end - key.data) + 1);
}

kv_slice wire_tag_of_range(const struct wire_homes *homes, struct wire_range range)
{
    uint8_t room[KV_KEY_BYTES_MAX];
    const kv_slice tag = wire_tag_of(range.from);
    const bool is_within =
        homes->tags && tag.size > 0 && wire_range_is_within(range, wire_range_of_prefix(tag, room));
    return is_within ? tag : (kv_slice){0};
}

bool wire_command_has_tags(const struct wire_command *command)
{
    bool has = false;
    for (uint32_t i = 0; i < command->key_count; i++) {
        has = has || wire_has_tag(command->keys[i]);
    }
    return has;
}

bool wire_may_be_in(uint32_t bucket, kv_slice key)
{
    return wire_bucket_of(key) == bucket ||
           (wire_has_tag(key) && wire_bucket_of(wire_tag_of(key)) == bucket);
}

void wire_command_begin_call(struct wire_command *command, kv_slice tag, struct wire_call call,
                             uint32_t wait_ms)
{
    wire_command_begin(command, WIRE_OP_CALL);
    command->keys[command->key_count++] = tag;
    command->values[command->value_count++] = call.procedure;
    command->values[command->value_count++] = call.argument;
    command->values[command->value_count++] = call.names;
    command->number = wait_ms;
    command->receipt = call.receipt;
    command->is_read_only = call.is_read_only;
    command->caller = call.caller;
    command->finds = call.finds;
    command->found = (struct wire_found){0};
}

struct wire_call wire_command_call(const struct wire_command *command)
{
    const struct wire_caller caller =
        command->caller.name.size > 0 ? command->caller : (struct wire_caller){0};
    if (wire_command_borrows(command)) {
        const struct wire_step *call = &command->steps[WIRE_BORROWING_CALL];
        return (struct wire_call){.procedure = call->expected,
                                  .argument = call->value,
                                  .names =
                                      command->finds != 0 ? command->found.names : (kv_slice){0},
                                  .receipt = command->receipt,
                                  .is_read_only = command->is_read_only,
                                  .caller = caller,
                                  .finds = command->finds};
    }
    return (struct wire_call){command->values[0], command->values[1],    command->values[2],
                              command->receipt,   command->is_read_only, caller,
                              command->finds};
}

size_t wire_call_bytes(const struct wire_call *call)
{
    return call->procedure.size + call->argument.size + call->names.size + call->receipt.size +
           call->caller.name.size;
}

struct wire_call wire_call_copy(struct wire_call call, struct kv_buffer *room)
{
    kv_slice *const texts[] = {&call.procedure, &call.argument, &call.names, &call.receipt,
                               &call.caller.name};
    KV_ASSERT(room->capacity - room->size >= wire_call_bytes(&call));
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        kv_buffer_append(room, texts[i]->data, texts[i]->size);
        texts[i]->data = room->data + room->size - texts[i]->size;
    }
    return call;
}

void wire_call_add_name(struct kv_buffer *names, kv_slice name, bool looks)
{
    wire_pack_bool(names, looks);
    wire_pack_bytes(names, name);
}

struct wire_plan_programs wire_plan_programs_of(const struct wire_programs *table)
{
    struct wire_plan_programs programs = {.version = table->version, .count = table->count};
    for (uint32_t i = 0; i < table->count; i++) {
        programs.names[i] = XXH3_64bits(table->of[i].name.data, table->of[i].name.size);
    }
    return programs;
}

bool wire_plan_programs_have(const struct wire_plan_programs *programs, kv_slice procedure)
{
    if (programs->count == 0) {
        return false;
    }
    const kv_slice name = wire_program_of(procedure);
    const uint64_t hash = XXH3_64bits(name.data, name.size);
    for (uint32_t i = 0; i < programs->count && name.size > 0; i++) {
        if (programs->names[i] == hash) {
            return true;
        }
    }
    return false;
}

void wire_plan_programs_pack(struct kv_buffer *packer, const struct wire_plan_programs *programs)
{
    if (programs->count == 0) {
        return;
    }
    wire_pack_uint(packer, programs->version);
    wire_pack_bool(packer, programs->are_refused);
    wire_pack_array(packer, programs->count);
    for (uint32_t i = 0; i < programs->count; i++) {
        wire_pack_uint(packer, programs->names[i]);
    }
}

void wire_plan_programs_read(struct wire_reader *reader, struct wire_plan_programs *ret)
{
    if (wire_reader_rest(reader) == 0) {
        ret->version = 0;
        ret->are_refused = false;
        ret->count = 0;
        return;
    }
    ret->version = wire_read_u64(reader);
    ret->are_refused = wire_read_bool(reader);
    ret->count = wire_read_array(reader, WIRE_PROGRAMS_MAX);
    wire_reader_require(reader, ret->count > 0);
    for (uint32_t i = 0; i < ret->count; i++) {
        ret->names[i] = wire_read_u64(reader);
    }
}

void wire_plan_encode(const struct wire_plan *plan, struct kv_buffer *ret)
{
    wire_pack_uint(ret, plan->mode);
    wire_pack_uint(ret, plan->width);
    wire_pack_uint(ret, plan->count);
    wire_pack_bytes(ret,
                    kv_slice_of(plan->steps, plan->mode == TURNS_TURNS ? sizeof plan->steps : 0));
    wire_pack_bool(ret, plan->spares_all);
    wire_pack_array(ret, plan->module_count);
    for (uint32_t i = 0; i < plan->module_count; i++) {
        wire_pack_uint(ret, plan->modules[i]);
    }
    wire_plan_programs_pack(ret, &plan->programs);
}

bool wire_plan_decode(kv_slice bytes, struct wire_plan *ret)
{
    struct wire_reader reader = wire_reader_of(bytes);
    *ret = (struct wire_plan){.mode = wire_read_choice(&reader, TURNS_ORDER, TURNS_VERIFY)};
    ret->width = wire_read_choice(&reader, 1, TURNS_WIDTH_MAX);
    ret->count = wire_read_choice(&reader, 1, TURNS_CALLS_MAX);
    const kv_slice steps = wire_read_bytes(&reader, sizeof ret->steps);
    for (size_t i = 0; i < steps.size; i++) {
        ret->steps[i] = steps.data[i];
    }
    ret->spares_all = wire_read_bool(&reader);
    ret->module_count = wire_read_array(&reader, WIRE_MODULES_MAX);
    for (uint32_t i = 0; i < ret->module_count; i++) {
        ret->modules[i] = wire_read_u64(&reader);
    }
    wire_plan_programs_read(&reader, &ret->programs);
    return wire_reader_finish(&reader) == STATUS_OK;
}

static int compare_keys(const void *left, const void *right)
{
    return kv_slice_compare(*(const kv_slice *)left, *(const kv_slice *)right);
}

bool wire_spared_has(const struct wire_spared *spared, kv_slice key)
{
    return spared->all || (spared->count > 0 && bsearch(&key, spared->keys, spared->count,
                                                        sizeof key, compare_keys) != NULL);
}

void wire_spared_sort(struct wire_spared *spared)
{
    uint32_t kept = 0;
    qsort(spared->keys, spared->count, sizeof *spared->keys, compare_keys);
    for (uint32_t i = 0; i < spared->count; i++) {
        if (kept == 0 || !kv_slice_equal(spared->keys[kept - 1], spared->keys[i])) {
            spared->keys[kept++] = spared->keys[i];
        }
    }
    spared->count = kept;
}

struct wire_spared wire_spared_copy(const struct wire_spared *spared)
{
    struct wire_spared copy = {spared->all, spared->count, NULL};
    size_t size = 1;
    for (uint32_t i = 0; i < copy.count; i++) {
        size += sizeof(kv_slice) + spared->keys[i].size;
    }
    copy.keys = kv_alloc(size);
    uint8_t *at = (uint8_t *)(copy.keys + copy.count);
    for (uint32_t i = 0; i < copy.count; i++) {
        const kv_slice key = spared->keys[i];
        copy.keys[i] = kv_slice_of(memcpy(at, key.data, key.size), key.size);
        at += key.size;
    }
    return copy;
}

bool wire_call_fits(const struct wire_command *command, kv_group_set destinations, bool execution)
{
    if (kv_group_set_count(destinations) != 1 || kv_group_set_has(destinations, KV_GROUP_ORACLE) ||
        !wire_is_tag(command->keys[0])) {
        return false;
    }
    if (command->op == WIRE_OP_CALL) {
        return !execution && command->number <= WIRE_CALL_WAIT_MS_MAX &&
               command->values[0].size <= WIRE_NAME_BYTES_MAX;
    }
    /* An operator may only skip. */
    return execution ||
           (command->op == WIRE_OP_SETTLE && command->number == 0 && command->values[0].size == 0);
}
