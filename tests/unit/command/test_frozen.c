/* SPDX-License-Identifier: Apache-2.0 */
/* The list of frozen prefixes, and which commands it stops. */
#include <string.h>

#include "multicast/base/prng.h"
#include "multicast/wire/reader.h"
#include "partition/command/frozen.h"
#include "partition/command/removal.h"
#include "partition/command/rights.h"
#include "tests/support/cases.h"

#define TEXT(text) kv_slice_of(text, sizeof(text) - 1)
#define DATABASE_5 "\0kvgate\0D\5"
#define DATABASE_6 "\0kvgate\0D\6"
#define PAGE       "\0kvgate\0P12345678901234567890123456789"

static struct wire_freezes all;
static struct wire_command command;

static void freeze_only(kv_slice prefix, enum wire_freeze_kind kind)
{
    all.count = 0;
    assert_true(wire_freezes_set(&all, prefix, kind));
}

static bool is_stopped(void)
{
    return wire_command_find_freeze(&command, &all) != NULL;
}

static bool stops_op(enum wire_op op, kv_slice key)
{
    wire_command_begin(&command, op);
    command.keys[command.key_count++] = key;
    return is_stopped();
}

/* Guards come first, then the first branch, and keys ascend. */
static void add_step(uint32_t *count, enum wire_step_kind kind, kv_slice key, kv_slice value)
{
    command.steps[wire_command_step_count(&command)] =
        (struct wire_step){.kind = kind, .key = command.key_count, .value = value};
    command.keys[command.key_count++] = key;
    (*count)++;
    wire_command_mark_uses(&command);
}

static bool stops_range(enum wire_range_use use, kv_slice from, kv_slice to)
{
    wire_command_begin(&command, WIRE_OP_TXN);
    command.ranges.of[command.ranges.count++] =
        (struct wire_range_step){.use = use, .range = {from, to}};
    return is_stopped();
}

static kv_slice draw_name(struct kv_prng *prng, uint8_t room[4])
{
    const size_t size = kv_prng_below(prng, 5);
    for (size_t i = 0; i < size; i++) {
        room[i] = (uint8_t)(kv_prng_below(prng, 3) * 127);
    }
    return kv_slice_of(room, size);
}

CASE(the_search_finds_every_prefix_of_a_key_from_the_longest)
{
    struct kv_prng prng;
    uint8_t room[4];
    kv_prng_init(&prng, 1);
    all.count = 0;
    for (uint32_t round = 0; round < 20000; round++) {
        const enum wire_freeze_kind kind = kv_prng_below(&prng, 4) == 0;
        assert_true(wire_freezes_set(&all, draw_name(&prng, room), kind));
        const kv_slice key = draw_name(&prng, room);
        const struct wire_freeze *found = wire_freezes_find(&all, key);
        for (uint32_t i = all.count; i-- > 0;) {
            const struct wire_freeze *other = &all.of[i];
            if (other->size <= key.size && memcmp(other->bytes, room, other->size) == 0) {
                assert_ptr_equal(found, other);
                found = wire_freezes_around(&all, other);
            }
        }
        assert_null(found);
    }
}

CASE(a_full_list_still_changes_and_thaws_its_prefixes)
{
    static const uint8_t too_long[WIRE_FREEZE_PREFIX_BYTES_MAX + 1];
    all.count = 0;
    assert_false(wire_freezes_set(&all, kv_slice_of(too_long, sizeof too_long), WIRE_FREEZE_ALL));
    for (uint32_t i = 0; i < WIRE_FREEZES_MAX; i++) {
        assert_true(
            wire_freezes_set(&all, kv_slice_of(&(uint8_t){(uint8_t)i}, 1), WIRE_FREEZE_ALL));
    }
    assert_false(wire_freezes_set(&all, TEXT("ab"), WIRE_FREEZE_ALL));
    assert_true(wire_freezes_set(&all, TEXT("a"), WIRE_FREEZE_BUT_DELETES));
    assert_true(wire_freezes_set(&all, TEXT("a"), WIRE_FREEZE_NONE));
    assert_int_equal(all.count, WIRE_FREEZES_MAX - 1);
}

CASE(a_list_out_of_order_is_malformed)
{
    struct kv_buffer bytes = {0};
    freeze_only(TEXT("a"), WIRE_FREEZE_ALL);
    all.of[all.count++] = all.of[0];
    wire_pack_freezes(&bytes, &all);
    struct wire_reader reader = wire_reader_of(kv_buffer_slice(&bytes));
    wire_read_freezes(&reader, &all);
    assert_int_not_equal(reader.status, STATUS_OK);
    kv_buffer_close(&bytes);
}

