/* SPDX-License-Identifier: Apache-2.0 */
/* rights: the role comes from the table of operations. Every key that a command touches is among
 * its `keys`, those of guards and steps too; the key of a CALL is the tag, which reaches all that
 * the procedure can touch. A shared lock is for writers because it holds writers up. */
#include "partition/command/rights.h"

#include <string.h>

#include "partition/command/borrowing.h"
#include "partition/command/frozen.h"
#include "partition/command/receipt.h"
#include "partition/command/removal.h"

/* These are the bytes in front of the user's key. */
enum { GATE_DATABASE_BYTES = 10, GATE_RECORD_BYTES = 18, GATE_PAGE_BYTES = 38 };

size_t wire_gate_front(kv_slice key)
{
    const size_t at = sizeof WIRE_GATE_PREFIX - 1;
    const int letter =
        key.size > at && memcmp(key.data, WIRE_GATE_PREFIX, at) == 0 ? key.data[at] : 0;
    const size_t front = letter == 'D'   ? GATE_DATABASE_BYTES
                         : letter == 'G' ? GATE_RECORD_BYTES
                         : letter == 'P' ? GATE_PAGE_BYTES
                                         : 0;
    return front <= key.size ? front : 0;
}

bool wire_gate_names(struct wire_range range, struct wire_range *ret)
{
    static const char *const areas[] = {WIRE_GATE_PREFIX "D", WIRE_GATE_PREFIX "G",
                                        WIRE_GATE_PREFIX "P"};
    const size_t front = wire_gate_front(range.from);
    if (front > 0 && range.to.size > front && memcmp(range.from.data, range.to.data, front) == 0) {
        *ret = (struct wire_range){kv_slice_of(range.from.data + front, range.from.size - front),
                                   kv_slice_of(range.to.data + front, range.to.size - front)};
        return true;
    }
    uint8_t room[KV_KEY_BYTES_MAX];
    bool meets = false;
    for (size_t i = 0; i < sizeof areas / sizeof areas[0] && !meets; i++) {
        const kv_slice area = kv_slice_of(areas[i], sizeof WIRE_GATE_PREFIX);
        meets = wire_range_meets(range, wire_range_of_prefix(area, room));
    }
    *ret = (struct wire_range){0};
    return meets;
}

/* A receipt of an HTTP request: the letter I, the user's name, a NUL and more. [gate.md, GT54] */
static bool is_own_receipt(const struct wire_user *user, kv_slice key)
{
    const size_t at = sizeof WIRE_GATE_PREFIX;
    return key.size > at + user->name.size && memcmp(key.data, WIRE_GATE_PREFIX "I", at) == 0 &&
           kv_slice_equal(kv_slice_of(key.data + at, user->name.size), user->name) &&
           key.data[at + user->name.size] == '\0';
}

bool wire_user_reaches_key(const struct wire_user *user, kv_slice key)
{
    const size_t front = wire_gate_front(key);
    return wire_prefixes_reach(user->prefixes, user->prefix_count, key) ||
           is_own_receipt(user, key) ||
           (front > 0 && wire_prefixes_reach(user->prefixes, user->prefix_count,
                                             kv_slice_of(key.data + front, key.size - front)));
}

static bool changes_anything(const struct wire_command *command)
{
    bool changes = command->policy == WIRE_POLICY_MOVE || wire_ranges_delete(&command->ranges);
    for (uint32_t i = 0; i < command->key_count; i++) {
        changes = changes || wire_command_use(command, i) != WIRE_USE_READ;
    }
    return changes;
}

enum wire_user_role wire_command_needs(const struct wire_command *command)
{
    if (command->op == WIRE_OP_SCAN && (command->number & WIRE_SCAN_RECEIPTS) != 0) {
        return WIRE_USER_ADMIN; /* [call-receipts.md, RC5] only admins see receipts */
    }
    if (command->is_read_only) {
        return WIRE_USER_READER;
    }
    const enum wire_user_role role = (enum wire_user_role)wire_op_row(command->op)->role;
    const bool writes =
        role == WIRE_USER_READER && wire_op_is_access(command->op) && changes_anything(command);
    return writes ? WIRE_USER_WRITER : role;
}

