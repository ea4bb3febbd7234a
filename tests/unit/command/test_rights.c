/* SPDX-License-Identifier: Apache-2.0 */
/* The table of users, and who may do what. The table in docs/internals/permissions.md is made here,
 * of every message, operation, guard and step that there is: a new one fails the test until the
 * page has it. */
#include <stdio.h>
#include <string.h>

#include "partition/command/turn.h"
#include "partition/command/rights.h"
#include "tests/support/cases.h"

#define TEXT(words) kv_slice_of_text(words)

enum { ROWS_MAX = 32, LINE_BYTES = 2048 };

/* Names with the same cells share a row. */
static struct row {
    char names[LINE_BYTES / 2], cells[LINE_BYTES / 4];
} rows[ROWS_MAX];

static struct wire_command command;

static void add_row(const char *name, const char *field, const char *const verdicts[WIRE_USER_NODE])
{
    char cells[sizeof rows[0].cells];
    struct row *row = rows;
    snprintf(cells, sizeof cells, "%s | %s | %s | %s | %s", field, verdicts[0], verdicts[1],
             verdicts[2], verdicts[3]);
    while (row->cells[0] != '\0' && strcmp(row->cells, cells) != 0) {
        assert_true(++row < rows + ROWS_MAX);
    }
    const size_t at = strlen(row->names);
    memcpy(row->cells, cells, sizeof cells);
    snprintf(row->names + at, sizeof row->names - at, "%s%s", at == 0 ? "" : ", ", name);
}

static void add_message(const char *name, enum wire_message_kind kind)
{
    const char *verdicts[WIRE_USER_NODE];
    for (enum wire_user_role role = WIRE_USER_READER; role <= WIRE_USER_NODE; role++) {
        verdicts[role - 1] = role >= wire_message_needs(kind) ? "yes" : "no";
    }
    add_row(name, "message", verdicts);
}

/* Each of its keys in turn is one that the user does not reach. */
static const char *verdict_of(enum wire_user_role role)
{
    const struct wire_user user = {
        .role = role, .prefix_count = role < WIRE_USER_ADMIN, .prefixes = {TEXT("in/")}};
    uint32_t refused = 0;
    for (uint32_t out = 0; out <= command.key_count; out++) {
        for (uint32_t i = 0; i < command.key_count; i++) {
            command.keys[i] = i == out ? TEXT("in") : TEXT("in/a");
        }
        refused += wire_command_forbidden(&command, &user) != NULL;
    }
    if (wire_command_forbidden(&command, &user) != NULL) {
        return "no";
    }
    assert_true(refused == 0 || refused == command.key_count);
    return refused > 0 ? "its own"
           : wire_command_narrow(&command, &user) && !wire_command_shows(&command, TEXT("out"))
               ? "sees its own"
               : "yes";
}

static void add_command(const char *name, const char *field)
{
    const char *verdicts[WIRE_USER_NODE];
    for (enum wire_user_role role = WIRE_USER_READER; role <= WIRE_USER_NODE; role++) {
        verdicts[role - 1] = verdict_of(role);
    }
    add_row(name, field, verdicts);
}

static void add_op(const char *name, enum wire_op op, uint32_t keys_max)
{
    wire_command_begin(&command, op);
    command.key_count = keys_max < 3 ? keys_max : 3;
    if (op != WIRE_OP_TXN && op != WIRE_OP_VIEW && op != WIRE_OP_PAST &&
        op != WIRE_OP_TURN) { /* see below */
        add_command(name, wire_op_lists_keys(op) ? "rows of the answer"
                          : keys_max > 0         ? "keys"
                                                 : "no key");
    }
}

/* A step stands in the branch that is not taken. */
static void add_step(const char *name, enum wire_step_kind kind)
{
    wire_command_begin(&command, WIRE_OP_TXN);
    command.key_count = 1;
    command.guard_count = wire_step_is_guard(kind);
    command.branch_count[WIRE_BRANCH_ELSE] = !wire_step_is_guard(kind);
    command.steps[0] = (struct wire_step){.kind = kind};
    wire_command_mark_uses(&command);
    add_command(name, "key of a TXN's guard or step");
}

static void add_everything(void)
{
#define X(NAME, ...) add_message(#NAME, WIRE_MESSAGE_##NAME);
    WIRE_MESSAGE_MAP(X)
#undef X
#define X(NAME, name, number, min, max, ...) add_op(#NAME, WIRE_OP_##NAME, max);
    WIRE_OP_MAP(X)
#undef X
#define X(NAME, ...) add_step(#NAME, WIRE_GUARD_##NAME);
    WIRE_GUARD_MAP(X)
#undef X
#define X(NAME, ...) add_step(#NAME, WIRE_STEP_##NAME);
    WIRE_STEP_MAP(X)
#undef X
    wire_command_begin(&command, WIRE_OP_MGET);
    command.key_count = 2;
    command.policy = WIRE_POLICY_MOVE;
    add_command("a read that moves", "keys");
}