CASE(only_writes_of_the_prefix_are_stopped)
{
    static const enum wire_op writes[] = {WIRE_OP_PUT,    WIRE_OP_PUT_IF_ABSENT, WIRE_OP_DELETE,
                                          WIRE_OP_CAS,    WIRE_OP_INCR,          WIRE_OP_MPUT,
                                          WIRE_OP_APPEND, WIRE_OP_CREATE};
    static const enum wire_op others[] = {WIRE_OP_GET,  WIRE_OP_MGET,   WIRE_OP_MOVE,
                                          WIRE_OP_LOCK, WIRE_OP_REVOKE, WIRE_OP_EXPIRE};
    freeze_only(TEXT("b/"), WIRE_FREEZE_ALL);
    for (size_t i = 0; i < sizeof writes / sizeof writes[0]; i++) {
        assert_true(stops_op(writes[i], TEXT("b/")));
        assert_true(stops_op(writes[i], TEXT(DATABASE_5 "b/k")));
        assert_int_equal(stops_op(writes[i], TEXT(PAGE "b/k")), writes[i] != WIRE_OP_DELETE);
        assert_false(stops_op(writes[i], TEXT("b")));
        assert_false(stops_op(writes[i], TEXT(DATABASE_5 "c/k")));
    }
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        assert_false(stops_op(others[i], TEXT("b/k")));
    }
    wire_command_begin(&command, WIRE_OP_TXN);
    add_step(&command.guard_count, WIRE_GUARD_EXISTS, TEXT("b/1"), TEXT(""));
    add_step(&command.branch_count[WIRE_BRANCH_THEN], WIRE_STEP_GET, TEXT("b/2"), TEXT(""));
    assert_false(is_stopped());
    add_step(&command.branch_count[WIRE_BRANCH_ELSE], WIRE_STEP_LAST, TEXT("b/3"), TEXT(""));
    assert_true(is_stopped());

    freeze_only(TEXT(""), WIRE_FREEZE_BUT_MIRROR);
    assert_true(stops_op(WIRE_OP_DELETE, TEXT(PAGE "b/k")));
    assert_true(stops_op(WIRE_OP_PUT, TEXT("\0kvgate\0paging")));
    assert_false(stops_op(WIRE_OP_PUT, TEXT("\0kvgate\0probe")));
    assert_true(stops_op(WIRE_OP_PUT, TEXT("\0others\0probe")));
}

CASE(a_call_is_stopped_if_its_tag_shares_keys_with_the_prefix)
{
    freeze_only(TEXT("{a}/logs"), WIRE_FREEZE_BUT_DELETES);
    assert_true(stops_op(WIRE_OP_CALL, TEXT("{a}")));
    assert_false(stops_op(WIRE_OP_CALL, TEXT("{ab}")));
    freeze_only(TEXT("{a"), WIRE_FREEZE_ALL);
    assert_true(stops_op(WIRE_OP_CALL, TEXT("{ab}")));
}

CASE(a_deleted_range_is_stopped_if_it_meets_the_prefix_in_any_database)
{
    const enum wire_range_use deletes = WIRE_RANGE_DELETE_ELSE;
    freeze_only(TEXT("b/"), WIRE_FREEZE_ALL);
    assert_true(stops_range(deletes, TEXT("a"), TEXT("")));
    assert_true(stops_range(deletes, TEXT("b/x"), TEXT("b/y")));
    assert_false(stops_range(deletes, TEXT("b/y"), TEXT("b/x")));
    assert_false(stops_range(deletes, TEXT("a"), TEXT("b/")));
    assert_false(stops_range(deletes, TEXT("b0"), TEXT("")));
    assert_false(stops_range(WIRE_RANGE_GUARD, TEXT("a"), TEXT("")));
    assert_true(stops_range(deletes, TEXT(DATABASE_5), TEXT(DATABASE_6)));
    assert_true(stops_range(deletes, TEXT(DATABASE_5 "b"), TEXT(DATABASE_5 "c")));
    assert_false(stops_range(deletes, TEXT(DATABASE_5 "c"), TEXT(DATABASE_5 "d")));
    assert_true(stops_range(deletes, TEXT(""), TEXT("a")));
}

