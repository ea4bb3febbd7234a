/* SPDX-License-Identifier: Apache-2.0 */
/* borrowing: see the header. A plan is msgpack: verdict, spares all, [hash ...], [key ...].
 * A result precedes those, after a `true`. */
#include "partition/command/borrowing.h"

#include "multicast/wire/fields.h"

static bool steps_fit(const struct wire_command *command)
{
    const struct wire_step *call = &command->steps[WIRE_BORROWING_CALL];
    const struct wire_step *plan = &command->steps[WIRE_BORROWING_PLAN];
    const kv_slice tag = command->keys[call->key];
    bool fits = wire_is_tag(tag) && call->expected.size <= WIRE_NAME_BYTES_MAX &&
                plan->kind == WIRE_STEP_PLAN && plan->key == call->key;
    for (uint32_t s = WIRE_BORROWING_KEYS; s < wire_command_step_count(command); s++) {
        const struct wire_step *step = &command->steps[s];
        const kv_slice other = wire_tag_of(command->keys[step->key]);
        fits = fits && (step->kind == WIRE_STEP_LEND || step->kind == WIRE_STEP_LEND_READ) &&
               other.size > 0 && !kv_slice_equal(other, tag);
    }
    return fits;
}

/* Each key of a TXN has a step, so the count of steps leaves no key with two. */
bool wire_borrowing_fits(const struct wire_command *command)
{
    const uint32_t borrowed = command->key_count - 1;
    const bool is_placed =
        command->owner_count == 0
            ? command->policy == WIRE_POLICY_EXCHANGE
            : command->policy == WIRE_POLICY_BORROW &&
                  command->target.value == command->owners[command->steps[WIRE_BORROWING_CALL].key];
    return borrowed >= 1 && borrowed <= WIRE_BORROWED_MAX &&
           command->branch_count[WIRE_BRANCH_THEN] == WIRE_BORROWING_KEYS + borrowed &&
           command->branch_count[WIRE_BRANCH_ELSE] == 0 && is_placed && command->no_wait &&
           !command->exec && command->form == WIRE_FORM_PLAIN && command->ranges.count == 0 &&
           command->ttl_ms == 0 && !wire_command_has_session(command) && steps_fit(command);
}

void wire_finding_pack(struct kv_buffer *packer, const struct wire_command *command)
{
    wire_pack_uint(packer, command->finds);
    wire_pack_bytes(packer, command->found.marks);
    wire_pack_bytes(packer, command->found.names);
}

/* A call that waits finds no keys, because its NEEDS would use up a signal. */
void wire_finding_read(struct wire_reader *reader, struct wire_command *ret)
{
    const bool borrows = wire_command_borrows(ret);
    ret->finds =
        (uint8_t)wire_read_uint(reader, WIRE_FINDS_KEYS | WIRE_FINDS_REACH | WIRE_FINDS_DIRECT);
    ret->found.marks = wire_read_bytes(reader, borrows ? ret->key_count : 0);
    ret->found.names = wire_read_bytes(reader, borrows ? KV_VALUE_BYTES_MAX : 0);
    wire_reader_require(
        reader, (ret->finds & WIRE_FINDS_KEYS) != 0 && ret->number == 0 &&
                    (ret->found.marks.size == 0 || ret->found.marks.size == ret->key_count));
}

void wire_borrowing_plan_encode(const struct wire_borrowing_plan *plan, struct kv_buffer *ret)
{
    if (plan->result.size > 0) {
        wire_pack_bool(ret, true);
        wire_pack_bytes(ret, plan->result);
    }
    wire_pack_uint(ret, plan->verdict);
    wire_pack_bool(ret, plan->spared.all);
    wire_pack_array(ret, plan->batch.module_count);
    for (uint32_t i = 0; i < plan->batch.module_count; i++) {
        wire_pack_uint(ret, plan->batch.modules[i]);
    }
    wire_pack_array(ret, plan->spared.count);
    for (uint32_t i = 0; i < plan->spared.count; i++) {
        wire_pack_bytes(ret, plan->spared.keys[i]);
    }
    if (plan->hides_expired) {
        wire_pack_bool(ret, true);
        wire_plan_programs_pack(ret, &plan->batch.programs);
    }
}

void wire_borrowing_plan_decode(kv_slice bytes, struct wire_borrowing_plan *ret)
{
    struct wire_reader reader = wire_reader_of(bytes);
    ret->result = wire_take_bool(&reader, true) ? wire_read_bytes(&reader, KV_VALUE_BYTES_MAX)
                                                : (kv_slice){0};
    const uint64_t verdict = wire_read_uint(&reader, UINT8_MAX);
    ret->spared.all = wire_read_bool(&reader);
    ret->batch = (struct wire_plan){.mode = TURNS_ORDER, .width = 1, .count = 1};
    ret->batch.module_count = wire_read_array(&reader, WIRE_MODULES_MAX);
    for (uint32_t i = 0; i < ret->batch.module_count; i++) {
        ret->batch.modules[i] = wire_read_u64(&reader);
    }
    ret->spared.count = wire_read_array(&reader, KV_BATCH_KEYS_MAX);
    wire_read_slices(&reader, KV_KEY_BYTES_MAX, ret->spared.count, ret->spared.keys);
    ret->hides_expired = wire_reader_rest(&reader) > 0 && wire_read_bool(&reader);
    wire_plan_programs_read(&reader, &ret->batch.programs);
    if (wire_reader_finish(&reader) == STATUS_OK && wire_is_verdict(verdict)) {
        ret->verdict = (enum wire_verdict)verdict;
        return;
    }
    ret->verdict = WIRE_VERDICT_STALE;
    ret->batch.module_count = 0;
    ret->batch.programs.count = 0;
}
