/* SPDX-License-Identifier: Apache-2.0 */
/* drawn: see the header. An item counts once a node has decoded a command that has it. */
#include "tests/sim/node/drawn.h"

#include "partition/command/call.h"
#include "tests/sim/node/os.h"

/* X(NAME, condition) The fields and flags of a command `c` that no table lists. */
#define OPTION_MAP(X)                                                                              \
    X(EXEC, c->exec)                                                                               \
    X(POLICY_MOVE, c->policy == WIRE_POLICY_MOVE)                                                  \
    X(POLICY_BORROW, c->policy == WIRE_POLICY_BORROW)                                              \
    X(TRIMMED, c->trimmed_for.value != 0)                                                          \
    X(OWNERS, c->owner_count > 0)                                                                  \
    X(HOMES, c->home_count > 0)                                                                    \
    X(TOKEN, wire_op_sets(c->op) && wire_command_has_token(c))                                     \
    X(NO_WAIT, c->no_wait)                                                                         \
    X(SHARED, c->shared)                                                                           \
    X(HOLDS_HOMES, c->holds_homes)                                                                 \
    X(TTL, wire_op_sets(c->op) && c->ttl_ms != 0 && c->ttl_ms != WIRE_TTL_KEPT)                    \
    X(TTL_KEPT, c->ttl_ms == WIRE_TTL_KEPT)                                                        \
    X(LEASE, wire_op_sets(c->op) && wire_command_has_session(c))                                   \
    X(ELSE, c->branch_count[WIRE_BRANCH_ELSE] > 0)                                                 \
    X(VIEW, c->view.id != 0)                                                                       \
    X(RANGES, c->ranges.count > 0)                                                                 \
    X(LARGE, wire_command_is_large(c))                                                             \
    X(RECEIPT, c->receipt.size > 0)                                                                \
    X(CALL_WAITS, c->op == WIRE_OP_CALL && c->number > 0)                                          \
    X(CALL_DECLARES, c->op == WIRE_OP_CALL && wire_command_call(c).names.size > 0)                 \
    FLAG(X, SCAN, KEYS)                                                                            \
    FLAG(X, SCAN, VERSIONS)                                                                        \
    FLAG(X, SCAN, REVERSE)                                                                         \
    FLAG(X, SCAN, COUNT)                                                                           \
    FLAG(X, SCAN, RECEIPTS)                                                                        \
    FLAG(X, VIEW, PAUSE)                                                                           \
    FLAG(X, VIEW, FOR_WATCH)                                                                       \
    FLAG(X, VIEW, CLOSE)                                                                           \
    FLAG(X, VIEW, RESUME)                                                                          \
    FLAG(X, VIEW, KEEP_DATE)                                                                       \
    FLAG(X, VIEW, POSITION)                                                                        \
    FLAG(X, VIEW, ALONE)                                                                           \
    FLAG(X, VIEW, MAY_NARROW)                                                                      \
    FLAG(X, VIEW, UNDATED)
#define FLAG(X, OP, NAME) X(OP##_##NAME, c->op == WIRE_OP_##OP && (c->number & WIRE_##OP##_##NAME))

/* clang-format off */
#define ITEMS                                                                                      \
    WIRE_OP_MAP(AS_OP) WIRE_GUARD_MAP(AS_GUARD) WIRE_STEP_MAP(AS_STEP) WIRE_FORM_MAP(AS_FORM)      \
    OPTION_MAP(AS_OPTION)
/* clang-format on */
#define AS_OP(NAME, ...)     ITEM(OP_##NAME)
#define AS_GUARD(NAME, ...)  ITEM(GUARD_##NAME)
#define AS_STEP(NAME, ...)   ITEM(STEP_##NAME)
#define AS_FORM(NAME, ...)   ITEM(FORM_##NAME)
#define AS_OPTION(NAME, ...) ITEM(OPTION_##NAME)

enum item {
#define ITEM(NAME) NAME,
    ITEMS
#undef ITEM
        ITEM_COUNT
};
static_assert(ITEM_COUNT <= DRAWN_ITEMS_MAX, "struct drawn has room for every item");

static const char *const names[] = {
#define ITEM(NAME) #NAME,
    ITEMS
#undef ITEM
};

