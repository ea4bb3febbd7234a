/* SPDX-License-Identifier: Apache-2.0 */
/* Reads and watches while commands wait for a lock and later ones overtake them.
 * [docs/internals/protocol/placement.md, RD2, RD3; docs/internals/protocol/lock-waits-old.md, L8,
 * L9] */
#include <stdio.h>
#include <string.h>

#include "partition/command/footprint.h"
#include "partition/engine/old_logs.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define SHORT_US 100000

/* The next message of the one client. */
static kv_message_id next(const struct together *together)
{
    return command_id(together->message_count + 1, 1);
}

static void unlock(struct together *together, kv_timestamp token)
{
    order_about(together, next(together), WIRE_OP_UNLOCK, token);
    run_for(together, SHORT_US);
}

static uint32_t read_two(struct together *together, kv_slice first, kv_slice second)
{
    struct wire_command *command = command_begin(together, WIRE_OP_MGET);
    command->keys[command->key_count++] = first;
    command->keys[command->key_count++] = second;
    return together_read(together, group_of(1));
}

static uint32_t scan(struct together *together, unsigned at, const char *from, const char *to)
{
    struct wire_command *command = command_begin(together, WIRE_OP_SCAN);
    command->keys[command->key_count++] = kv_slice_of_text(from);
    command->keys[command->key_count++] = kv_slice_of_text(to);
    command->limit = 10;
    return together_read(together, group_of(at));
}

/* The values that the watcher of a partition has seen for a key, each followed by a space. */
static const char *watched(const struct together *together, unsigned at, kv_slice key)
{
    static char text[128];
    kv_slice seen = kv_buffer_slice(&together->watchers[at].seen);
    struct wire_change change;
    text[0] = '\0';
    while (wire_changes_take(&seen, &change)) {
        const size_t used = strlen(text);
        if (kv_slice_equal(change.key, key)) {
            (void)snprintf(text + used, sizeof text - used, "%.*s ", (int)change.value.size,
                           (const char *)change.value.data);
        }
    }
    return text;
}

/* ---- Reads of several keys ---- */

CASE_WITH(a_read_of_two_keys_that_has_waited_starts_again, command_setup, command_teardown)
{
    struct together *together = *state;
    const kv_slice free_key = together_key(1, 0);
    const kv_slice locked = together_key(1, 1);
    const kv_timestamp token = order_lock(together, next(together), locked, 1);
    run_for(together, SHORT_US);
    const uint32_t read = read_two(together, free_key, locked);
    order_put(together, next(together), free_key, 1, "new");
    order_under(together, next(together), token, locked, 1, "new");
    run_for(together, SHORT_US);
    assert_string_equal(value_at(together, free_key, 1), "new"); /* the read holds nobody up */
    assert_int_equal(read_verdict(together, read), 0);
    unlock(together, token);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_STALE);
    assert_int_equal(together->answer.row_count, 0);
    assert_int_equal(read_verdict(together, read_two(together, free_key, locked)), WIRE_VERDICT_OK);
}

CASE_WITH(a_read_of_one_key_waits_and_is_answered, command_setup, command_teardown)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    const kv_timestamp token = order_lock(together, next(together), key, 1);
    run_for(together, SHORT_US);
    const uint32_t read = read_one(together, key, 1);
    order_under(together, next(together), token, key, 1, "holder");
    unlock(together, token);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_OK);
}

/* ---- Scans ---- */

CASE_WITH(a_write_that_waits_elsewhere_holds_up_only_scans_of_its_keys, command_setup,
          command_teardown)
{
    struct together *together = *state;
    const kv_slice locked = together_key(1, 0); /* begins with a */
    const kv_timestamp token = order_lock(together, next(together), locked, 1);
    order_put_two(together, next(together), locked, 1, together_key(2, 1), 2, "b...");
    order_borrow_two(together, next(together), together_key(2, 2), 2, locked, 1);
    order_put(together, next(together), locked, 1, "waits");
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, scan(together, 1, "", "")), WIRE_VERDICT_OK);
    assert_int_equal(read_verdict(together, scan(together, 2, "", "b")), WIRE_VERDICT_OK);
    assert_int_equal(read_verdict(together, scan(together, 2, "c", "")), WIRE_VERDICT_OK);
    const uint32_t related = scan(together, 2, "b", "c");
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, related), 0);
    unlock(together, token);
    assert_int_equal(read_verdict(together, related), WIRE_VERDICT_OK);
    assert_int_equal(together->answer.row_count, 1);
}

