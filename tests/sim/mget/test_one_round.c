/* SPDX-License-Identifier: Apache-2.0 */
/* An MGET takes a second round if a key has changed since it began. [placement.md, RD8 to RD10]
 *
 * Random schedules hardly ever show a break of this rule. So each history here calls `begin` where
 * the MGET begins, lets a key change, and returns that key, which partition 1 then answers for. It
 * runs twice: the product must report the change, and its planted bug must hide it. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>
#include <stdio.h>

#include "multicast/wire/level.h"
#include "partition/command/footprint.h"
#include "tests/sim/mget/planted.h"
#include "tests/unit/engine/commands.h"

#define SHORT_US 100000
#define HERE     together_key(1, 0)
#define OTHER    together_key(1, 1)
#define IDLE     together_key(1, 2)
#define THERE    together_key(2, 0)

enum mget_bug mget_planted;

static uint64_t sequence;
static kv_timestamp finished; /* as the client knew it when the MGET began */

static kv_message_id next_id(void)
{
    return command_id(++sequence, 0);
}

static kv_timestamp date_of(struct together *together, kv_slice key, uint32_t date)
{
    struct wire_command *command = command_begin(together, WIRE_OP_MGET);
    command->keys[command->key_count++] = key;
    command->form = WIRE_MGET_DATED;
    assert_int_equal(read_verdict(together, together_read(together, group_of(1))), WIRE_VERDICT_OK);
    assert_int_equal(together->answer.place_count, WIRE_DATES);
    return together->answer.places[date].version;
}

/* Only partition 1 executes what has been ordered, and its timestamps get ahead of all others. */
static void begin(struct together *together)
{
    order_put(together, next_id(), IDLE, 1, "v");
    apply_all(together, together_leader(together, 1));
    finished = date_of(together, IDLE, WIRE_DATE_FINISHED);
}

static kv_slice a_write_awaits_a_vote(struct together *together)
{
    order_put_two(together, next_id(), HERE, 1, THERE, 2, "new");
    begin(together);
    return HERE;
}

static kv_slice a_write_awaits_a_lock(struct together *together)
{
    const kv_timestamp token = order_lock(together, next_id(), HERE, 1);
    run_for(together, SHORT_US);
    order_put(together, next_id(), HERE, 1, "new");
    begin(together);
    order_about(together, next_id(), WIRE_OP_UNLOCK, token);
    return HERE;
}

static kv_slice a_write_is_still_locked(struct together *together)
{
    const kv_timestamp token = order_lock(together, next_id(), HERE, 1);
    run_for(together, SHORT_US);
    order_under(together, next_id(), token, HERE, 1, "new");
    run_for(together, SHORT_US);
    begin(together);
    order_about(together, next_id(), WIRE_OP_UNLOCK, token);
    return HERE;
}

static kv_slice a_write_has_been_passed(struct together *together)
{
    order_put_two(together, next_id(), HERE, 1, THERE, 2, "new");
    order_put_two(together, next_id(), OTHER, 1, together_key(3, 0), 3, "new");
    together_pass(together, 1);
    begin(together);
    return HERE;
}

static kv_slice a_waiting_write_is_loaded(struct together *together)
{
    order_put_two(together, next_id(), HERE, 1, THERE, 2, "new");
    apply_all(together, together_leader(together, 1));
    together_restart(together, together_leader(together, 1));
    begin(together);
    return HERE;
}

static kv_slice a_key_is_written(struct together *together)
{
    begin(together);
    order_put(together, next_id(), HERE, 1, "new");
    return HERE;
}

static kv_slice a_key_is_deleted(struct together *together)
{
    begin(together);
    order_delete(together, next_id(), HERE, 1);
    return HERE;
}

static kv_slice a_key_expires(struct together *together)
{
    struct wire_command *command = command_begin(together, WIRE_OP_PUT);
    command_add_key(command, HERE, 1);
    command_add_value(command, "short");
    command->ttl_ms = SHORT_US / 1000;
    order(together, next_id());
    begin(together);
    run_for(together, 10 * (uint64_t)SHORT_US);
    assert_string_equal(value_at(together, HERE, 1), "");
    return HERE;
}

static kv_slice a_key_is_written_and_moves(struct together *together)
{
    order_put(together, next_id(), THERE, 2, "new");
    begin(together);
    order_move(together, next_id(), THERE, 2, 1);
    return THERE;
}

static kv_slice a_key_is_written_and_its_bucket_migrates(struct together *together)
{
    order_put(together, next_id(), THERE, 2, "new");
    begin(together);
    move_bucket(together, THERE, 2, 1);
    return THERE;
}

