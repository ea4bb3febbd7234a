/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of how a cluster's engines handle vetoed and passed messages. [isolation.md, I8 to I11,
 * I16] */
/* Tests E12 of engine.h. */
#include "partition/command/footprint.h"
#include "partition/engine/old_logs.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define SHORT_US 100000
#define MIB      ((size_t)1024 * 1024)

#define A        together_key(1, 0)
#define B        together_key(2, 0)

static uint32_t votes_from(const struct together *together, unsigned group)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < together->packet_count; i++) {
        const struct wire_message *message = &together->packets[i].message;
        count +=
            message->kind == WIRE_MESSAGE_SIGNAL && message->as.signal.speaker.group.value == group;
    }
    return count;
}

CASE(a_vetoed_command_holds_no_key_and_runs_nowhere)
{
    struct together *together = *state;
    order_put_two(together, command_id(1, 1), A, 1, B, 2, "vetoed");
    together_veto(together, 1);
    order_put(together, command_id(2, 1), A, 1, "later");
    apply_all(together, together_leader(together, 1));
    assert_int_equal(verdict_of(together, command_id(1, 1)), WIRE_VERDICT_DEFERRED);
    assert_int_equal(verdict_of(together, command_id(2, 1)), WIRE_VERDICT_OK);
    assert_int_equal(votes_from(together, 1), 0);

    run_for(together, SHORT_US);
    assert_int_equal(engine_unfinished(together_leader(together, 2)->engine), 1);
    together_restart(together, together_leader(together, 1));
    together_resolve(together, 1, command_id(1, 1));
    together_settle(together);
    assert_string_equal(value_at(together, A, 1), "later");
    assert_string_equal(value_at(together, B, 2), "");
}

CASE(an_owner_that_vetoes_a_borrow_answers_at_once)
{
    struct together *together = *state;
    order_borrow_two(together, command_id(1, 1), A, 1, B, 2);
    together_veto(together, 1);
    apply_all(together, together_leader(together, 1));
    assert_int_equal(engine_unfinished(together_leader(together, 1)->engine), 0);
    together_resolve(together, 1, command_id(1, 1));
    together_settle(together);
    assert_int_equal(verdict_of(together, command_id(1, 1)), WIRE_VERDICT_DEFERRED);
}

CASE(a_vetoed_lock_is_held_nowhere)
{
    struct together *together = *state;
    (void)order_lock_two(together, command_id(1, 1), A, 1, B, 2);
    together_veto(together, 1);
    together_resolve(together, 1, command_id(1, 1));
    order_put_two(together, command_id(2, 1), A, 1, B, 2, "free");
    run_for(together, SHORT_US);
    assert_int_equal(verdict_of(together, command_id(1, 1)), WIRE_VERDICT_DEFERRED);
    assert_int_equal(verdict_of(together, command_id(2, 1)), WIRE_VERDICT_OK);
}

CASE(a_vetoed_revoke_is_sent_again_under_another_id)
{
    struct together *together = *state;
    const kv_timestamp token = order_lock_two(together, command_id(1, 1), A, 1, B, 2);
    run_for(together, SHORT_US);
    order_about(together, command_id(2, 1), WIRE_OP_UNLOCK, token);
    apply_all(together, together_leader(together, 0));
    together_tick(together, together_leader(together, 0));
    const kv_message_id revoke = together->messages[together->message_count - 1]->id;
    assert_true(kv_message_id_is_own(revoke));
    together_veto(together, 1);
    together_resolve(together, 1, revoke);
    order_put_two(together, command_id(3, 1), A, 1, B, 2, "free");
    run_for(together, SHORT_US);
    assert_string_equal(value_at(together, B, 2), "free");
}

/* Clients that registered between the two BIRTHs do not know the partition either.
 * [elastic.md, B8] */
CASE(each_birth_shuts_out_the_clients_before_it)
{
    struct together *together = *state;
    struct engine_reply reply;
    kv_message_id client = command_id(1, 1);
    order_level(together, REPLAY_LEVEL_OFFERS);
    for (int birth = 0; birth < 2; birth++) {
        client.session.registered = (kv_timestamp){{together->clock += 10}, {0}};
        const kv_message_id id = {{{{together->clock}, {3}}}, 1, KV_ATTEMPT_OWN};
        assert_int_equal(engine_look_up(together_leader(together, 3)->engine, client, 0, &reply),
                         ENGINE_ADMIT);
        wire_command_begin_passage(&together->command, WIRE_OP_BIRTH,
                                   (struct wire_passage){.to = {3}});
        order(together, id);
        together_veto(together, 0);
        together_resolve(together, 0, id);
        run_for(together, SHORT_US);
        assert_int_equal(engine_look_up(together_leader(together, 3)->engine, client, 0, &reply),
                         ENGINE_SESSION_UNKNOWN);
    }
}

static void order_with_floor_zero(struct together *together, uint64_t sequence)
{
    struct kv_buffer body = {0};
    const kv_group_set to =
        together->command.owner_count == 0
            ? kv_group_set_of(group_of(1))
            : wire_command_destinations(&together->command, TOGETHER_PARTITIONS);
    wire_command_encode(&together->command, &body);
    together_order_body(together, command_id(sequence, 1), to, 0, kv_buffer_slice(&body));
    kv_buffer_close(&body);
}

static void put_mebibyte(struct together *together, uint64_t sequence, kv_slice key)
{
    uint8_t *bytes = kv_alloc_zero(MIB, 1);
    struct wire_command *command = command_begin(together, WIRE_OP_PUT);
    command->keys[command->key_count++] = key;
    command->values[command->value_count++] = kv_slice_of(bytes, MIB);
    order_with_floor_zero(together, sequence);
    kv_free(bytes);
}

/* The borrow has the smaller timestamp, is delivered later, and ends after the other read at one
 * replica only. Both replicas must agree on how long each answer is kept. */
CASE(large_answers_age_in_the_order_of_delivery)
{
    struct together *together = *state;
    put_mebibyte(together, 1, A);
    put_mebibyte(together, 2, together_key(1, 1));
    run_for(together, SHORT_US);
    struct wire_command *command = command_begin(together, WIRE_OP_MGET);
    const bool a_first = kv_slice_compare(A, B) < 0;
    command_add_key(command, a_first ? A : B, a_first ? 1 : 2);
    command_add_key(command, a_first ? B : A, a_first ? 2 : 1);
    command->policy = WIRE_POLICY_BORROW;
    command->target = group_of(1);
    order_with_floor_zero(together, 3);
    command_begin(together, WIRE_OP_GET)->keys[0] = together_key(1, 1);
    together->command.key_count = 1;
    order_with_floor_zero(together, 4);
    together_pass(together, 1);
    apply_all(together, together_follower(together, 1));
    together_restart(together, together_follower(together, 1));
    run_for(together, SHORT_US);

    struct engine_reply reply;
    const struct engine *engine = together_follower(together, 1)->engine;
    for (uint64_t sequence = 5;
         engine_look_up(engine, command_id(4, 1), 0, &reply) == ENGINE_RECORDED; sequence++) {
        assert_true(sequence < 40);
        command_begin(together, WIRE_OP_GET)->keys[0] = A;
        together->command.key_count = 1;
        order_with_floor_zero(together, sequence);
        run_for(together, SHORT_US);
    }
    assert_int_equal(engine_look_up(engine, command_id(3, 1), 0, &reply), ENGINE_RECORDED);
}

CASES_MAIN(command_setup, command_teardown)
