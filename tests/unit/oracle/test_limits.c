/* SPDX-License-Identifier: Apache-2.0 */
/* The oracle's bounds, and what it refuses: commands from the wrong sender, maps that cannot
 * follow, the leases of other users, and damage in the rarer sections of its state. */
#include <string.h>

#include "oracle/core/oracle_internal.h"
#include "partition/command/footprint.h"
#include "tests/support/cases.h"
#include "tests/support/fixture.h"

#define PARTITIONS 2

static struct machine machine;
static struct oracle_machine *oracle;
static struct machine_context context;
static struct wire_command command;
static struct wire_answer answer;
static struct kv_buffer body;

static int setup(void **state)
{
    (void)state;
    machine = oracle_machine_new(PARTITIONS, 0);
    oracle = machine.state;
    context = (struct machine_context){.has_wait_queue = true, .level = WIRE_VERSION};
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    machine.ops->destroy(machine.state);
    kv_buffer_close(&body);
    return 0;
}

static bool open_as(kv_message_id id)
{
    static struct machine_footprint footprint;
    kv_buffer_clear(&body);
    wire_command_encode(&command, &body);
    context.id = id;
    context.timestamp.clock.value++;
    context.destinations = wire_command_destinations(&command, PARTITIONS);
    context.destinations.bits |= kv_group_set_of(KV_GROUP_ORACLE).bits;
    return machine.ops->open(machine.state, &context, kv_buffer_slice(&body), &footprint);
}

static enum wire_verdict run_as(kv_message_id id)
{
    assert_true(open_as(id));
    if (kv_group_set_count(context.destinations) > 1) {
        assert_int_equal(machine.ops->vote(machine.state), WIRE_VERDICT_OK);
    }
    wire_answer_begin(&answer, WIRE_VERDICT_OK);
    (void)machine.ops->execute(machine.state, NULL, 0, &answer);
    return answer.verdict;
}

static void begin_lock(void)
{
    wire_command_begin(&command, WIRE_OP_LOCK);
    command.ttl_ms = 1000;
    command.shared = true;
    command.keys[command.key_count++] = kv_slice_of_text("k");
    command.owners[command.owner_count++] = 1;
}

static void begin_exec(const char *key, size_t value_size)
{
    static const uint8_t value[KV_VALUE_BYTES_MAX];
    wire_command_begin(&command, WIRE_OP_PUT);
    command.exec = true;
    command.keys[command.key_count++] = kv_slice_of_text(key);
    command.values[command.value_count++] = kv_slice_of(value, value_size);
}

CASE(a_command_needs_the_right_kind_of_sender)
{
    begin_lock();
    assert_true(open_as(fixture_id(7, 1, 1)));
    assert_false(open_as(fixture_id(0, 1, 1)));
    command.op = WIRE_OP_REVOKE;
    command.ttl_ms = 0;
    command.shared = false;
    command.token.clock.value = 1;
    assert_true(open_as(fixture_id(7, 1, KV_ATTEMPT_OWN)));
    assert_false(open_as(fixture_id(7, 1, 1)));
    wire_command_begin(&command, WIRE_OP_SESSION_OPEN);
    assert_true(open_as(fixture_id(0, 1, 1)));
    assert_false(open_as(fixture_id(7, 1, 1)));
}

/* Return how many such commands join the wait queue before it is full. Other keys must still
 * pass. */
static uint64_t fill_wait_queue(size_t value_size)
{
    uint64_t count = 0;
    begin_exec("k", value_size);
    while (open_as(fixture_id(7, count + 1, 1)) && !machine.ops->full(machine.state)) {
        assert_true(oracle_wait_queue_join(oracle));
        assert_false(oracle_wait_queue_join(oracle));
        count++;
        assert_true(count <= ORACLE_WAITERS_MAX && count * value_size <= ORACLE_WAITER_BYTES_MAX);
    }
    begin_exec("l", value_size);
    assert_true(open_as(fixture_id(8, 1, 1)));
    assert_false(machine.ops->full(machine.state));
    return count;
}

CASE(the_line_is_bounded_in_waiters)
{
    assert_int_equal(fill_wait_queue(1), ORACLE_WAITERS_MAX);
}

CASE(the_line_is_bounded_in_bytes)
{
    const uint64_t count = fill_wait_queue(KV_VALUE_BYTES_MAX);
    assert_int_equal(count, ORACLE_WAITER_BYTES_MAX / body.size);
}

CASE(the_commands_that_the_oracle_runs_are_bounded_in_bytes)
{
    begin_exec("k", KV_VALUE_BYTES_MAX);
    for (uint64_t count = 1; count * KV_VALUE_BYTES_MAX < (uint64_t)ORACLE_EXEC_BYTES_MAX;
         count++) {
        assert_false(machine.ops->full(machine.state));
        (void)run_as(fixture_id(7, count, 1));
    }
    assert_true(machine.ops->full(machine.state));
}