CASE(a_removal_passes_unless_another_prefix_stops_it)
{
    freeze_only(TEXT("b/"), WIRE_FREEZE_BUT_DELETES);
    assert_true(stops_op(WIRE_OP_PUT, TEXT("b/k")));
    assert_false(stops_op(WIRE_OP_DELETE, TEXT("b/k")));
    assert_false(stops_range(WIRE_RANGE_DELETE_THEN, TEXT("a"), TEXT("")));
    wire_command_begin(&command, WIRE_OP_TXN);
    add_step(&command.guard_count, WIRE_GUARD_NE, TEXT("b/1"), TEXT(WIRE_REMOVAL_MARK));
    add_step(&command.branch_count[WIRE_BRANCH_THEN], WIRE_STEP_PUT, TEXT("b/2"), TEXT(""));
    assert_false(is_stopped());
    command.form = WIRE_BUNDLE_TXNS;
    assert_true(is_stopped());
    command.form = WIRE_FORM_PLAIN;

    /* Only the owner of the mark's key still sees the mark. */
    command.steps[0].value = TEXT("");
    command.owners[0] = 1;
    command.trimmed_for.value = 2;
    assert_false(is_stopped());
    command.steps[0].kind = WIRE_GUARD_EQ;
    assert_true(is_stopped());
    command.steps[0].kind = WIRE_GUARD_NE;
    command.trimmed_for.value = 1;
    assert_true(is_stopped());

    /* A command without guards has no mark, whatever an earlier one has left in its steps. */
    assert_true(stops_op(WIRE_OP_MPUT, TEXT("b/k")));
    command.trimmed_for.value = 2;
    assert_true(is_stopped());

    assert_true(wire_freezes_set(&all, TEXT("b"), WIRE_FREEZE_ALL));
    assert_true(stops_op(WIRE_OP_DELETE, TEXT("b/k")));
}

CASE(only_an_admin_that_moves_its_position_writes_a_mirrored_prefix)
{
    uint32_t *steps = &command.branch_count[WIRE_BRANCH_THEN];
    freeze_only(TEXT("b/"), WIRE_FREEZE_BUT_MIRROR);
    assert_true(stops_op(WIRE_OP_DELETE, TEXT("b/k")));
    wire_command_begin(&command, WIRE_OP_TXN);
    add_step(steps, WIRE_STEP_PUT, TEXT(WIRE_MIRROR_KEY_PREFIX "b/"), TEXT(""));
    add_step(steps, WIRE_STEP_PUT, TEXT("b/k"), TEXT(""));
    assert_false(is_stopped());
    command.form = WIRE_BUNDLE_TXNS;
    assert_true(is_stopped());
    command.form = WIRE_FORM_PLAIN;
    assert_null(wire_command_forbidden(&command, &(struct wire_user){.role = WIRE_USER_ADMIN}));
    assert_non_null(
        wire_command_forbidden(&command, &(struct wire_user){.role = WIRE_USER_WRITER}));
    assert_true(wire_freezes_set(&all, TEXT("b/k"), WIRE_FREEZE_ALL));
    assert_false(is_stopped());
    assert_true(wire_freezes_set(&all, TEXT("b"), WIRE_FREEZE_ALL));
    assert_true(is_stopped());
    freeze_only(TEXT("b/"), WIRE_FREEZE_BUT_MIRROR);
    command.keys[0] = TEXT(WIRE_MIRROR_KEY_PREFIX "b");
    assert_true(is_stopped());
    char lookalike[] = WIRE_MIRROR_KEY_PREFIX "b/";
    lookalike[0] = 'a';
    command.keys[0] = TEXT(lookalike);
    assert_true(is_stopped());
}

CASE(a_hold_delays_only_what_may_create_or_lock_a_tagged_key)
{
    static const struct {
        const char *key;
        uint64_t token;
        enum wire_op op;
        bool is_held;
    } rows[] = {
        {"{t}k", 0, WIRE_OP_PUT, true},     {"{t}k", 0, WIRE_OP_CREATE, true},
        {"{t}k", 0, WIRE_OP_LOCK, true},    {"k{t}", 0, WIRE_OP_PUT, false},
        {"k", 0, WIRE_OP_LOCK, false},      {"{t}k", 1, WIRE_OP_PUT, false},
        {"{t}k", 0, WIRE_OP_DELETE, false}, {"{t}k", 0, WIRE_OP_MGET, false},
        {"{t}k", 0, WIRE_OP_MOVE, false},
    };
    (void)state;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        wire_command_begin(&command, rows[i].op);
        command.keys[command.key_count++] = kv_slice_of_text(rows[i].key);
        command.token.clock.value = rows[i].token;
        assert_int_equal(wire_command_hinders_tags(&command), rows[i].is_held);
    }
    wire_command_begin(&command, WIRE_OP_TXN);
    add_step(&command.branch_count[WIRE_BRANCH_THEN], WIRE_STEP_PUT, TEXT("k"), TEXT(""));
    add_step(&command.branch_count[WIRE_BRANCH_THEN], WIRE_STEP_GET, TEXT("{t}1"), TEXT(""));
    assert_false(wire_command_hinders_tags(&command));
    add_step(&command.branch_count[WIRE_BRANCH_ELSE], WIRE_STEP_PUT, TEXT("{t}2"), TEXT(""));
    assert_true(wire_command_hinders_tags(&command));
}

CASES_MAIN(NULL, NULL)