/* [snapshots.md, SN21] A range that begins in another Redis database must lie within a prefix of
 * that database. */
bool wire_user_reaches_range(const struct wire_user *user, struct wire_range range)
{
    const size_t front =
        wire_gate_front(range.from) == GATE_DATABASE_BYTES ? GATE_DATABASE_BYTES : 0;
    uint8_t room[KV_KEY_BYTES_MAX], stored[KV_KEY_BYTES_MAX];
    bool reaches = user->prefix_count == 0;
    for (uint32_t i = 0; i < user->prefix_count && !reaches; i++) {
        const kv_slice prefix = user->prefixes[i];
        reaches = wire_range_is_within(range, wire_range_of_prefix(prefix, room));
        if (!reaches && front > 0 && prefix.size > 0 && front + prefix.size <= sizeof stored) {
            memcpy(stored, range.from.data, front);
            memcpy(stored + front, prefix.data, prefix.size);
            reaches = wire_range_is_within(
                range, wire_range_of_prefix(kv_slice_of(stored, front + prefix.size), room));
        }
    }
    return reaches;
}

/* [turns.md] A writer may write all that it reaches, so it holds only writers of its own keys. */
static bool reaches_uses(const struct wire_user *user, kv_slice list)
{
    struct wire_turn_use use;
    for (struct wire_reader uses = wire_reader_of(list); wire_turn_next_use(&uses, &use);) {
        if (!(use.is_range ? wire_user_reaches_range(user, use.range)
                           : wire_user_reaches_key(user, use.range.from))) {
            return false;
        }
    }
    return true;
}

/* A range that the user reaches can meet a part of a tag only if it begins in that tag. */
bool wire_command_narrow_turn(struct wire_command *command, const struct wire_user *user,
                              uint8_t room[WIRE_TURN_KEY_BYTES])
{
    if (command->op != WIRE_OP_TURN || user->prefix_count == 0 || wire_turn_id(command) == 0) {
        return false;
    }
    struct wire_turn_use use;
    for (struct wire_reader uses = wire_reader_of(command->values[0]);
         wire_turn_next_use(&uses, &use);) {
        const kv_slice key = use.range.from;
        if (wire_has_tag(key) && !wire_user_reaches_key(user, wire_tag_of(key))) {
            wire_turn_let_calls_pass(command, room);
            return true;
        }
    }
    return false;
}

/* [snapshots.md, SN21] The changes of a range are not filtered, and a client that has not asked for
 * a narrowed view would take it for the whole range. */
static bool needs_whole_range(const struct wire_command *command)
{
    if (command->op != WIRE_OP_VIEW) {
        return command->op == WIRE_OP_PAST;
    }
    return (command->number & WIRE_VIEW_FOR_WATCH) != 0 ||
           (command->number & (WIRE_VIEW_MAY_NARROW | WIRE_VIEW_CLOSE | WIRE_VIEW_RESUME)) == 0;
}

static const char *forbidden_without_grants(const struct wire_command *command,
                                            const struct wire_user *user)
{
    const enum wire_user_role needs = wire_command_needs(command);
    if (user->role < needs) {
        return needs <= WIRE_USER_WRITER  ? "this requires the writer role"
               : needs == WIRE_USER_ADMIN ? "this requires the admin role"
                                          : "this requires a node certificate";
    }
    if (user->role < WIRE_USER_ADMIN && wire_command_moves_mirror(command)) {
        /* [freeze.md, FZ4] Only an admin may move a mirror's position. */
        return "a mirror's position requires the admin role";
    }
    if (command->op == WIRE_OP_VIEW && command->number == WIRE_VIEW_POSITION) {
        return NULL; /* [watches.md, OW2] A position reveals nothing about keys. */
    }
    if (command->op == WIRE_OP_TURN) {
        return reaches_uses(user, command->values[0]) ? NULL
                                                      : "a key is outside the user's prefixes";
    }
    const bool ranged = command->op == WIRE_OP_VIEW || command->op == WIRE_OP_PAST;
    bool reaches =
        !needs_whole_range(command) || wire_user_reaches_range(user, wire_command_range(command));
    for (uint32_t i = 0; i < command->ranges.count; i++) {
        reaches = reaches && wire_user_reaches_range(user, command->ranges.of[i].range);
    }
    if (!reaches) {
        return "the range is not within one of the user's prefixes";
    }
    for (uint32_t i = 0; i < command->key_count && !ranged && !wire_op_lists_keys(command->op);
         i++) {
        if (!wire_user_reaches_key(user, command->keys[i])) {
            return "a key is outside the user's prefixes";
        }
        /* A page of weights may begin at a receipt. */
        if (user->role < WIRE_USER_ADMIN && command->op != WIRE_OP_WEIGH &&
            wire_is_receipt(command->keys[i])) {
            /* [call-receipts.md, RC1] Only admins may name a receipt. */
            return "a key is reserved for the receipt of a call";
        }
    }
    return NULL;
}

