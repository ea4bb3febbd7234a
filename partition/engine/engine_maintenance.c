/* SPDX-License-Identifier: Apache-2.0 */
/* engine_maintenance: sends and orders the maintenance commands that a leader's state machine
 * starts by itself, such as a COPY or a HANDOVER. [docs/internals/protocol/elastic.md, B12]
 *
 * The leader that orders a maintenance command derives its message id from its own delivery cursor.
 * Delivering the maintenance command advances that cursor, so no id is ordered twice, and no group
 * needs to know another group's clock. A maintenance command that arrives twice may become two
 * messages, so every maintenance command must be safe to repeat. */
#include <sys/param.h>

#include "partition/engine/engine_internal.h"

/* [elastic.md, W6] A partition that is short of memory asks the sender of maintenance commands for
 * a pause, a rest. The first is short, because most checkpoints end soon. It doubles while the
 * requests go on. */
#define REST_US_MIN 100000
#define REST_US_MAX 1000000

/* Return when the rest after maintenance command `number` ends. Several groups may ask for a rest
 * after the same maintenance command; only the first request lengthens it. */
static kv_instant lengthen_rest(struct engine *engine, uint64_t number)
{
    struct engine_rest *rest = &engine->maintenance.rest;
    if (number != rest->number) {
        const bool goes_on = engine->now.us < rest->until.us + rest->us;
        const uint64_t us = goes_on ? MIN(2 * rest->us, REST_US_MAX) : REST_US_MIN;
        *rest = (struct engine_rest){number, us, kv_instant_add(engine->now, us)};
    }
    return rest->until;
}

void engine_on_maintenance(struct engine *engine, const struct machine_maintenance *maintenance)
{
    const struct machine *machine = &engine->machine;
    const kv_timestamp name = {{engine->cursor.clock.value + 1}, engine->group};
    if (!engine->leads) {
        return;
    }
    if (maintenance->destinations.bits != 0) {
        *engine_emit_submit(engine) = (struct machine_dispatch){
            .id = {.session = {name}, .sequence = maintenance->number, .attempt = KV_ATTEMPT_OWN},
            .destinations = maintenance->destinations,
            .body = maintenance->body};
    } else if (maintenance->body.size == 0 && machine->ops->receipt != NULL) {
        machine->ops->receipt(machine->state, maintenance->number,
                              lengthen_rest(engine, maintenance->number));
    } else if (machine->ops->hear != NULL) {
        machine->ops->hear(machine->state, maintenance->body);
    }
}

/* Send a maintenance command to another group. One with a single destination may
 * be large, so it goes only to the presumed leader, unless the previous one got no receipt. Others
 * go to all replicas. */
static void send_maintenance(struct engine *engine, kv_group_id to,
                             const struct machine_maintenance *maintenance)
{
    const bool large = kv_group_set_count(maintenance->destinations) == 1;
    *engine_emit_send(engine) =
        (struct engine_send){.everyone = !large || engine->maintenance.unanswered,
                             .message = {.kind = WIRE_MESSAGE_FORWARD,
                                         .group = to,
                                         .as.forward = {.id = {.sequence = maintenance->number,
                                                               .attempt = KV_ATTEMPT_OWN},
                                                        .destinations = maintenance->destinations,
                                                        .body = maintenance->body}}};
    engine->maintenance.unanswered = engine->maintenance.unanswered || large;
}

void engine_on_receipt(struct engine *engine, uint64_t number)
{
    if (engine->machine.ops->receipt != NULL) {
        engine->maintenance.unanswered = false;
        engine->machine.ops->receipt(engine->machine.state, number, /* rest */ (kv_instant){0});
    }
}

void engine_set_strained(struct engine *engine, bool strained)
{
    engine->maintenance.strained = strained;
}

/* If this delivered maintenance command moves rows, ask the group that sent it for a rest. The
 * request is itself a maintenance command, with the same number and with neither destinations nor a
 * body. */
void engine_maintenance_ask_rest(struct engine *engine, const struct wire_entry *entry)
{
    const struct machine_elastic *elastic = &engine->footprint.elastic;
    const struct machine_maintenance rest = {.number = entry->id.sequence};
    const kv_group_id author = {(uint16_t)(rest.number % KV_GROUPS_MAX)};
    const bool moves_rows =
        elastic->receipt.value != 0 ||
        ((elastic->fences || elastic->moves) && kv_group_set_has(entry->destinations, author));
    if (!engine->leads || !kv_message_id_is_own(entry->id) || !moves_rows) {
        return;
    }
    if (kv_group_equal(author, engine->group)) {
        engine_on_maintenance(engine, &rest);
    } else {
        send_maintenance(engine, author, &rest);
    }
}

void engine_maybe_drive(struct engine *engine, const struct wire_directory *directory)
{
    const struct machine *machine = &engine->machine;
    struct engine_maintenance *state = &engine->maintenance;
    const bool drives =
        engine->leads && directory != NULL && directory->wanted.version + directory->moves > 0;
    if (machine->ops->drive == NULL || (!drives && !state->drives)) {
        return;
    }
    state->drives = drives;
    state->count = state->count < engine->now.us ? engine->now.us : state->count + 1;
    struct machine_maintenance maintenance = {.number = state->count * KV_GROUPS_MAX +
                                                        engine->group.value};
    state->at =
        machine->ops->drive(machine->state, drives ? directory : NULL, engine->now, &maintenance);
    if (maintenance.body.size == 0) {
        return;
    }
    kv_group_set groups = maintenance.destinations;
    const kv_group_id first = groups.bits == 0 ? maintenance.hinted : kv_group_set_take(&groups);
    if (kv_group_equal(first, engine->group)) {
        engine_on_maintenance(engine, &maintenance);
    } else {
        send_maintenance(engine, first, &maintenance);
    }
}
