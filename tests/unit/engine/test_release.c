/* SPDX-License-Identifier: Apache-2.0 */
/* Recorded answers are freed when their client closes, and all have one budget for the whole
 * group; no message runs twice because of that. [docs/internals/execution.md, X13, X14] */
#include <string.h>

#include "partition/engine/old_logs.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define SHORT_US 100000
#define MIB      ((size_t)1024 * 1024)

static kv_message_id id_of(uint64_t client, uint64_t sequence)
{
    return (kv_message_id){.session = {.registered = {.clock = {client}}}, .sequence = sequence};
}

static void order_with_floor_zero(struct together *together, kv_message_id id, unsigned group)
{
    struct kv_buffer body = {0};
    wire_command_encode(&together->command, &body);
    together_order_body(together, id, kv_group_set_of(group_of(group)), 0, kv_buffer_slice(&body));
    kv_buffer_close(&body);
}

static void put_bytes(struct together *together, kv_message_id id, kv_slice key, size_t size)
{
    uint8_t *bytes = kv_alloc_zero(size, 1);
    struct wire_command *command = command_begin(together, WIRE_OP_PUT);
    command->keys[command->key_count++] = key;
    command->values[command->value_count++] = kv_slice_of(bytes, size);
    order_with_floor_zero(together, id, 1);
    kv_free(bytes);
}

/* One transaction reads the key and counts its own executions. */
static void read_and_count(struct together *together, kv_message_id id, kv_slice key)
{
    struct wire_command *command = command_begin(together, WIRE_OP_TXN);
    command->keys[command->key_count++] = key;
    command->keys[command->key_count++] = together_key(1, 7);
    command->steps[0] = (struct wire_step){.kind = WIRE_STEP_GET, .key = 0};
    command->steps[1] = (struct wire_step){.kind = WIRE_STEP_INCR, .key = 1, .number = 1};
    command->branch_count[WIRE_BRANCH_THEN] = 2;
    order_with_floor_zero(together, id, 1);
}

static void close_client(struct together *together, uint64_t client)
{
    (void)command_begin(together, WIRE_OP_SESSION_CLOSE);
    order_with_floor_zero(together, id_of(client, 100), 0);
    run_for(together, SHORT_US);
}

/* The fixture would insist that a copy of a message gets the first one's answer. */
static void forget_answers(struct together *together)
{
    while (together->answer_count > 0) {
        kv_buffer_close(&together->answers[--together->answer_count].bytes);
    }
}

static size_t saved_bytes(struct together *together)
{
    struct kv_buffer saved = {0};
    engine_save(together_follower(together, 1)->engine, &saved);
    const size_t size = saved.size;
    kv_buffer_close(&saved);
    return size;
}

static enum engine_admission admission_of(struct together *together, kv_message_id id)
{
    struct engine_reply reply;
    return engine_admit(together_leader(together, 1)->engine, id, 0, &reply);
}

CASE(a_closed_client_leaves_no_values_and_its_messages_never_run_again)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    put_bytes(together, id_of(1, 1), together_key(1, 0), MIB);
    read_and_count(together, id_of(2, 1), together_key(1, 0));
    run_for(together, SHORT_US);
    assert_true(saved_bytes(together) > 2 * MIB);
    const uint32_t entries = together->logs[1].count;
    close_client(together, 1);
    assert_int_equal(together->logs[1].count, entries); /* Client 1 has only written. */
    close_client(together, 2);
    assert_true(saved_bytes(together) < 2 * MIB);
    assert_int_equal(admission_of(together, id_of(2, 1)), ENGINE_SESSION_UNKNOWN);
    forget_answers(together);
    read_and_count(together, id_of(2, 1), together_key(1, 0)); /* a late copy */
    run_for(together, SHORT_US);
    assert_string_equal(value_at(together, together_key(1, 7), 1), "1");
}

CASE(a_closed_client_that_left_many_small_records_is_released_too)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    for (uint64_t sequence = 1; sequence <= 20; sequence++) {
        put_bytes(together, id_of(1, sequence), together_key(1, 0), 1);
    }
    run_for(together, SHORT_US);
    assert_int_equal(admission_of(together, id_of(1, 1)), ENGINE_RECORDED);
    close_client(together, 1);
    assert_int_equal(admission_of(together, id_of(1, 1)), ENGINE_SESSION_UNKNOWN);
}

