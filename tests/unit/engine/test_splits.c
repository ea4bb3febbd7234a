/* SPDX-License-Identifier: Apache-2.0 */
/* The rules of docs/internals/protocol/splits.md whose breach only costs time, or is too rare for
 * the simulators. A bucket of partition 1 goes to partition 2, a key at a time. */
/* Tests SP2 and SP11 of splits.md. */
#include <stdio.h>

#include "oracle/core/oracle_machine.h"
#include "partition/engine/waits/engine_obstacle.h"
#include "partition/kv/kv_machine.h"
#include "partition/kv/kv_parts.h"
#include "partition/placement/placement_splits.h"
#include "partition/engine/old_logs.h"
#include "tests/support/cases.h"
#include "tests/unit/engine/commands.h"

#define BUCKET    0
#define KEYS      8
#define SECOND_US UINT64_C(1000000)
#define LOCK_MS   20000

enum { P = 1, Q = 2, THIRD = 3 };

static kv_slice keys[KEYS]; /* ascending */
static uint64_t sequence;

static kv_message_id next_id(void)
{
    return command_id(++sequence, 1);
}

static const struct machine *oracle_of(struct together *together)
{
    return &together_leader(together, 0)->machine;
}

static const struct wire_directory *map_of(struct together *together)
{
    return oracle_machine_directory(oracle_of(together));
}

static const struct placement_split *split_of(struct together *together)
{
    return oracle_machine_splits(oracle_of(together))->of[BUCKET];
}

static int setup(void **state)
{
    static char names[KEYS][sizeof "a4294967295"];
    (void)command_setup(state);
    struct together *together = *state;
    for (uint32_t m = 0; m < TOGETHER_MEMBERS; m++) {
        kv_machine_set_part_keys(&together->members[P][m].machine, 1);
    }
    for (unsigned k = 0; k < KEYS; k++) {
        unsigned n = 0;
        do {
            (void)snprintf(names[k], sizeof names[k], "%c%u", (int)('a' + k), n++);
            keys[k] = kv_slice_of_text(names[k]);
        } while (wire_bucket_of(keys[k]) != BUCKET);
        order_put(together, next_id(), keys[k], P, "v");
    }
    together->directory = map_of(together);
    return 0;
}

static int teardown(void **state)
{
    ((struct together *)*state)->directory = NULL;
    return command_teardown(state);
}

static void want(struct together *together, uint8_t home, enum wire_splits splits)
{
    static struct wire_directory next;
    struct kv_buffer room = {0}, body = {0};
    next = *map_of(together);
    next.wanted.version++;
    next.wanted.nodes[1].state = WIRE_NODE_IN;
    next.wanted.homes.of[BUCKET] = home;
    next.wanted.splits = splits;
    for (uint32_t group = 0; group < TOGETHER_GROUPS; group++) {
        next.wanted.voters[group] = next.wanted.founders[group] =
            (struct wire_config){1, {{{1}, true}}};
    }
    wire_command_begin_directory(&together->command, &next, &room);
    wire_command_encode(&together->command, &body);
    together_order_body(together, command_id(++sequence, KV_ATTEMPT_OWN),
                        kv_group_set_of(KV_GROUP_ORACLE), 0, kv_buffer_slice(&body));
    kv_buffer_close(&room);
    kv_buffer_close(&body);
    run_for(together, 0);
    for (unsigned group = P; group <= THIRD; group++) {
        together_tick(together, together_leader(together, group));
    }
}

/* [SP4] Afterwards the first key has its home at Q, and the last two at P. Returns the lock. */
static kv_timestamp begin_and_halt(struct together *together)
{
    order_level(together, REPLAY_LEVEL_SPLITS);
    want(together, Q, WIRE_SPLITS_ON);
    for (const uint64_t began = together->now.us; split_of(together) == NULL;) {
        assert_true(together->now.us - began < 2 * SECOND_US);
        run_for(together, 0);
    }
    lock_begin(together, keys[KEYS - 1], P)->ttl_ms = LOCK_MS;
    order(together, next_id());
    const kv_timestamp token = last(together);
    run_for(together, 2 * SECOND_US);
    assert_non_null(split_of(together));
    assert_true(kv_slice_compare(split_of(together)->edge, keys[KEYS - 2]) <= 0);
    return token;
}