/* The client of a scan asks a partition again until the rows that left others have arrived. */
CASE_WITH(a_move_that_waits_does_not_hold_back_the_arrival_of_other_rows, command_setup,
          command_teardown)
{
    struct together *together = *state;
    const kv_slice locked = together_key(1, 0);
    order_level(together, REPLAY_LEVEL_TRUST);
    order_put(together, next(together), locked, 1, "a...");
    order_put(together, next(together), together_key(1, 1), 1, "b...");
    (void)order_lock(together, next(together), locked, 1);
    order_move(together, next(together), locked, 1, 2);
    order_move(together, next(together), together_key(1, 1), 1, 2);
    const kv_timestamp moved = last(together);
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, scan(together, 2, "b", "c")), WIRE_VERDICT_OK);
    assert_int_equal(together->answer.row_count, 1);
    assert_true(kv_timestamp_compare(together->answer.places[0].version, moved) >= 0);
}

CASE_WITH(a_write_through_the_oracle_that_waits_does_not_hold_up_its_reads, command_setup,
          command_teardown)
{
    struct together *together = *state;
    (void)order_lock(together, next(together), together_key(1, 0), 1);
    order_exec_incr(together, next(together), together_key(1, 0));
    run_for(together, SHORT_US);
    (void)command_begin(together, WIRE_OP_PARTITIONS);
    assert_int_equal(read_verdict(together, together_read(together, KV_GROUP_ORACLE)),
                     WIRE_VERDICT_OK);
}

/* A former leader may have had the missing vote, and acknowledged both writes. */
CASE_WITH(a_scan_waits_for_a_write_that_is_queued_after_an_unrelated_one, command_setup,
          command_teardown)
{
    struct together *together = *state;
    const kv_slice shared = together_key(1, 0);
    order_put_two(together, next(together), shared, 1, together_key(2, 0), 2, "first");
    order_put_two(together, next(together), shared, 1, together_key(1, 1), 1, "second");
    apply_all(together, together_leader(together, 1));
    const uint32_t read = scan(together, 1, "b", "c");
    assert_int_equal(read_verdict(together, read), 0);
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_OK);
    assert_int_equal(together->answer.row_count, 1);
}

/* [snapshots.md, SN5] In the next three, a former leader may have had the missing votes. */
static void expect_that_a_scan_waits(struct together *together, uint32_t rows)
{
    apply_all(together, together_leader(together, 1));
    const uint32_t read = scan(together, 1, "", "");
    assert_int_equal(read_verdict(together, read), 0);
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_OK);
    assert_int_equal(together->answer.row_count, rows);
}

CASE_WITH(a_scan_waits_for_a_write_behind_a_lock_that_is_not_decided, command_setup,
          command_teardown)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    (void)order_lock_two(together, next(together), key, 1, together_key(2, 0), 2);
    order_put(together, next(together), key, 1, "runs if the lock is refused");
    expect_that_a_scan_waits(together, 0);
}

CASE_WITH(a_scan_waits_for_a_write_behind_a_lock_that_is_being_released, command_setup,
          command_teardown)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0), other = together_key(2, 0);
    const kv_timestamp token = order_lock_two(together, next(together), key, 1, other, 2);
    order_put(together, next(together), key, 1, "waits");
    run_for(together, SHORT_US);
    struct wire_command *command = command_begin(together, WIRE_OP_MGET); /* delays the release */
    command_add_key(command, key, 1);
    command_add_key(command, other, 2);
    command->token = token;
    order(together, next(together));
    order_about(together, next(together), WIRE_OP_UNLOCK, token);
    apply_all(together, together_leader(together, 0));
    expect_that_a_scan_waits(together, 1);
}

CASE_WITH(a_snapshot_waits_for_a_write_under_a_lock_that_lacks_a_vote, command_setup,
          command_teardown)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0), other = together_key(2, 0);
    const kv_timestamp token = order_lock_two(together, next(together), key, 1, other, 2);
    run_for(together, SHORT_US);
    struct wire_command *command = command_begin(together, WIRE_OP_MPUT);
    command_add_key(command, key, 1);
    command_add_key(command, other, 2);
    command_add_value(command, "v");
    command_add_value(command, "v");
    command->token = token;
    order(together, next(together));
    apply_all(together, together_leader(together, 1));
    command = command_begin(together, WIRE_OP_VIEW);
    command->keys[command->key_count++] = key;
    command->keys[command->key_count++] = kv_slice_of_text("");
    command->view.opener = 1;
    const uint32_t read = together_read(together, group_of(1));
    assert_int_equal(read_verdict(together, read), 0);
    run_for(together, SHORT_US);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_OK);
    together_restart(together, together_leader(together, 1)); /* closes the snapshot */
}