CASE(nothing_is_released_below_the_base)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE - 1);
    put_bytes(together, id_of(1, 1), together_key(1, 0), MIB);
    for (uint64_t client = 2; client < 40; client++) {
        read_and_count(together, id_of(client, 1), together_key(1, 0));
    }
    close_client(together, 2);
    assert_int_equal(admission_of(together, id_of(2, 1)), ENGINE_RECORDED);
    order_level(together, WIRE_LEVEL_BASE); /* This trims what an older version has left. */
    run_for(together, SHORT_US);
    assert_int_equal(admission_of(together, id_of(2, 1)), ENGINE_REFUSED);
}

/* The first read still waits for a vote when the trim comes, and loses its answer later. */
CASE(killed_clients_share_one_budget_and_the_youngest_keep_their_answers)
{
    struct together *together = *state;
    order_level(together, WIRE_LEVEL_BASE);
    put_bytes(together, id_of(1, 1), together_key(1, 0), MIB);
    put_bytes(together, id_of(1, 2), together_key(1, 1), MIB);
    order_borrow_two(together, id_of(2, 1), together_key(2, 0), 2, together_key(1, 1), 1);
    apply_all(together, together_leader(together, 2));
    for (uint64_t client = 3; client < 80; client++) {
        read_and_count(together, id_of(client, 1), together_key(1, 0));
        apply_all(together, together_leader(together, 1));
    }
    run_for(together, SHORT_US);
    together_restart(together, together_follower(together, 1));
    assert_true(saved_bytes(together) <= (size_t)KV_GROUP_RECORD_BYTES_MAX + 3 * MIB);
    assert_int_equal(verdict_of(together, id_of(2, 1)), WIRE_VERDICT_OK);
    assert_int_equal(admission_of(together, id_of(2, 1)), ENGINE_REFUSED);
    assert_int_equal(admission_of(together, id_of(3, 1)), ENGINE_REFUSED);
    assert_int_equal(admission_of(together, id_of(79, 1)), ENGINE_RECORDED);
    forget_answers(together);
    read_and_count(together, id_of(3, 1), together_key(1, 0)); /* a late copy */
    run_for(together, SHORT_US);
    assert_string_equal(value_at(together, together_key(1, 7), 1), "77");
}

CASE(a_state_with_a_small_answer_before_many_large_ones_can_be_loaded)
{
    struct together *together = *state;
    put_bytes(together, id_of(1, 1), together_key(1, 0), MIB);
    put_bytes(together, id_of(1, 2), together_key(1, 1), 100);
    read_and_count(together, id_of(2, 1), together_key(1, 1));
    for (uint64_t sequence = 2; sequence < 20; sequence++) {
        read_and_count(together, id_of(2, sequence), together_key(1, 0));
    }
    run_for(together, SHORT_US);
    together_restart(together, together_leader(together, 1));
    assert_int_equal(admission_of(together, id_of(2, 1)), ENGINE_RECORDED);
}

/* ---- Answers of up to 8 KiB ---- */

#define MEDIUM_BYTES 8000
#define SMALL_BYTES  450
#define PIPELINE     1000

/* Clients from `first` to `last` each leave a pipeline of transactions that read key 0. */
static void kill_clients(struct together *together, uint64_t first, uint64_t last)
{
    for (uint64_t client = first; client <= last; client++) {
        for (uint64_t sequence = 1; sequence <= PIPELINE; sequence++) {
            read_and_count(together, id_of(client, sequence), together_key(1, 0));
        }
        apply_all(together, together_leader(together, 1));
        apply_all(together, together_follower(together, 1));
        forget_answers(together);
    }
}