static void finish(struct together *together, kv_timestamp token)
{
    order_about(together, next_id(), WIRE_OP_UNLOCK, token);
    run_for(together, 10 * SECOND_US);
    assert_null(split_of(together));
    assert_int_equal(map_of(together)->homes.of[BUCKET], Q);
}

static const struct wire_answer *answer_to_last(struct together *together)
{
    run_for(together, SECOND_US / 2);
    const struct wire_answer *answer = together_answer_to(together, command_id(sequence, 1));
    assert_non_null(answer);
    return answer;
}

static void assert_hint(const struct wire_answer *answer, unsigned group, uint64_t clock)
{
    assert_int_equal(answer->verdict, WIRE_VERDICT_STALE);
    assert_int_equal(answer->place_count, 1);
    assert_int_equal(answer->places[0].group.value, group);
    assert_int_equal(answer->places[0].version.clock.value, clock);
}

/* ---- [SP2, SP6] Homes of a split bucket, and when a split begins ---- */

CASE_WITH(the_oracle_names_the_true_home_when_it_runs_a_command, setup, teardown)
{
    struct together *together = *state;
    const kv_timestamp token = begin_and_halt(together);
    struct wire_command *command = command_begin(together, WIRE_OP_DELETE);
    command->exec = true;
    command->keys[command->key_count++] = keys[0];
    order(together, next_id());
    assert_int_equal(answer_to_last(together)->verdict, WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, keys[0], Q), "");
    finish(together, token);
}

CASE_WITH(a_large_bucket_is_named_and_stays_until_splits_are_allowed, setup, teardown)
{
    struct together *together = *state;
    order_level(together, REPLAY_LEVEL_SPLITS);
    want(together, Q, WIRE_SPLITS_UNSET);
    run_for(together, 2 * SECOND_US);
    const struct engine *leader = together_leader(together, P)->engine;
    assert_int_equal(engine_obstacle(leader)->kind, ENGINE_OBSTACLE_KEYS);
    assert_string_equal(value_at(together, keys[0], P), "v");
    want(together, Q, WIRE_SPLITS_ON);
    run_for(together, 10 * SECOND_US);
    assert_null(engine_obstacle(leader));
    for (unsigned k = 0; k < KEYS; k++) {
        assert_string_equal(value_at(together, keys[k], Q), "v");
    }
}

CASE_WITH(the_setting_needs_its_level_and_outlasts_a_map_without_it, setup, teardown)
{
    struct together *together = *state;
    order_level(together, REPLAY_LEVEL_SPLITS - 1);
    want(together, P, WIRE_SPLITS_ON);
    assert_int_equal(map_of(together)->wanted.version, 0);
    order_level(together, REPLAY_LEVEL_SPLITS);
    want(together, P, WIRE_SPLITS_ON);
    want(together, P, WIRE_SPLITS_UNSET);
    assert_int_equal(map_of(together)->wanted.version, 2);
    assert_int_equal(map_of(together)->wanted.splits, WIRE_SPLITS_ON);
}

CASE_WITH(a_split_finishes_although_splits_are_turned_off, setup, teardown)
{
    struct together *together = *state;
    const kv_timestamp token = begin_and_halt(together);
    want(together, Q, WIRE_SPLITS_OFF);
    finish(together, token);
}

/* ---- [SP9, SP11] Splits and tags ---- */

static enum wire_verdict enable_tags(struct together *together)
{
    (void)command_begin(together, WIRE_OP_TAGS);
    order(together, next_id());
    return answer_to_last(together)->verdict;
}

CASE_WITH(tags_are_enabled_only_when_no_bucket_is_split, setup, teardown)
{
    struct together *together = *state;
    const kv_timestamp token = begin_and_halt(together);
    assert_int_not_equal(enable_tags(together), WIRE_VERDICT_OK);
    assert_false(map_of(together)->homes.tags);
    finish(together, token);
    assert_int_equal(enable_tags(together), WIRE_VERDICT_OK);
}

