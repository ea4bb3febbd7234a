/* SPDX-License-Identifier: Apache-2.0 */
/* No call stays open for want of a CLOSE. [docs/internals/protocol/calls.md, G3] */
#include "multicast/wire/users.h"
#include "partition/calls/calls_callers.h"
#include "partition/calls/calls_closer.h"
#include "partition/engine/engine.h"
#include "partition/kv/kv_machine.h"
#include "tests/support/cases.h"

CASE(a_call_of_a_former_leader_is_closed_and_a_lost_close_is_repeated)
{
    static struct calls_closer closer;
    static const struct wire_directory directory = {.homes.tags = true};
    const kv_group_id group = {1};
    struct engine *engine = engine_new(group, kv_machine_new(group, 1), 0);
    struct machine_lead lead = {.engine = engine, .directory = &directory};
    struct calls_table table;
    struct wire_plan plan;
    (void)state;
    calls_table_init(&table);
    struct calls_tag *tag = calls_table_tag(&table, kv_slice_of_text("{t}"));
    calls_table_add(&table, tag, (kv_message_id){.sequence = 1}, (struct calls_call){0}, 0);

    assert_ptr_equal(calls_closer_next(&closer, &table, &lead, &plan), tag);
    assert_null(calls_closer_next(&closer, &table, &lead, &plan));
    lead.now = closer.sweep_at;
    assert_ptr_equal(calls_closer_next(&closer, &table, &lead, &plan), tag);

    calls_table_clear(&table);
    engine_destroy(&engine);
}

/* [G4] A CLOSE waits for a call for each thread. */
CASE(the_callers_of_a_slow_parallel_batch_are_awaited_briefly)
{
    static struct calls_closer closer;
    static struct calls_batch batch = {.plan = {.mode = TURNS_ORDER, .count = 5},
                                       .took_ns = 12000000,
                                       .work_ns = 50000000,
                                       .longest_ns = 10000000,
                                       .cores = 16,
                                       .ran_ahead = true};
    static const struct wire_directory directory = {.homes.tags = true};
    const kv_group_id group = {1};
    struct engine *engine = engine_new(group, kv_machine_new(group, 1), 0);
    struct machine_lead lead = {.engine = engine, .directory = &directory, .now = {1000}};
    struct calls_table table;
    struct wire_plan plan;
    calls_table_init(&table);
    batch.tag = kv_slice_of_text("{t}");
    struct calls_tag *tag = calls_table_tag(&table, batch.tag);
    for (uint32_t returned = 4; returned <= 5; returned++) {
        tag->closing.expected = 6;
        tag->closing.batches = 1;
        tag->closing.at = lead.now;
        calls_closer_learn(&closer, tag, &batch);
        calls_table_stir(&table, tag, true);
        assert_null(calls_closer_next(&closer, &table, &lead, &plan));
        tag->closing.batches = 0;
        tag->closing.expected += returned;
        calls_table_stir(&table, tag, true);
        if (returned < 5) {
            assert_null(calls_closer_next(&closer, &table, &lead, &plan));
            assert_int_equal(closer.sweep_at.us - lead.now.us, 2000);
            lead.now = closer.sweep_at;
        }
        assert_ptr_equal(calls_closer_next(&closer, &table, &lead, &plan), tag);
        calls_table_stir(&table, tag, false);
    }
    calls_table_clear(&table);
    engine_destroy(&engine);
}

static void raise_level(struct engine *engine, int level)
{
    struct engine_effects effects = {0};
    struct kv_buffer body = {0};
    wire_level_encode((struct wire_level){(uint16_t)level, {1}}, &body);
    struct wire_entry *entry = wire_entry_new(WIRE_ENTRY_CMD, kv_buffer_slice(&body));
    entry->id = wire_level_id((kv_clock){(uint64_t)level});
    engine_step(engine,
                &(struct engine_event){.kind = ENGINE_EVENT_DELIVER,
                                       .entry = entry,
                                       .timestamp = {{(uint64_t)level}, {1}}},
                &effects);
    wire_entry_drop(&entry);
    kv_buffer_close(&body);
    engine_effects_close(&effects);
}