static bool may_use(const struct wire_user *user, enum wire_op op, struct wire_range range,
                    enum wire_range_use use)
{
    wire_command_begin(&command, op);
    const bool has_ranges = op == WIRE_OP_TXN || op == WIRE_OP_MGET;
    command.key_count = has_ranges ? 0 : 2;
    command.keys[0] = range.from;
    command.keys[1] = range.to;
    command.number = op == WIRE_OP_VIEW ? WIRE_VIEW_FOR_WATCH : 0;
    command.ranges.count = has_ranges;
    command.ranges.of[0] = (struct wire_range_step){.use = use, .range = range};
    struct kv_buffer uses = {0};
    wire_turn_add_use(&uses, (struct wire_turn_use){.is_range = true, .range = range});
    command.values[0] = kv_buffer_slice(&uses);
    const bool may = wire_command_forbidden(&command, user) == NULL;
    kv_buffer_close(&uses);
    return may;
}

static void add_range(const char *name, enum wire_op op, enum wire_range_use use)
{
    const struct wire_range inside = {TEXT("in/a"), TEXT("in/b")};
    const struct wire_range outside = {TEXT("in/a"), TEXT("out")};
    const char *verdicts[WIRE_USER_NODE];
    for (enum wire_user_role role = WIRE_USER_READER; role <= WIRE_USER_NODE; role++) {
        const struct wire_user user = {
            .role = role, .prefix_count = role < WIRE_USER_ADMIN, .prefixes = {TEXT("in/")}};
        verdicts[role - 1] = may_use(&user, op, outside, use)  ? "yes"
                             : may_use(&user, op, inside, use) ? "its own"
                                                               : "no";
    }
    add_row(name, "a range", verdicts);
}

static void add_ranges(void)
{
    add_range("VIEW for a watch", WIRE_OP_VIEW, WIRE_RANGE_GUARD);
    add_range("PAST", WIRE_OP_PAST, WIRE_RANGE_GUARD);
    add_range("a TXN's range guard", WIRE_OP_TXN, WIRE_RANGE_GUARD);
    add_range("an MGET's range", WIRE_OP_MGET, WIRE_RANGE_GUARD);
    add_range("a TXN's range delete", WIRE_OP_TXN, WIRE_RANGE_DELETE_ELSE);
    add_range("a TURN's keys and ranges", WIRE_OP_TURN, WIRE_RANGE_GUARD);
}

CASE(a_range_must_lie_within_one_prefix)
{
    static const enum wire_op ops[] = {WIRE_OP_VIEW, WIRE_OP_PAST, WIRE_OP_TXN};
    struct wire_user user = {
        .role = WIRE_USER_READER, .prefix_count = 2, .prefixes = {TEXT("a/"), TEXT("c/")}};
    const struct wire_range inside = {TEXT("a/"), TEXT("a0")};
    const struct wire_range outside[] = {{TEXT("a/"), TEXT("")},
                                         {TEXT(""), TEXT("a0")},
                                         {TEXT("a/"), TEXT("a1")},
                                         {TEXT("a/"), TEXT("c/z")}};
    for (size_t i = 0; i < sizeof ops / sizeof ops[0]; i++) {
        assert_true(may_use(&user, ops[i], inside, WIRE_RANGE_GUARD));
        for (size_t j = 0; j < sizeof outside / sizeof outside[0]; j++) {
            assert_false(may_use(&user, ops[i], outside[j], WIRE_RANGE_GUARD));
        }
    }
    assert_false(may_use(&user, WIRE_OP_TXN, inside, WIRE_RANGE_DELETE_ELSE));
    user.role = WIRE_USER_WRITER;
    assert_true(may_use(&user, WIRE_OP_TXN, inside, WIRE_RANGE_DELETE_ELSE));
}

CASE(a_wider_snapshot_or_page_is_narrowed_to_the_prefixes)
{
    const struct wire_user user = {
        .role = WIRE_USER_READER, .prefix_count = 2, .prefixes = {TEXT("a/"), TEXT("c/")}};
    for (int i = 0; i < 4; i++) {
        const bool is_view = i % 2 == 0, is_wider = i >= 2;
        wire_command_begin(&command, is_view ? WIRE_OP_VIEW : WIRE_OP_SCAN);
        command.number = is_view ? WIRE_VIEW_MAY_NARROW : WIRE_SCAN_VERSIONS | WIRE_SCAN_COUNT;
        command.keys[command.key_count++] = kv_slice_of_text("a/");
        command.keys[command.key_count++] = kv_slice_of_text(is_wider ? "z" : "a0");
        assert_null(wire_command_forbidden(&command, &user));
        assert_int_equal(wire_command_narrow(&command, &user), is_wider);
        assert_int_equal(wire_command_shows(&command, kv_slice_of_text("b/1")), !is_wider);
    }
}