/* An item without a row here is required of a few seeds without a profile. */
static const struct {
    enum count_scope scope;
    bool is_rare;          /* Only the many seeds of --counts must draw it. */
    const char *exemption; /* the reason why no seed must */
} duties[ITEM_COUNT] = {
    [OP_CREATE] = {.scope = COUNT_IN_PROVOKED},
    [FORM_CREATE_MARKS] = {.scope = COUNT_IN_PROVOKED},
    [FORM_BUNDLE_MPUTS] = {.scope = COUNT_IN_PROVOKED},
    [FORM_BUNDLE_TXNS] = {.scope = COUNT_IN_PROVOKED},
    [OPTION_VIEW_POSITION] = {.scope = COUNT_IN_PROVOKED},
    [OP_FREEZE] = {.scope = COUNT_IN_PROVOKED},
    [OP_FROZEN] = {.scope = COUNT_IN_PROVOKED},
    [OP_WITHDRAW] = {.scope = COUNT_IN_WITH_CALLS},
    [OP_PROGRAM] = {.scope = COUNT_IN_WITH_CALLS},
    [STEP_END] = {.scope = COUNT_IN_WITH_CALLS},
    [STEP_CALL] = {.scope = COUNT_IN_WITH_CALLS},
    [STEP_PLAN] = {.scope = COUNT_IN_WITH_CALLS},
    [STEP_LEND] = {.scope = COUNT_IN_WITH_CALLS},
    [STEP_LEND_READ] = {.scope = COUNT_IN_WITH_CALLS},
    [OPTION_RECEIPT] = {.scope = COUNT_IN_WITH_CALLS},
    [OPTION_CALL_WAITS] = {.scope = COUNT_IN_WITH_CALLS},
    [OPTION_CALL_DECLARES] = {.scope = COUNT_IN_WITH_CALLS},
    [OPTION_VIEW_ALONE] = {.scope = COUNT_IN_WITH_CALLS},
    [OP_PAST] = {.scope = COUNT_IN_WITH_HISTORY},
    [OP_KEEP_HISTORY] = {.scope = COUNT_IN_WITH_HISTORY},
    [OP_TRIM_HISTORY] = {.scope = COUNT_IN_WITH_HISTORY},
    [OPTION_VIEW_UNDATED] = {.scope = COUNT_IN_WITH_HISTORY},
    [OPTION_VIEW_KEEP_DATE] = {.scope = COUNT_IN_WITH_HISTORY},
    [STEP_RECORD] = {.scope = COUNT_IN_GATEWAYS},
    [STEP_ADVANCE] = {.scope = COUNT_IN_GATEWAYS},
    [FORM_GET_STAT] = {.scope = COUNT_IN_GATEWAYS},
    [FORM_GET_STAT_ONLY] = {.scope = COUNT_IN_GATEWAYS},
    [FORM_MGET_STATS] = {.scope = COUNT_IN_GATEWAYS},
    [FORM_MGET_ENDS_STATS] = {.scope = COUNT_IN_GATEWAYS},
    [FORM_BUNDLE_STATS] = {.scope = COUNT_IN_GATEWAYS},
    [OP_COPY] = {.is_rare = true},
    [OP_PRUNE] = {.is_rare = true},
    [OP_USER] = {.is_rare = true},
    [OP_USERS] = {.is_rare = true},
    [OP_SESSION_END_PART] = {.is_rare = true},
    [FORM_MOVE_OWN] = {.is_rare = true},
    [OP_MAP] = {.exemption = "no program sends it, because a WELCOME has the map"},
    [FORM_MGET_STAMPED] = {.exemption = "clients send MGET_ENDS instead"},
    [FORM_MGET_DATED] = {.exemption = "only clients of 0.13 send it"},
};

static void note_step(enum wire_step_kind kind, bool *has)
{
    switch (kind) {
#define X(NAME, ...)                                                                               \
    case WIRE_GUARD_##NAME:                                                                        \
        has[GUARD_##NAME] = true;                                                                  \
        return;
        WIRE_GUARD_MAP(X)
#undef X
#define X(NAME, ...)                                                                               \
    case WIRE_STEP_##NAME:                                                                         \
        has[STEP_##NAME] = true;                                                                   \
        return;
        WIRE_STEP_MAP(X)
#undef X
    }
}

static void note(const struct wire_command *c, bool *has)
{
#define X(NAME, ...) has[OP_##NAME] |= c->op == WIRE_OP_##NAME;
    WIRE_OP_MAP(X)
#undef X
#define X(NAME, ...) has[FORM_##NAME] |= c->form == WIRE_##NAME;
    WIRE_FORM_MAP(X)
#undef X
#define X(NAME, condition) has[OPTION_##NAME] |= (condition);
    OPTION_MAP(X)
#undef X
    for (uint32_t i = 0; i < wire_command_step_count(c); i++) {
        note_step(c->steps[i].kind, has);
    }
}

OS_WRAP(wire_command_decode, enum status, (kv_slice bytes, struct wire_command *ret), (bytes, ret))
{
    const enum status status = __real_wire_command_decode(bytes, ret);
    const bool is_node = os.self->owner != NULL;
    if (status == STATUS_OK && is_node) {
        note(ret, os.result->drawn.has);
    }
    return status;
}

void drawn_add(struct drawn *sum, const struct drawn *more)
{
    for (enum item item = 0; item < ITEM_COUNT; item++) {
        sum->has[item] |= more->has[item];
    }
}

static bool is_missing(const struct drawn *drawn, struct drawn_duty duty, enum item item)
{
    return !drawn->has[item] && duties[item].exemption == NULL &&
           duty.has_scope(duties[item].scope) && (duty.all || !duties[item].is_rare);
}

uint32_t drawn_missing(const struct drawn *drawn, struct drawn_duty duty)
{
    uint32_t count = 0;
    for (enum item item = 0; item < ITEM_COUNT; item++) {
        count += is_missing(drawn, duty, item);
    }
    return count;
}

void drawn_print_missing(const struct drawn *drawn, struct drawn_duty duty)
{
    for (enum item item = 0; item < ITEM_COUNT; item++) {
        if (is_missing(drawn, duty, item)) {
            printf("no seed has drawn %s; let the workload draw it, or give it a row in "
                   "tests/sim/node/drawn.c\n",
                   names[item]);
        }
    }
}