/* The context has the state of each call's caller, by its sequence. */
static enum calls_caller caller_of(const void *callers, kv_message_id id)
{
    return ((const enum calls_caller *)callers)[id.sequence];
}

static void park(struct calls_table *table, struct calls_tag *tag, uint64_t count)
{
    for (uint64_t i = 0; i < count; i++) {
        const struct calls_call call = {.timestamp.clock = {i + 1}};
        calls_table_apply(
            table, tag, calls_table_add(table, tag, (kv_message_id){.sequence = i}, call, 9),
            &(struct calls_end){.verdict = CALLS_PARKED, .text = kv_slice_of_text("job")});
    }
}

/* Return whether the leader orders a WITHDRAW next, and put its value in *ret. */
static bool withdraws(struct calls_table *table, const struct machine_lead *lead,
                      const enum calls_caller *callers, struct kv_buffer *ret)
{
    static struct calls_closer closer = {.sweep_at = {UINT64_MAX}};
    struct wire_plan plan;
    calls_callers_mark(table, (struct calls_informant){caller_of, callers, .now = lead->now});
    struct calls_tag *tag = calls_closer_next(&closer, table, lead, &plan);
    if (tag == NULL || plan.count > 0) {
        return false;
    }
    kv_buffer_clear(ret);
    calls_callers_name(tag, lead->now, ret);
    return true;
}

/* [Q14, Q15, Q16] A WITHDRAW ends the calls whose callers have gone. */
CASE(a_call_without_a_caller_is_withdrawn_before_it_runs_and_passes_on_its_signal)
{
    static const struct wire_directory directory = {.homes.tags = true};
    enum calls_caller callers[] = {CALLS_CALLER_CUT_OFF, CALLS_CALLER_WAITS, CALLS_CALLER_GONE};
    struct engine *engine = engine_new((kv_group_id){1}, kv_machine_new((kv_group_id){1}, 1), 0);
    struct machine_lead lead = {.engine = engine, .directory = &directory, .now = {1}};
    struct calls_table table;
    struct kv_buffer named = {0};
    calls_table_init(&table);
    struct calls_tag *tag = calls_table_tag(&table, kv_slice_of_text("{t}"));
    park(&table, tag, 3);
    raise_level(engine, WIRE_LEVEL_BASE - 1);
    assert_false(withdraws(&table, &lead, callers, &named));
    raise_level(engine, WIRE_LEVEL_BASE);

    callers[0] = CALLS_CALLER_WAITS;
    assert_true(withdraws(&table, &lead, callers, &named));
    assert_false(withdraws(&table, &lead, callers, &named));
    lead.now.us += 1000000;
    tag->closing.batches = 1; /* The WITHDRAW may wait behind it. */
    assert_false(withdraws(&table, &lead, callers, &named));
    tag->closing.batches = 0;
    assert_true(withdraws(&table, &lead, callers, &named));
    calls_callers_withdraw(&table, tag, kv_buffer_slice(&named));
    calls_callers_withdraw(&table, tag, kv_buffer_slice(&named));
    const struct calls_entry *ended = calls_table_next_ended(&table);
    assert_true(ended->id.sequence == 2 && ended->verdict == WIRE_VERDICT_STALE);
    assert_true(table.parked == 2 && table.waiting == 2);

    callers[0] = CALLS_CALLER_CUT_OFF;
    assert_false(withdraws(&table, &lead, callers, &named));
    calls_table_apply(&table, tag, TAILQ_FIRST(&tag->entries),
                      &(struct calls_end){.verdict = CALLS_PUT_OFF});
    calls_table_stir(&table, tag, true);
    assert_true(withdraws(&table, &lead, callers, &named));
    calls_callers_withdraw(&table, tag, kv_buffer_slice(&named));
    assert_int_equal(calls_table_next_ended(&table)->id.sequence, 0);
    assert_true(table.parked == 0 && tag->open == 1);

    kv_buffer_close(&named);
    calls_table_clear(&table);
    engine_destroy(&engine);
}