CASE(a_cut_divides_only_a_tag_that_is_too_large)
{
    const kv_slice names[] = {kv_slice_of_text("plain"), kv_slice_of_text("{t}aa"),
                              kv_slice_of_text("{t}bb"), kv_slice_of_text("{t}cc"),
                              kv_slice_of_text("{u}aa")};
    const size_t weight = names[0].size + KV_PART_KEY_BYTES;
    const struct kv_run from_tag = {names + 1, 4, /* tags */ true};
    struct kv_cut_limits limits = {.weight = 2 * weight, .tag_weight = 3 * weight};
    (void)state;
    const struct kv_cut before = kv_run_cut((struct kv_run){names, 5, /* tags */ true}, limits);
    assert_true(before.count == 1 && kv_slice_equal(before.key, kv_slice_of_text("{t}")));
    const struct kv_cut after = kv_run_cut(from_tag, limits);
    assert_true(after.count == 3 && kv_slice_equal(after.key, kv_slice_of_text("{u}")));
    limits.tag_weight--;
    const struct kv_cut inside = kv_run_cut(from_tag, limits);
    assert_true(inside.count == 2 && kv_slice_equal(inside.key, names[3]));
}

/* ---- [SP12 to SP15] Hints that name a home ---- */

CASE_WITH(both_homes_name_each_other_without_a_version, setup, teardown)
{
    struct together *together = *state;
    const kv_timestamp token = begin_and_halt(together);
    order_put(together, next_id(), keys[0], P, "w");
    assert_hint(answer_to_last(together), Q, 0);
    order_put(together, next_id(), keys[KEYS - 2], Q, "w");
    assert_hint(answer_to_last(together), P, 0);
    finish(together, token);
}

/* As a client sends it whose map names P. */
static void order_delete_with_range(struct together *together, kv_slice key, unsigned owner)
{
    struct wire_command *command = command_begin(together, WIRE_OP_TXN);
    command_add_key(command, key, owner);
    command->steps[0] = (struct wire_step){.kind = WIRE_STEP_DELETE};
    command->branch_count[WIRE_BRANCH_THEN] = 1;
    command->ranges = (struct wire_ranges){
        .count = 1,
        .span = TOGETHER_PARTITIONS,
        .of = {{.use = WIRE_RANGE_GUARD, .range = {kv_slice_of_text("y"), kv_slice_of_text("z")}}}};
    wire_command_mark_uses(command);
    order(together, next_id());
}

CASE_WITH(a_transaction_with_ranges_deletes_below_the_edge_at_its_second_attempt, setup, teardown)
{
    struct together *together = *state;
    const kv_timestamp token = begin_and_halt(together);
    assert_int_equal(map_of(together)->moves, 1); /* [SP14] the first part changes the map */
    order_delete_with_range(together, keys[0], P);
    assert_hint(answer_to_last(together), Q, 1);
    order_delete_with_range(together, keys[0], Q);
    assert_int_equal(answer_to_last(together)->verdict, WIRE_VERDICT_OK);
    assert_string_equal(value_at(together, keys[0], Q), "");
    finish(together, token);
}

CASE_WITH(a_key_that_is_placed_at_a_third_partition_expires_during_a_split, setup, teardown)
{
    enum { TTL_MS = 5000 };
    struct together *together = *state;
    struct wire_command *put = command_begin(together, WIRE_OP_PUT);
    put->ttl_ms = TTL_MS;
    put->keys[put->key_count++] = keys[0];
    command_add_value(put, "brief");
    (void)together_order(together, next_id(), kv_group_set_of(group_of(P)));
    order_move(together, next_id(), keys[0], P, THIRD);
    const kv_timestamp token = begin_and_halt(together);
    assert_string_equal(value_at(together, keys[0], THIRD), "brief");
    run_for(together, (uint64_t)2 * TTL_MS * 1000);
    assert_non_null(split_of(together));
    assert_string_equal(value_at(together, keys[0], THIRD), "");
    finish(together, token);
}

/* [elastic.md, W6] Returns how long the bucket takes while this group's leader is strained. */
static uint64_t migration_us(struct together *together, unsigned strained)
{
    order_level(together, WIRE_LEVEL_BASE);
    engine_set_strained(together_leader(together, strained)->engine, true);
    const uint64_t began = together->now.us;
    want(together, Q, WIRE_SPLITS_ON);
    while (map_of(together)->homes.of[BUCKET] != Q) {
        assert_true(together->now.us - began < 4 * KEYS * SECOND_US);
        run_for(together, 0);
    }
    return together->now.us - began;
}

CASE_WITH(a_migration_yields_to_a_strained_source_and_still_ends, setup, teardown)
{
    assert_true(migration_us(*state, P) >= KEYS / 2 * SECOND_US);
}

CASE_WITH(a_migration_yields_to_a_strained_target_and_still_ends, setup, teardown)
{
    assert_true(migration_us(*state, Q) >= KEYS / 2 * SECOND_US);
}

CASES_MAIN(NULL, NULL)