CASE_WITH(a_scan_waits_for_a_bucket_that_may_have_arrived, command_setup, command_teardown)
{
    struct together *together = *state;
    order_level(together, REPLAY_LEVEL_TRUST);
    run_for(together, SHORT_US);
    wire_command_begin_passage(&together->command, WIRE_OP_HANDOVER,
                               (struct wire_passage){1, group_of(2), group_of(1)});
    const kv_message_id id = command_id(together->message_count + 1, KV_ATTEMPT_OWN);
    (void)together_order(together, id, kv_group_set_up_to(2));
    expect_that_a_scan_waits(together, 0);
}

/* The scan waits for a vote that does not come. [mesh.md, ME7] */
CASE_WITH(a_scan_holds_back_later_writes_for_four_round_trips, command_setup, command_teardown)
{
    struct together *together = *state;
    struct together_member *leader = together_leader(together, 1);
    together->round_trip_us = 50000;
    order_put_two(together, next(together), together_key(1, 0), 1, together_key(2, 0), 2, "first");
    apply_all(together, leader);
    (void)scan(together, 1, "", "");
    const kv_message_id later = next(together);
    order_put(together, later, together_key(1, 1), 1, "later");
    apply_all(together, leader);
    together->now.us += 4 * together->round_trip_us - 1;
    together_tick(together, leader);
    assert_int_equal(verdict_of(together, later), 0);
    together->now.us++;
    together_tick(together, leader);
    assert_int_equal(verdict_of(together, later), WIRE_VERDICT_OK);
}

/* A follower has no gate: it executes the put and answers its resend. */
CASE_WITH(a_scan_during_a_backup_misses_no_write_that_a_follower_has_executed, command_setup,
          command_teardown)
{
    struct together *together = *state;
    const kv_slice locked = together_key(2, 0);
    const kv_timestamp token = order_lock(together, next(together), locked, 2);
    order_put_two(together, next(together), locked, 2, together_key(1, 1), 1, "takes effect last");
    (void)command_begin(together, WIRE_OP_MARK);
    (void)together_order(together, next(together), kv_group_set_up_to(TOGETHER_PARTITIONS));
    apply_all(together, together_leader(together, 1));
    together_lead(together, group_of(2), 1); /* after the mark: no gate keeps the lock there */
    together_lead(together, KV_GROUP_ORACLE, 1);
    const uint32_t read = scan(together, 1, "", "");
    order_put(together, next(together), together_key(1, 2), 1, "takes effect first");
    unlock(together, token);
    run_for(together, 3000000);
    assert_int_equal(read_verdict(together, read), WIRE_VERDICT_OK);
    assert_int_equal(together->answer.row_count, 2);
}

/* ---- Watches ---- */

CASE_WITH(a_watch_gives_the_changes_of_a_key_in_the_order_of_execution, command_setup,
          command_teardown)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    const kv_slice other = together_key(1, 1);
    const kv_timestamp first = order_lock_two(together, next(together), key, 1, other, 1);
    order_put(together, next(together), key, 1, "3");
    const kv_timestamp second = order_lock(together, next(together), key, 1);
    order_under(together, next(together), first, key, 1, "1");
    order_put_two(together, next(together), key, 1, together_key(2, 0), 2, "5");
    order_under(together, next(together), first, other, 1, "other");
    order_under(together, next(together), first, key, 1, "2");
    unlock(together, first);
    order_put(together, next(together), key, 1, "6");
    order_under(together, next(together), second, key, 1, "4");
    unlock(together, second);
    assert_string_equal(value_at(together, key, 1), "6");
    assert_string_equal(watched(together, 1, key), "1 2 3 4 5 6 ");
    assert_string_equal(watched(together, 1, other), "other ");
}

CASE_WITH(a_replica_that_loaded_the_waiter_reports_a_gap, command_setup, command_teardown)
{
    struct together *together = *state;
    const kv_slice key = together_key(1, 0);
    struct together_member *follower = together_follower(together, 1);
    const kv_timestamp token = order_lock(together, next(together), key, 1);
    order_put(together, next(together), key, 1, "waiter");
    run_for(together, SHORT_US);
    together_restart(together, follower);
    struct machine_watch watch = {.from = wire_watch_index(follower->delivered + 1),
                                  .bytes_max = 100};
    order_under(together, next(together), token, key, 1, "holder");
    unlock(together, token);
    struct machine_changes found;
    struct kv_buffer bytes = {0};
    assert_true(engine_changes(follower->engine, follower->delivered, &watch, &bytes, &found));
    assert_true(found.gap);
    kv_buffer_close(&bytes);
}