/* Each dispatch needs an id of its own, and the attempt has only so many bits. */
CASE(a_waiter_that_is_always_refused_is_sent_back_to_its_client)
{
    const kv_message_id id = fixture_id(7, 1, 1);
    (void)state;
    begin_lock();
    assert_true(open_as(id) && oracle_wait_queue_join(oracle));
    for (uint32_t left = ORACLE_WAITER_DISPATCHES_MAX; left > 0; left--) {
        enum wire_verdict verdict = WIRE_VERDICT_PINNED;
        assert_int_equal(oracle_wait_queue_on_dispatch(
                             oracle, oracle_wait_queue_find(&oracle->wait_queue, id), &verdict),
                         left > 1 ? MACHINE_PENDING : MACHINE_DONE);
        assert_int_equal(verdict, left > 1 ? WIRE_VERDICT_PINNED : WIRE_VERDICT_DEFERRED);
    }
    assert_null(oracle_wait_queue_find(&oracle->wait_queue, id));
}

/* [T10] So many locks and withdrawals share some hash buckets, and exceed what is remembered. */
CASE(a_withdrawal_ends_no_other_lock)
{
    const uint64_t locks = 64;
    (void)state;
    for (uint64_t i = 1; i <= ORACLE_IDS_MAX; i++) {
        const kv_message_id ids[] = {fixture_id(7, i + 1, 1), fixture_id(7 + i, 1, 1)};
        for (size_t k = 0; k < 2; k++) {
            begin_lock();
            if (i > locks) {
                wire_command_begin(&command, WIRE_OP_UNLOCK);
                command.token = ids[k].session.registered;
                command.number = (int64_t)ids[k].sequence;
            }
            (void)run_as(ids[k]);
        }
    }
    assert_int_equal(HASH_COUNT(oracle->wait_queue.withdrawals.oldest), ORACLE_IDS_MAX);
    assert_int_equal(HASH_COUNT(oracle->leases.by_token), 2 * locks);
    for (const struct oracle_lease *lease = oracle->leases.by_token; lease != NULL;
         lease = lease->hh.next) {
        assert_null(lease->ending);
    }
}

CASE(a_user_sees_only_its_own_leases)
{
    for (uint64_t user = 1; user <= 2; user++) {
        wire_command_begin(&command, WIRE_OP_SESSION_BEGIN);
        command.ttl_ms = 1000;
        assert_int_equal(run_as(fixture_id(WIRE_USER_NUMBERS + user, 1, 1)), WIRE_VERDICT_OK);
    }
    const uint32_t rows_by_user[] = {2, 1, 1, 0};
    for (int64_t user = 0; user < 4; user++) {
        wire_command_begin(&oracle->command, WIRE_OP_SESSIONS);
        oracle->command.limit = KV_SCAN_ROWS_MAX;
        oracle->command.number = user;
        wire_answer_begin(&answer, WIRE_VERDICT_OK);
        oracle_lease_read(oracle, &answer);
        assert_int_equal(answer.row_count, rows_by_user[user]);
    }
}

/* Replicas execute changes of different keys in different orders, and must keep the same ones. */
CASE(the_history_of_moves_keeps_the_newest_in_any_order)
{
    const uint64_t count = 2 * ORACLE_HISTORY_MAX + 1;
    (void)state;
    for (uint64_t i = 1; i <= count; i++) {
        oracle_remember(&oracle->places, &(struct oracle_change){.version.clock = {2 * i % count}});
    }
    for (uint32_t i = 0; i < ORACLE_HISTORY_MAX; i++) {
        assert_int_equal(oracle_change_at(&oracle->places, i)->version.clock.value,
                         count - ORACLE_HISTORY_MAX + i);
    }
}

/* Propose the first map, whose only node is the one voter of each group. */
static enum wire_verdict propose_map(uint32_t founded, uint16_t voter, size_t bytes_cut)
{
    static struct wire_directory map;
    struct kv_buffer bytes = {0};
    wire_directory_found(&map, founded);
    map.wanted.version = 1;
    map.wanted.nodes[1].state = WIRE_NODE_IN;
    strcpy(map.wanted.nodes[1].endpoint, "tcp://node:1");
    for (uint32_t g = 0; g <= founded; g++) {
        map.wanted.voters[g] = (struct wire_config){.count = 1, .members = {{{voter}, true}}};
        map.wanted.founders[g] = map.wanted.voters[g];
    }
    wire_directory_encode(&map, &bytes);
    oracle->command.values = oracle->command.fixed.values;
    oracle->command.values[0] = kv_slice_of(bytes.data, bytes.size - bytes_cut);
    oracle->context.timestamp.clock.value = 1;
    const enum wire_verdict verdict = oracle_directory_change(oracle);
    kv_buffer_close(&bytes);
    return verdict;
}