/* [Q17] A new leader first waits for the callers. */
CASE(a_new_leader_runs_no_call_of_a_tag_until_it_knows_who_still_waits)
{
    static const struct wire_directory directory = {.homes.tags = true};
    static struct calls_closer closer = {.sweep_at = {UINT64_MAX}};
    struct engine *engine = engine_new((kv_group_id){1}, kv_machine_new((kv_group_id){1}, 1), 0);
    const struct machine_lead lead = {.engine = engine, .directory = &directory, .now = {1}};
    raise_level(engine, WIRE_LEVEL_BASE);
    for (int is_back = 0; is_back <= 1; is_back++) {
        enum calls_caller callers[] = {CALLS_CALLER_EXPECTED, CALLS_CALLER_WAITS};
        const struct calls_informant informant = {caller_of, callers, .now = lead.now};
        struct calls_table table;
        struct wire_plan plan;
        calls_table_init(&table);
        struct calls_tag *tag = calls_table_tag(&table, kv_slice_of_text("{t}"));
        park(&table, tag, 2);
        tag->closing.expected = 1;
        calls_table_stir(&table, tag, true);
        calls_callers_mark(&table, informant);
        assert_null(calls_closer_next(&closer, &table, &lead, &plan));

        callers[0] = is_back ? CALLS_CALLER_WAITS : CALLS_CALLER_CUT_OFF;
        calls_callers_mark(&table, informant);
        assert_ptr_equal(calls_closer_next(&closer, &table, &lead, &plan), tag);
        assert_int_equal(plan.count > 0, is_back); /* a CLOSE, or else a WITHDRAW */
        calls_table_clear(&table);
    }
    engine_destroy(&engine);
}

/* Older nodes would run the large batches serially. */
CASE(calls_run_ahead_in_the_mode_auto)
{
    static struct calls_closer closer;
    static const struct wire_directory directory = {.homes.tags = true};
    const kv_group_id group = {1};
    struct engine *engine = engine_new(group, kv_machine_new(group, 1), 0);
    struct machine_lead lead = {.engine = engine, .directory = &directory};
    struct calls_table table;
    struct wire_plan plan;
    calls_table_init(&table);
    struct calls_tag *tag = calls_table_tag(&table, kv_slice_of_text("{t}"));
    calls_table_add(&table, tag, (kv_message_id){.sequence = 1}, (struct calls_call){0}, 0);
    lead.now = closer.sweep_at;
    assert_ptr_equal(calls_closer_next(&closer, &table, &lead, &plan), tag);
    assert_true(plan.mode == TURNS_ORDER && plan.width > 1);
    calls_table_clear(&table);
    engine_destroy(&engine);
}

/* [Q9] A session from before the first user may seem to belong to any user. */
CASE(only_a_later_revocation_ends_a_call_from_before_a_restart)
{
    struct wire_user user = {.role = WIRE_USER_READER};
    const struct wire_users users = {.version = 1, .count = 1, .at = &user};
    const kv_message_id id = {.session.registered.clock.value = 1, .sequence = 1};
    struct calls_table table;
    (void)state;
    calls_table_init(&table);
    table.users = &users;
    table.users_at.value = 30;
    struct calls_tag *tag = calls_table_tag(&table, kv_slice_of_text("{t}"));
    calls_table_add(&table, tag, id, (struct calls_call){.timestamp.clock.value = 20}, 100);

    assert_false(calls_table_has_revoked(&table, tag));
    user = (struct wire_user){.role = WIRE_USER_NONE, .since_us = 19};
    assert_false(calls_table_has_revoked(&table, tag));
    user.since_us = 21;
    assert_true(calls_table_has_revoked(&table, tag));

    calls_table_clear(&table);
}

CASES_MAIN(NULL, NULL)