CASE(a_wider_snapshot_is_refused_unless_its_client_accepts_a_part)
{
    const struct wire_user user = {
        .role = WIRE_USER_READER, .prefix_count = 1, .prefixes = {TEXT("a/")}};
    static const int64_t refused[] = {0, WIRE_VIEW_PAUSE, WIRE_VIEW_ALONE,
                                      WIRE_VIEW_MAY_NARROW | WIRE_VIEW_FOR_WATCH};
    static const int64_t allowed[] = {WIRE_VIEW_MAY_NARROW, WIRE_VIEW_CLOSE, WIRE_VIEW_RESUME};
    wire_command_begin(&command, WIRE_OP_VIEW);
    command.key_count = 2;
    command.keys[0] = command.keys[1] = (kv_slice){0};
    for (size_t i = 0; i < sizeof refused / sizeof refused[0]; i++) {
        command.number = refused[i];
        assert_non_null(wire_command_forbidden(&command, &user));
    }
    for (size_t i = 0; i < sizeof allowed / sizeof allowed[0]; i++) {
        command.number = allowed[i];
        assert_null(wire_command_forbidden(&command, &user));
    }
}

CASE(only_an_admin_lists_the_receipts_of_calls)
{
    wire_command_begin(&command, WIRE_OP_SCAN);
    command.key_count = 2;
    command.keys[0] = kv_slice_of_text("{");
    command.keys[1] = kv_slice_of_text("|");
    command.number = WIRE_SCAN_VERSIONS | WIRE_SCAN_REVERSE | WIRE_SCAN_RECEIPTS;
    assert_non_null(
        wire_command_forbidden(&command, &(struct wire_user){.role = WIRE_USER_WRITER}));
    assert_null(wire_command_forbidden(&command, &(struct wire_user){.role = WIRE_USER_ADMIN}));
}

CASE(the_page_says_who_may_do_what)
{
    static char page[64 * 1024];
    char line[LINE_BYTES];
    uint32_t missing = 0;
    FILE *file = fopen(PAGE, "r");
    assert_non_null(file);
    assert_true(fread(page, 1, sizeof page - 1, file) > 0);
    (void)fclose(file);
    add_everything();
    add_ranges();
    for (const struct row *row = rows; row < rows + ROWS_MAX && row->cells[0] != '\0'; row++) {
        snprintf(line, sizeof line, "| %.1023s | %.511s |\n", row->names, row->cells);
        missing += strstr(page, line) == NULL;
        fputs(line, stdout); /* to paste */
    }
    assert_int_equal(missing, 0);
}

static enum status change(struct wire_users *users, enum wire_user_change kind,
                          struct wire_user user)
{
    struct kv_buffer bytes = {0};
    wire_user_change_encode(kind, &user, &bytes);
    const enum status status = wire_users_change(users, kv_buffer_slice(&bytes));
    kv_buffer_close(&bytes);
    return status;
}

CASE(a_user_that_comes_back_has_its_number_and_none_of_its_secrets)
{
    struct wire_users users = {0};
    const kv_slice ann = TEXT("ann");
    assert_int_equal(
        change(&users, WIRE_USER_SET,
               (struct wire_user){.name = ann, .role = WIRE_USER_WRITER, .hash = TEXT("h")}),
        STATUS_OK);
    assert_int_equal(
        change(&users, WIRE_USER_REMOVE, (struct wire_user){.name = ann, .since_us = 7}),
        STATUS_OK);
    assert_int_equal(change(&users, WIRE_USER_ROTATE, (struct wire_user){.name = ann}),
                     STATUS_NOT_FOUND);
    assert_int_equal(
        change(&users, WIRE_USER_SET, (struct wire_user){.name = ann, .role = WIRE_USER_READER}),
        STATUS_OK);
    assert_int_equal(wire_users_at(&users, 2)->hash.size, 0);
    assert_int_equal(
        change(&users, WIRE_USER_ROTATE, (struct wire_user){.name = ann, .since_us = 3}),
        STATUS_OK);
    assert_int_equal(wire_users_find(&users, ann), 2);
    assert_int_equal(wire_users_at(&users, 2)->since_us, 7);
    wire_users_close(&users);
}