CASE(a_map_that_is_cut_foreign_or_names_an_unknown_voter_is_refused)
{
    assert_int_equal(propose_map(PARTITIONS, 1, 1), WIRE_VERDICT_UNSUPPORTED);
    assert_int_equal(propose_map(PARTITIONS + 1, 1, 0), WIRE_VERDICT_MISMATCH);
    assert_int_equal(propose_map(PARTITIONS, 2, 0), WIRE_VERDICT_UNSUPPORTED);
    assert_int_equal(propose_map(PARTITIONS, 1, 0), WIRE_VERDICT_OK);
}

static void make_rare_sections(void)
{
    const struct wire_user user = {.name = kv_slice_of_text("ann"), .role = WIRE_USER_WRITER};
    wire_user_change_encode(WIRE_USER_SET, &user, &body);
    assert_int_equal(wire_users_change(&oracle->users, kv_buffer_slice(&body)), STATUS_OK);
    for (uint64_t sequence = 1; sequence <= 2; sequence++) {
        begin_exec("pinned", 1);
        (void)run_as(fixture_id(1, sequence, 1));
        begin_lock();
        assert_int_equal(run_as(fixture_id(2, sequence, 1)), WIRE_VERDICT_OK);
    }
    for (uint64_t sequence = 1; sequence <= 2; sequence++) {
        assert_true(open_as(fixture_id(3, sequence, 1)) && oracle_wait_queue_join(oracle));
    }
    oracle->wait_queue.is_saved = true;
    oracle->backup_us = 1;
}

/* Return whether the bytes are loaded. Nothing of them may then be dropped or made up. */
static bool try_load(kv_slice bytes)
{
    if (machine.ops->load(machine.state, bytes, /* bases */ NULL) != STATUS_OK) {
        return false;
    }
    kv_buffer_clear(&body);
    machine.ops->save(machine.state, /* rows */ true, &body);
    assert_int_equal(body.size, bytes.size);
    return true;
}

/* The states of `kvsim --damage` have no users, no backup, and few waiters. */
CASE(damage_to_any_byte_of_the_rare_sections_is_refused_or_harmless)
{
    struct kv_buffer saved = {0};
    (void)state;
    make_rare_sections();
    machine.ops->save(machine.state, /* rows */ true, &saved);
    for (size_t at = 0; at < saved.size; at++) {
        const uint8_t right = saved.data[at];
        (void)try_load(kv_slice_of(saved.data, at));
        for (uint32_t value = 0; value <= UINT8_MAX; value += value < 16 ? 1 : 16) {
            saved.data[at] = (uint8_t)(right ^ value);
            (void)try_load(kv_buffer_slice(&saved));
        }
        saved.data[at] = right;
    }
    assert_true(try_load(kv_buffer_slice(&saved)));
    kv_buffer_append(&saved, "", 1);
    assert_false(try_load(kv_buffer_slice(&saved)));
    kv_buffer_close(&saved);
}

/* Each case follows a sound split of bucket 0. The home of the even buckets is partition 1. */
CASE(a_saved_split_must_lead_from_its_home_to_another_partition)
{
    static const uint8_t edge[KV_KEY_BYTES_MAX + 1];
    static const struct {
        uint16_t bucket;
        uint8_t from, to;
        uint16_t edge_size;
    } cases[] = {
        {2, 1, 2, 1}, {0, 1, 2, 1},          {KV_BUCKETS, 1, 2, 1},     {2, 2, 1, 1},
        {2, 1, 1, 1}, {2, 1, 0, 1},          {2, 1, PARTITIONS + 1, 1}, {2, 1, KV_GROUPS_MAX, 1},
        {2, 1, 2, 0}, {2, 1, 2, sizeof edge}};
    struct kv_buffer saved = {0};
    (void)state;
    assert_int_equal(propose_map(PARTITIONS, 1, 0), WIRE_VERDICT_OK);
    for (uint32_t bucket = 0; bucket <= 2; bucket += 2) {
        const struct wire_passage passage = {.bucket = bucket, .from = {1}, .to = {2}};
        placement_splits_set(&oracle->splits, passage,
                             kv_slice_of_text(bucket == 0 ? "1st" : "2nd"));
    }
    machine.ops->save(machine.state, /* rows */ true, &saved);
    const uint8_t *begin = (uint8_t *)memmem(saved.data, saved.size, "1st", 3) + 3;
    const uint8_t *end = (uint8_t *)memmem(saved.data, saved.size, "2nd", 3) + 3;
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        struct kv_buffer copy = {0};
        kv_buffer_append(&copy, saved.data, (size_t)(begin - saved.data));
        kv_le_write_u16(&copy, cases[i].bucket);
        kv_le_write_u8(&copy, cases[i].from);
        kv_le_write_u8(&copy, cases[i].to);
        kv_le_write_u16(&copy, cases[i].edge_size);
        kv_buffer_append(&copy, edge, cases[i].edge_size);
        kv_buffer_append(&copy, end, saved.size - (size_t)(end - saved.data));
        assert_int_equal(try_load(kv_buffer_slice(&copy)), i == 0);
        kv_buffer_close(&copy);
    }
    kv_buffer_close(&saved);
}

CASES_MAIN(setup, teardown)