/* [GR1] A grant allows only calls of its procedures. */
static const char *forbidden_by_grants(const struct wire_command *command,
                                       const struct wire_user *user)
{
    const struct wire_grants *grants = &user->grants;
    const kv_slice tag = wire_command_called_tag(command);
    if (!wire_user_reaches_key(user, tag)) {
        return "the tag is outside the user's prefixes";
    }
    if (!wire_grants_cover(grants, wire_command_call(command).procedure)) {
        return command->is_read_only
                   ? "a borrowed key is outside the user's prefixes, and no grant covers the call"
                   : "the user has no grant for this procedure, or the call is a try; if the "
                     "procedure only reads, mark the call as read-only";
    }
    for (const kv_slice *key = command->keys; key < command->keys + command->key_count; key++) {
        const bool may_borrow = grants->borrow_count > 0 &&
                                wire_prefixes_reach(grants->borrows, grants->borrow_count, *key);
        if (!(may_borrow || wire_user_reaches_key(user, *key)) || wire_is_receipt(*key)) {
            return "a borrowed key is outside the user's prefixes, and those that it may borrow";
        }
    }
    return NULL;
}

/* [gate.md, GT54] Only a claim has this field, and only its gateway knows the field's value. The
 * rest of a receipt can be guessed. Within an answer's text, the quotes are escaped. */
static bool is_claim(kv_slice value)
{
    static const char field[] = "\"nonce\":\"";
    bool has_field = false;
    for (size_t at = 0; at + sizeof field <= value.size && !has_field; at++) {
        has_field = memcmp(value.data + at, field, sizeof field - 1) == 0;
    }
    return has_field;
}

/* [GR4] In a bundle, a key's guard and steps belong to the same member. */
static bool settles_claims(const struct wire_command *command)
{
    const kv_slice receipts = kv_slice_of(WIRE_GATE_PREFIX "I", sizeof WIRE_GATE_PREFIX);
    const kv_slice mark = kv_slice_of(WIRE_REMOVAL_MARK, sizeof WIRE_REMOVAL_MARK - 1);
    bool is_named[KV_COMMAND_KEYS_MAX] = {false};
    bool settles = command->op == WIRE_OP_TXN && command->policy == WIRE_POLICY_EXCHANGE &&
                   command->ranges.count == 0 && command->branch_count[1] == 0;
    for (uint32_t i = 0; settles && i < command->guard_count + command->branch_count[0]; i++) {
        const struct wire_step *step = &command->steps[i];
        is_named[step->key] |= step->kind == WIRE_GUARD_EQ && is_claim(step->value);
        settles = step->kind == WIRE_GUARD_EQ || step->kind == WIRE_STEP_PUT ||
                  step->kind == WIRE_STEP_DELETE || step->kind == WIRE_STEP_LAST ||
                  (step->kind == WIRE_GUARD_NE && kv_slice_equal(step->value, mark));
    }
    for (uint32_t i = 0; settles && i < command->key_count; i++) {
        settles = is_named[i] && wire_prefixes_reach(&receipts, 1, command->keys[i]);
    }
    return settles;
}

/* [GR4; gate.md, GT36] The gateway role may list the pages of collections, but gets no value. */
static bool lists_garbage(const struct wire_command *command)
{
    const kv_slice records = kv_slice_of(WIRE_GATE_PREFIX "G", sizeof WIRE_GATE_PREFIX);
    const kv_slice pages = kv_slice_of(WIRE_GATE_PREFIX "P", sizeof WIRE_GATE_PREFIX);
    uint8_t room[KV_KEY_BYTES_MAX];
    if (command->op != WIRE_OP_SCAN) {
        return false;
    }
    const struct wire_range range = wire_command_range(command);
    return wire_range_is_within(range, wire_range_of_prefix(records, room)) ||
           ((command->number & ~WIRE_SCAN_VERSIONS) == WIRE_SCAN_KEYS &&
            wire_range_is_within(range, wire_range_of_prefix(pages, room)));
}