/* A mirror copies a user, and a node ends its connections, only if its rights differ. */
CASE(each_further_prefix_or_grant_makes_other_rights)
{
    const struct wire_user user = {.role = WIRE_USER_READER,
                                   .prefixes = {TEXT("{a}"), TEXT("{b}")},
                                   .prefix_count = 1,
                                   .grants = {.calls = {TEXT("p.f"), TEXT("p.g")},
                                              .call_count = 1,
                                              .borrows = {TEXT("{c}"), TEXT("{d}")},
                                              .borrow_count = 1}};
    struct wire_user wider[] = {user, user, user};
    wider[0].prefix_count++;
    wider[1].grants.call_count++;
    wider[2].grants.borrow_count++;
    assert_true(wire_user_has_same_rights(&user, &user));
    for (size_t i = 0; i < sizeof wider / sizeof wider[0]; i++) {
        assert_false(wire_user_has_same_rights(&user, &wider[i]));
        assert_false(wire_user_has_same_rights(&wider[i], &user));
    }
}

CASE(each_form_of_a_table_with_a_gateway_is_a_table)
{
    struct wire_users users = {0}, copy = {0};
    struct kv_buffer salts = {0};
    struct wire_user user = {.name = TEXT("ann"), .role = WIRE_USER_WRITER, .hash = TEXT("$s$h")};
    assert_int_equal(change(&users, WIRE_USER_SET, user), STATUS_OK);
    user.name = TEXT("door");
    assert_int_equal(change(&users, WIRE_USER_SET, user), STATUS_OK);
    user = (struct wire_user){user.name, user.role, .is_gateway = true, .anonymous = TEXT("ann")};
    assert_int_equal(change(&users, WIRE_USER_SET, user), STATUS_OK);
    assert_int_equal(wire_users_at(&users, 3)->hash.size, 0);
    assert_int_equal(
        change(&users, WIRE_USER_ROTATE, (struct wire_user){user.name, .hash = TEXT("h")}),
        STATUS_CORRUPT);
    for (enum wire_users_form form = WIRE_USERS_PLAIN; form <= WIRE_USERS_WITH_GATEWAYS; form++) {
        assert_true(wire_users_load(&copy, wire_users_in_form(&users, form)));
        assert_int_equal(wire_users_at(&copy, 3)->is_gateway, form == WIRE_USERS_WITH_GATEWAYS);
        assert_false(wire_user_reaches_key(wire_users_at(&copy, 3), TEXT("k")));
    }
    wire_users_encode_salts(&users, &salts);
    assert_true(wire_users_load(&copy, kv_buffer_slice(&salts)));
    assert_true(kv_slice_equal(wire_users_at(&copy, 2)->hash, TEXT("$s$")));
    assert_true(wire_user_has_same_rights(wire_users_at(&copy, 3), wire_users_at(&users, 3)));
    kv_buffer_close(&salts);
    wire_users_close(&copy);
    wire_users_close(&users);
}

CASE(a_full_table_takes_no_user_and_still_removes_one)
{
    struct wire_users users = {0};
    char name[16];
    enum status status = STATUS_OK;
    for (unsigned i = 0; status == STATUS_OK; i++) {
        snprintf(name, sizeof name, "u%u", i);
        status = change(&users, WIRE_USER_SET,
                        (struct wire_user){.name = TEXT(name), .role = WIRE_USER_READER});
    }
    assert_int_equal(status, STATUS_FULL);
    assert_int_equal(users.count, WIRE_USERS_MAX);
    assert_int_equal(change(&users, WIRE_USER_REMOVE,
                            (struct wire_user){.name = TEXT("u1"), .since_us = UINT64_MAX}),
                     STATUS_OK);
    wire_users_close(&users);
}

CASE(what_is_not_a_whole_table_or_change_changes_nothing)
{
    struct wire_users users = {0};
    struct wire_users copy = {0};
    assert_int_equal(change(&users, WIRE_USER_SET,
                            (struct wire_user){.name = TEXT("../x"), .role = WIRE_USER_READER}),
                     STATUS_CORRUPT);
    assert_int_equal(change(&users, WIRE_USER_SET,
                            (struct wire_user){.name = TEXT("x"), .role = WIRE_USER_NODE}),
                     STATUS_CORRUPT);
    assert_int_equal(change(&users, WIRE_USER_SET,
                            (struct wire_user){.name = TEXT("admin"), .role = WIRE_USER_READER}),
                     STATUS_INVALID);
    assert_int_equal(change(&users, WIRE_USER_SET,
                            (struct wire_user){.name = TEXT("x"), .role = WIRE_USER_READER}),
                     STATUS_OK);
    for (size_t size = 1; size <= users.bytes.size; size++) {
        assert_int_equal(wire_users_load(&copy, kv_slice_of(users.bytes.data, size)),
                         size == users.bytes.size);
        assert_int_equal(copy.version, size == users.bytes.size);
    }
    wire_users_close(&copy);
    wire_users_close(&users);
}

CASES_MAIN(NULL, NULL)