CASE(what_an_older_level_kept_is_trimmed_and_never_runs_again)
{
    struct together *together = *state;
    order_level(together, REPLAY_LEVEL_BOUNDS - 1);
    put_bytes(together, id_of(1, 1), together_key(1, 0), MEDIUM_BYTES);
    put_bytes(together, id_of(1, 2), together_key(1, 1), SMALL_BYTES);
    put_bytes(together, id_of(1, 3), together_key(1, 2), MIB);
    read_and_count(together, id_of(1, 4), together_key(1, 1));
    read_and_count(together, id_of(1, 5), together_key(1, 2));
    kill_clients(together, 2, 6);
    run_for(together, SHORT_US);
    assert_int_equal(admission_of(together, id_of(2, 1)), ENGINE_RECORDED);

    order_level(together, WIRE_LEVEL_BASE);
    run_for(together, SHORT_US);
    assert_true(saved_bytes(together) < (size_t)KV_GROUP_RECORD_BYTES_MAX / 2);
    together_restart(together, together_leader(together, 1));
    for (uint64_t sequence = 1; sequence <= 5; sequence++) { /* statuses, and the other sizes */
        assert_int_equal(admission_of(together, id_of(1, sequence)), ENGINE_RECORDED);
    }
    assert_int_equal(admission_of(together, id_of(6, 1)), ENGINE_RECORDED);
    assert_int_equal(admission_of(together, id_of(2, 1)), ENGINE_REFUSED);
    read_and_count(together, id_of(2, 1), together_key(1, 0)); /* a late copy */
    run_for(together, SHORT_US);
    assert_string_equal(value_at(together, together_key(1, 7), 1), "5002");
}

/* The leader has the vote before the trim. The follower gets it afterwards, and after a restart. */
CASE(replicas_agree_on_a_trim_that_one_of_them_meets_unfinished)
{
    struct together *together = *state;
    struct together_member *leader = together_leader(together, 1);
    order_level(together, WIRE_LEVEL_BASE);
    put_bytes(together, id_of(1, 1), together_key(1, 0), MEDIUM_BYTES);
    put_bytes(together, id_of(1, 2), together_key(1, 1), MEDIUM_BYTES);
    order_borrow_two(together, id_of(2, 1), together_key(2, 0), 2, together_key(1, 1), 1);
    kill_clients(together, 3, 7);
    apply_all(together, together_leader(together, 2));
    while (together->packet_count > 0) {
        if (together->packets[0].to == leader) {
            together_deliver(together, 0);
        }
        together_drop(together, 0);
    }
    assert_int_equal(engine_unfinished(leader->engine), 0);
    assert_int_equal(engine_unfinished(together_follower(together, 1)->engine), 1);
    together_restart(together, together_follower(together, 1));
    run_for(together, SHORT_US);
    assert_int_equal(admission_of(together, id_of(2, 1)), ENGINE_REFUSED);
    assert_int_equal(engine_digest(together_follower(together, 1)->engine),
                     engine_digest(leader->engine));
}

CASE(the_oracle_trims_its_answers_too)
{
    struct together *together = *state;
    struct together_member *leader = together_leader(together, 0);
    struct engine_reply reply;
    const uint64_t clients = 10;
    order_level(together, WIRE_LEVEL_BASE);
    for (uint64_t client = 1; client <= clients; client++) {
        for (uint64_t sequence = 1; sequence <= PIPELINE; sequence++) {
            struct wire_command *command = command_begin(together, WIRE_OP_WHERE);
            while (command->key_count < 700) {
                command->keys[command->key_count++] = together_key(1, 0);
            }
            order_with_floor_zero(together, id_of(client, sequence), 0);
        }
        run_for(together, 0);
        forget_answers(together);
    }
    assert_int_equal(engine_admit(leader->engine, id_of(1, 1), 0, &reply), ENGINE_REFUSED);
    assert_int_equal(engine_admit(leader->engine, id_of(clients, 1), 0, &reply), ENGINE_RECORDED);
    assert_in_range(reply.answer.size, SMALL_BYTES, MEDIUM_BYTES);
}

static int setup(void **state)
{
    static struct wire_directory directory;
    const int result = command_setup(state);
    wire_directory_found(&directory, TOGETHER_PARTITIONS);
    ((struct together *)*state)->directory = &directory;
    return result;
}

CASES_MAIN(setup, command_teardown)