static kv_slice a_key_is_deleted_and_its_bucket_migrates(struct together *together)
{
    order_delete(together, next_id(), THERE, 2);
    begin(together);
    move_bucket(together, THERE, 2, 1);
    return THERE;
}

static kv_slice a_key_is_deleted_and_its_tag_takes_effect(struct together *together)
{
    static char name[32];
    unsigned number = 0;
    do {
        (void)snprintf(name, sizeof name, "{%s}%u", (const char *)HERE.data, number++);
    } while (wire_home_of(kv_slice_of_text(name), TOGETHER_PARTITIONS).value != 2);
    const kv_slice key = kv_slice_of_text(name);
    move_bucket(together, together_key(3, 0), 3, 2); /* TAGS needs a cluster map that has changed */
    order_put(together, next_id(), key, 2, "old");
    run_for(together, SHORT_US);
    order_delete(together, next_id(), key, 2);
    begin(together);
    (void)command_begin(together, WIRE_OP_TAGS);
    order(together, next_id());
    return key;
}

static kv_slice then_load(struct together *together, kv_slice key)
{
    run_for(together, SHORT_US);
    together_restart(together, together_leader(together, 1));
    return key;
}

static kv_slice a_snapshot_lacks_a_deleted_key(struct together *together)
{
    return then_load(together, a_key_is_deleted(together));
}

static kv_slice a_snapshot_has_a_moved_key(struct together *together)
{
    return then_load(together, a_key_is_written_and_moves(together));
}

static kv_slice only_other_keys_change(struct together *together)
{
    begin(together);
    order_put_two(together, next_id(), OTHER, 1, THERE, 2, "new");
    order_delete(together, next_id(), IDLE, 1);
    return HERE;
}

struct history {
    kv_slice (*run)(struct together *together);
    enum mget_bug bug;
};

static bool needs_second_round(struct history history)
{
    struct together *together = NULL;
    mget_planted = history.bug;
    sequence = 0;
    (void)command_setup((void **)&together);
    /* Only in an old log does a write wait for a lock. */
    order_level(together,
                history.run == a_write_awaits_a_lock ? REPLAY_LEVEL_WAIT_QUEUE - 1 : COMMAND_LEVEL);
    order_put_two(together, next_id(), HERE, 1, THERE, 2, "old");
    run_for(together, SHORT_US);
    const kv_slice key = history.run(together);
    run_for(together, SHORT_US);
    const kv_timestamp changed = date_of(together, key, WIRE_DATE_CHANGED);
    together_close(&together);
    return kv_timestamp_compare(changed, finished) > 0;
}

static void only_the_bug_hides_the_change(void **state)
{
    const struct history *history = *state;
    assert_true(needs_second_round((struct history){history->run, MGET_NO_BUG}));
    assert_false(needs_second_round(*history));
}

static void an_unchanged_key_needs_one_round(void **state)
{
    (void)state;
    assert_false(needs_second_round((struct history){only_other_keys_change, MGET_NO_BUG}));
}

static void a_lock_waiter_holds_finished_back_by_itself(void **state)
{
    (void)state;
    assert_true(needs_second_round((struct history){a_write_awaits_a_lock, MGET_RELEASE}));
}

#define HISTORY(run, bug)                                                                          \
    ((struct CMUnitTest){.name = #run,                                                             \
                         .test_func = only_the_bug_hides_the_change,                               \
                         .initial_state = &(struct history){run, bug}})

int main(void)
{
    const struct CMUnitTest tests[] = {
        HISTORY(a_write_awaits_a_vote, MGET_CURSOR),
        HISTORY(a_write_awaits_a_lock, MGET_LOCK_WAITER),
        HISTORY(a_write_is_still_locked, MGET_RELEASE),
        HISTORY(a_write_has_been_passed, MGET_PASSED),
        HISTORY(a_waiting_write_is_loaded, MGET_CURSOR),
        HISTORY(a_key_is_written, MGET_VERSION),
        HISTORY(a_key_is_deleted, MGET_DELETE),
        HISTORY(a_key_expires, MGET_EXPIRY),
        HISTORY(a_key_is_written_and_moves, MGET_MOVE),
        HISTORY(a_key_is_written_and_its_bucket_migrates, MGET_MIGRATION),
        HISTORY(a_key_is_deleted_and_its_bucket_migrates, MGET_MIGRATION),
        HISTORY(a_key_is_deleted_and_its_tag_takes_effect, MGET_TAGS),
        HISTORY(a_snapshot_lacks_a_deleted_key, MGET_LOADED_REMOVAL),
        HISTORY(a_snapshot_has_a_moved_key, MGET_LOADED_MOVE),
        cmocka_unit_test(a_lock_waiter_holds_finished_back_by_itself),
        cmocka_unit_test(an_unchanged_key_needs_one_round),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