/* Returns the verdict on a move of the key that waits for its lock. */
static enum wire_verdict move_after_holder(struct together *together, kv_slice key, bool writes)
{
    order_put(together, next(together), key, 1, "first");
    const kv_timestamp token = order_lock(together, next(together), key, 1);
    const kv_message_id move = next(together);
    order_move(together, move, key, 1, 2);
    run_for(together, SHORT_US);
    together_restart(together, together_follower(together, 1));
    if (writes) {
        order_under(together, next(together), token, key, 1, "holder");
    }
    run_for(together, SHORT_US);
    together_restart(together, together_leader(together, 1));
    assert_int_equal(verdict_of(together, move), 0);
    unlock(together, token);
    return verdict_of(together, move);
}

CASE_WITH(a_move_that_the_holder_overtakes_is_sent_again_from_level_9_on, command_setup,
          command_teardown)
{
    struct together *together = *state;
    order_level(together, REPLAY_LEVEL_TRUST - 1);
    assert_int_equal(move_after_holder(together, together_key(1, 0), true), WIRE_VERDICT_OK);
    order_level(together, REPLAY_LEVEL_TRUST);
    assert_int_equal(move_after_holder(together, together_key(1, 1), false), WIRE_VERDICT_OK);
    assert_int_equal(move_after_holder(together, together_key(1, 2), true), WIRE_VERDICT_DEFERRED);
    assert_string_equal(value_at(together, together_key(1, 2), 1), "holder");
}

/* ---- At random ---- */

#define RANDOM_RUNS  200
#define RANDOM_STEPS 300

/* On one key, at either of two partitions; half of the commands guess wrong and are STALE. */
static void order_any(struct together *together, struct kv_prng *prng, kv_timestamp *token)
{
    const kv_slice key = together_key(1, 0);
    const unsigned at = (unsigned)kv_prng_between(prng, 1, 2);
    const uint64_t kind = kv_prng_below(prng, 8);
    char value[sizeof "4294967295"];
    (void)snprintf(value, sizeof value, "%u", together->message_count);
    if (kind == 0) {
        *token = order_lock(together, next(together), key, at);
    } else if (kind == 1) {
        order_about(together, next(together), WIRE_OP_UNLOCK, *token);
    } else if (kind == 2) {
        order_move(together, next(together), key, at, 3 - at);
    } else if (kind <= 4) {
        order_put(together, next(together), key, at, value);
    } else {
        order_under(together, next(together), *token, key, at, value);
    }
}

static void step_any(struct together *together, struct kv_prng *prng)
{
    const unsigned group = (unsigned)kv_prng_below(prng, 3);
    const uint64_t kind = kv_prng_below(prng, 16);
    if (kind == 0) {
        together_restart(together, together_follower(together, group));
    } else if (kind <= 5) {
        apply_all(together, together_follower(together, group));
    } else if (kind <= 10) {
        apply_all(together, together_leader(together, group));
    } else {
        deliver_from_to(together, group, (group + 1 + (unsigned)kind % 2) % 3);
    }
}

/* As docs/clients/c.md says: the last change of each partition, and of those the greatest
 * version. */
static struct wire_change latest_change(const struct together *together)
{
    struct wire_change latest = {0};
    for (unsigned at = 1; at <= 2; at++) {
        kv_slice seen = kv_buffer_slice(&together->watchers[at].seen);
        struct wire_change change = {0};
        while (seen.size > 0) {
            assert_true(wire_changes_take(&seen, &change));
        }
        latest = kv_timestamp_compare(change.version, latest.version) > 0 ? change : latest;
    }
    return latest;
}

CASE(replicas_agree_and_a_watch_ends_on_the_value_whatever_happens)
{
    for (uint64_t seed = 1; seed <= RANDOM_RUNS; seed++) {
        void *cluster = NULL;
        struct kv_prng prng;
        kv_timestamp token = {.clock = {1}};
        (void)command_setup(&cluster);
        struct together *together = cluster;
        kv_prng_init(&prng, seed);
        order_level(together, REPLAY_LEVEL_TRUST);
        order_put(together, next(together), together_key(1, 0), 1, "first");
        for (unsigned i = 0; i < RANDOM_STEPS; i++) {
            if (kv_prng_chance(&prng, 1, 12)) {
                order_any(together, &prng, &token);
            }
            step_any(together, &prng);
        }
        together_settle(together);
        const unsigned owner = value_at(together, together_key(1, 0), 1)[0] != '\0' ? 1 : 2;
        const char *value = value_at(together, together_key(1, 0), owner);
        assert_true(kv_slice_equal(latest_change(together).value, kv_slice_of_text(value)));
        (void)command_teardown(&cluster);
    }
}

CASES_MAIN(NULL, NULL)