const char *wire_command_forbidden(const struct wire_command *command, const struct wire_user *user)
{
    if (user->is_gateway && (command->op == WIRE_OP_USERS || settles_claims(command))) {
        return NULL;
    }
    const char *why = forbidden_without_grants(command, user);
    return why != NULL && user->grants.call_count > 0 && wire_command_called_tag(command).size > 0
               ? forbidden_by_grants(command, user)
               : why;
}

struct wire_caller wire_command_caller(const struct wire_command *command,
                                       const struct wire_user *user)
{
    return (struct wire_caller){user->role == WIRE_USER_NODE ? (kv_slice){0} : user->name,
                                user->grants.call_count > 0 &&
                                    forbidden_without_grants(command, user) != NULL};
}

bool wire_command_needs_gateway(const struct wire_command *command, const struct wire_user *user)
{
    for (uint32_t i = 0; i < command->key_count && !wire_op_lists_keys(command->op); i++) {
        if (is_own_receipt(user, command->keys[i]) &&
            !wire_prefixes_reach(user->prefixes, user->prefix_count, command->keys[i])) {
            return true;
        }
    }
    return false;
}

/* Return whether a LOCKS asks only for prefixes within the user's. */
static bool is_narrow(const struct wire_command *command, const struct wire_user *user)
{
    bool narrow = command->op == WIRE_OP_LOCKS && command->value_count > 0;
    for (uint32_t i = 0; narrow && i < command->value_count; i++) {
        narrow = wire_prefixes_reach(user->prefixes, user->prefix_count, command->values[i]);
    }
    return narrow;
}

bool wire_command_narrow(struct wire_command *command, const struct wire_user *user)
{
    const bool is_view = command->op == WIRE_OP_VIEW;
    if (user->is_gateway && command->op == WIRE_OP_USERS) {
        command->number = WIRE_USERS_SALTS_ONLY;
        return true;
    }
    if (user->is_gateway && lists_garbage(command)) {
        return false;
    }
    if (user->prefix_count == 0 || !(is_view || wire_op_lists_keys(command->op))) {
        return false;
    }
    if ((is_view || wire_command_is_page(command)) &&
        wire_user_reaches_range(user, wire_command_range(command))) {
        return false;
    }
    if (is_narrow(command, user)) {
        return true;
    }
    command->value_count = user->prefix_count;
    for (uint32_t i = 0; i < user->prefix_count; i++) {
        command->values[i] = user->prefixes[i];
    }
    return true;
}

void wire_command_enter_database(struct wire_command *command, struct wire_database_prefixes *room)
{
    if (command->op == WIRE_OP_VIEW || command->key_count == 0 ||
        wire_gate_front(command->keys[0]) != GATE_DATABASE_BYTES) {
        return; /* The scope of a view has the keys of all databases. */
    }
    for (uint32_t i = 0; i < command->value_count; i++) {
        const kv_slice prefix = command->values[i];
        if (prefix.size > 0 && GATE_DATABASE_BYTES + prefix.size <= KV_KEY_BYTES_MAX) {
            memcpy(room->bytes[i], command->keys[0].data, GATE_DATABASE_BYTES);
            memcpy(room->bytes[i] + GATE_DATABASE_BYTES, prefix.data, prefix.size);
            command->values[i] = kv_slice_of(room->bytes[i], GATE_DATABASE_BYTES + prefix.size);
        }
    }
}

bool wire_command_next_shown(const struct wire_command *command, kv_slice key, kv_slice *ret)
{
    bool found = false;
    for (uint32_t i = 0; i < command->value_count; i++) {
        const kv_slice prefix = command->values[i];
        if (kv_slice_compare(prefix, key) > 0 && (!found || kv_slice_compare(prefix, *ret) < 0)) {
            *ret = prefix;
            found = true;
        }
    }
    return found;
}
