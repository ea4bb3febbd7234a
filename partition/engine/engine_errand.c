/* SPDX-License-Identifier: Apache-2.0 */
/* engine_errand: what a leader's machine wants to have ordered, here or by another group.
 * [docs/internals/protocol/elastic.md, B12]
 *
 * The leader that orders an errand names it, by its own cursor. Once it is delivered the cursor is
 * another one, so no id is ever ordered twice, and no group needs to know another one's clock. An
 * errand that comes twice is two messages, which each of them must bear. */
#include "partition/engine/engine_internal.h"

void engine_on_errand(struct engine *engine, const struct machine_errand *errand)
{
    const struct machine *machine = &engine->machine;
    const kv_timestamp name = {{engine->cursor.clock.value + 1}, engine->group};
    if (!engine->leads) {
        return;
    }
    if (errand->destinations.bits != 0) {
        *engine_emit_submit(engine) = (struct machine_dispatch){
            .id = {.session = {name}, .sequence = errand->number, .attempt = KV_ATTEMPT_OWN},
            .destinations = errand->destinations,
            .body = errand->body};
    } else if (machine->ops->hear != NULL) {
        machine->ops->hear(machine->state, errand->body);
    }
}

/* A large one goes to the believed leader alone, unless the one before has had no receipt. */
static void send_errand(struct engine *engine, kv_group_id to, const struct machine_errand *errand)
{
    const bool large = kv_group_set_count(errand->destinations) == 1;
    *engine_emit_send(engine) = (struct engine_send){
        .everyone = !large || engine->errands.unanswered,
        .message = {.kind = WIRE_MESSAGE_FORWARD,
                    .group = to,
                    .as.forward = {.id = {.sequence = errand->number, .attempt = KV_ATTEMPT_OWN},
                                   .destinations = errand->destinations,
                                   .body = errand->body}}};
    engine->errands.unanswered = engine->errands.unanswered || large;
}

void engine_on_receipt(struct engine *engine, uint64_t number)
{
    if (engine->machine.ops->receipt != NULL) {
        engine->errands.unanswered = false;
        engine->machine.ops->receipt(engine->machine.state, number);
    }
}

void engine_maybe_drive(struct engine *engine, const struct wire_directory *directory)
{
    const struct machine *machine = &engine->machine;
    struct engine_errands *errands = &engine->errands;
    const bool drives =
        engine->leads && directory != NULL && directory->wanted.version + directory->moves > 0;
    if (machine->ops->drive == NULL || (!drives && !errands->drives)) {
        return;
    }
    errands->drives = drives;
    errands->count = errands->count < engine->now.us ? engine->now.us : errands->count + 1;
    struct machine_errand errand = {.number = errands->count * KV_GROUPS_MAX + engine->group.value};
    errands->at =
        machine->ops->drive(machine->state, drives ? directory : NULL, engine->now, &errand);
    if (errand.body.size == 0) {
        return;
    }
    kv_group_set groups = errand.destinations;
    const kv_group_id first = groups.bits == 0 ? KV_GROUP_ORACLE : kv_group_set_take(&groups);
    if (kv_group_equal(first, engine->group)) {
        engine_on_errand(engine, &errand);
    } else {
        send_errand(engine, first, &errand);
    }
}
