/* SPDX-License-Identifier: Apache-2.0 */
/* kv_record: see the header. */
#include "partition/kv/kv_record.h"

#include <string.h>

/* NULL: the branch does not end in a RECORD that gets the rows. */
static const struct wire_step *record_of(const struct wire_command *command,
                                         enum wire_branch branch)
{
    if (command->op != WIRE_OP_TXN || command->policy != WIRE_POLICY_EXCHANGE ||
        command->branch_count[branch] == 0) {
        return NULL;
    }
    const uint32_t end = branch == WIRE_BRANCH_THEN
                             ? command->guard_count + command->branch_count[branch]
                             : wire_command_step_count(command);
    const struct wire_step *last = &command->steps[end - 1];
    return last->kind == WIRE_STEP_RECORD || last->kind == WIRE_STEP_RECORD_KEPT ? last : NULL;
}

bool kv_records_at(const struct kv_machine *machine, kv_group_id group)
{
    bool records = false;
    for (enum wire_branch branch = 0; branch < WIRE_BRANCHES; branch++) {
        const struct wire_step *step = record_of(&machine->command, branch);
        records =
            records || (step != NULL &&
                        kv_group_equal(group, wire_command_owner(&machine->command, step->key,
                                                                 machine->context.destinations)));
    }
    return records;
}

static uint8_t *write_row(const struct wire_row *row, uint8_t *at)
{
    static const uint8_t digits[] = "0123456789abcdef";
    if (!row->present) {
        *at++ = '-';
    }
    for (size_t i = 0; i < row->value.size; i++) {
        *at++ = digits[row->value.data[i] >> 4];
        *at++ = digits[row->value.data[i] & 0xf];
    }
    *at++ = ',';
    return at;
}

void kv_record_rows(struct kv_machine *machine, const struct wire_answer *answer)
{
    const struct wire_step *step =
        record_of(&machine->command, placement_branch_of(&machine->tally));
    if (step == NULL || !machine->pending[step->key].changed) { /* or it is another's key */
        return;
    }
    kv_slice *value = &machine->pending[step->key].state.value;
    size_t bytes = 0;
    for (uint32_t i = 0; i < answer->row_count; i++) {
        bytes += (answer->rows[i].present ? 2 * answer->rows[i].value.size : 1) + 1;
    }
    if (bytes > WIRE_RECORD_BYTES_MAX || value->size + bytes > KV_VALUE_BYTES_MAX) {
        return;
    }
    KV_ASSERT(value->size >= step->value.size);
    const size_t head = value->size - step->value.size;
    uint8_t *whole = kv_arena_take(&machine->arena, value->size + bytes);
    uint8_t *at = head == 0 ? whole : (uint8_t *)memcpy(whole, value->data, head) + head;
    for (uint32_t i = 0; i < answer->row_count; i++) {
        at = write_row(&answer->rows[i], at);
    }
    if (step->value.size > 0) {
        memcpy(at, step->value.data, step->value.size);
    }
    *value = kv_slice_of(whole, value->size + bytes);
}
