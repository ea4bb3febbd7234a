/* SPDX-License-Identifier: Apache-2.0 */
/* engine_tentative: sends a group's vote on a spanning command before the command is delivered.
 * Such a tentative vote counts as the vote only if the command is then delivered with the timestamp
 * that it names [multicast.md, rule 42]. */
#include "partition/engine/engine_tentative.h"

#include "multicast/base/assert.h"
#include "partition/engine/engine_internal.h"
#include "partition/engine/old_logs.h"

static bool is_for(const struct engine_tentative_vote *vote, const struct engine_run *run)
{
    return kv_message_id_equal(vote->id, run->id) &&
           kv_timestamp_compare(vote->timestamp, run->timestamp) == 0;
}

/* Return whether the command would be granted as soon as it is delivered, and needs only a plain
 * exchange of votes. Only then can its vote be computed in advance. */
static bool opens_free(struct engine *engine, const struct engine_event *event)
{
    const struct wire_entry *entry = event->entry;
    const struct machine_footprint *footprint = &engine->footprint;
    const struct engine_session *session =
        engine_session_find(&engine->sessions, entry->id.session);
    const struct machine_context context = {.group = engine->group,
                                            .destinations = entry->destinations,
                                            .timestamp = event->timestamp,
                                            .id = entry->id,
                                            .floor = entry->floor,
                                            .time_us = engine->clock.now_us,
                                            .has_wait_queue =
                                                engine->level.number >= REPLAY_LEVEL_WAIT_QUEUE,
                                            .dated = engine->level.number >= WIRE_LEVEL_LIFETIMES};
    struct engine_record *record;
    if (session == NULL || engine->gate.closed ||
        kv_group_set_has(entry->destinations, KV_GROUP_ORACLE) ||
        engine_judge(&engine->sessions, session, entry->id, entry->floor, &record) !=
            ENGINE_JUDGED_EXECUTE ||
        !engine_open(engine, wire_entry_body(entry), &context)) {
        return false;
    }
    return footprint->tells.bits != 0 && footprint->token.clock.value == 0 &&
           !footprint->elastic.fences && !footprint->elastic.frozen && engine_queue_is_free(engine);
}

void engine_tentative_say(struct engine *engine, const struct engine_event *event)
{
    const struct machine *machine = &engine->machine;
    /* Only an OK is sent tentatively. A rejection carries location hints, which may differ by the
     * time of the command's grant. */
    if (!opens_free(engine, event) || machine->ops->vote(machine->state) != WIRE_VERDICT_OK) {
        return;
    }
    for (kv_group_set left = engine->footprint.tells; left.bits != 0;) {
        const kv_group_id group = kv_group_set_take(&left);
        struct engine_tentative_vote *said = &engine->tentative_votes.said[group.value];
        kv_buffer_clear(&said->payload);
        machine->ops->payload(machine->state, group, &said->payload);
        if (said->payload.size > WIRE_FORECAST_BYTES_MAX) {
            kv_buffer_close(&said->payload);
            said->timestamp = (kv_timestamp){0};
            continue;
        }
        said->id = event->entry->id;
        said->timestamp = event->timestamp;
        engine_emit_send(engine)->message =
            (struct wire_message){.kind = WIRE_MESSAGE_FORECAST,
                                  .group = group,
                                  .as.forecast = {.id = said->id,
                                                  .timestamp = said->timestamp,
                                                  .payload = kv_buffer_slice(&said->payload)}};
    }
}

bool engine_tentative_was_said(const struct engine *engine, const struct engine_run *run,
                               const struct engine_owed *owed)
{
    const struct engine_tentative_vote *said = &engine->tentative_votes.said[owed->group.value];
    if (!is_for(said, run)) {
        return false;
    }
    /* The real vote must equal the tentative vote, except that its payload may be empty: a snapshot
     * may have raised the feature level meanwhile, and at the higher level a plain OK has no
     * payload. */
    const bool same = owed->payload.size == 0 || kv_slice_equal(kv_buffer_slice(&said->payload),
                                                                kv_buffer_slice(&owed->payload));
    KV_ASSERT((owed->verdict == WIRE_VERDICT_OK && same) || engine_status(engine) != STATUS_OK);
    return true;
}

void engine_tentative_redeem(struct engine *engine, struct engine_run *run)
{
    for (uint32_t i = 0; i < run->signal_count; i++) {
        struct engine_signal *signal = &run->signals[i];
        const struct engine_tentative_vote *heard =
            &engine->tentative_votes.heard[signal->group.value];
        if (is_for(heard, run)) {
            engine_signal_take(signal, WIRE_VERDICT_OK, kv_buffer_slice(&heard->payload));
            engine_maybe_append(engine, run, signal);
        }
    }
}

void engine_tentative_hear(struct engine *engine, const struct wire_forecast *heard)
{
    struct engine_tentative_vote *kept = &engine->tentative_votes.heard[heard->speaker.group.value];
    struct engine_run *run = engine_run_find(engine, heard->id);
    if (kv_timestamp_compare(kept->timestamp, engine->cursor) > 0) {
        /* Only one tentative vote from each group is kept, and this group lags, so it has not used
         * the previous one yet. Ask for that one again as an ordinary vote, so that its command
         * need not wait for a retry. */
        engine_send_request(engine, kept->id, heard->speaker.group);
    }
    kept->id = heard->id;
    kept->timestamp = heard->timestamp;
    kv_buffer_clear(&kept->payload);
    kv_buffer_append(&kept->payload, heard->payload.data, heard->payload.size);
    if (run != NULL && run->state != ENGINE_RUN_EXPECTED) {
        engine_tentative_redeem(engine, run);
        engine_run_maybe_finish(engine, run);
    }
}

void engine_tentative_close(struct engine_tentative_votes *tentative_votes)
{
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        kv_buffer_close(&tentative_votes->said[group].payload);
        kv_buffer_close(&tentative_votes->heard[group].payload);
    }
}
