/* SPDX-License-Identifier: Apache-2.0 */
/* frozen: see the header. */
#include "partition/command/frozen.h"

#include "partition/command/borrowing.h"

#include <string.h>

#include "multicast/base/assert.h"
#include "partition/command/bundle.h"
#include "partition/command/call.h"
#include "partition/command/footprint.h"
#include "partition/command/receipt.h"
#include "partition/command/removal.h"
#include "partition/command/rights.h"

#define POSITIONS kv_slice_of(WIRE_MIRROR_KEY_PREFIX, sizeof WIRE_MIRROR_KEY_PREFIX - 1)
#define RECORDS   kv_slice_of(WIRE_MIRROR_RECORD_PREFIX, sizeof WIRE_MIRROR_RECORD_PREFIX - 1)

/* The exceptions look at all of a command, so each is decided once. */
struct check {
    const struct wire_command *command;
    const struct wire_freezes *all;
    enum { REMOVAL_UNKNOWN, REMOVAL_NO, REMOVAL_YES } removal;
    bool is_page; /* the present key is a page of a collection, or the record of its pages */
    const struct wire_freeze *mirror; /* a prefix whose position the command changes, or NULL */
};

static kv_slice after(kv_slice key, size_t size)
{
    KV_ASSERT(size <= key.size);
    return kv_slice_of(key.data + size, key.size - size);
}

static bool writes_keys(enum wire_op op)
{
    return wire_op_is_access(op) || op == WIRE_OP_DELETE || op == WIRE_OP_CREATE;
}

/* Return whether the command may change key i, and that begins with the reserved `front`. */
static bool changes_below(const struct wire_command *command, uint32_t i, kv_slice front)
{
    KV_ASSERT(i < command->key_count);
    const kv_slice key = command->keys[i];
    return key.size >= front.size && key.data[0] == 0 &&
           memcmp(key.data, front.data, front.size) == 0 &&
           wire_command_use(command, i) != WIRE_USE_READ;
}

bool wire_command_moves_mirror(const struct wire_command *command)
{
    for (uint32_t i = 0; writes_keys(command->op) && i < command->key_count; i++) {
        if (changes_below(command, i, POSITIONS) || changes_below(command, i, RECORDS)) {
            return true;
        }
    }
    return false;
}

static bool is_mirror_of(struct check *check, const struct wire_freeze *freeze)
{
    const struct wire_command *command = check->command;
    /* [FZ4] A mirror passes its prefix's freeze. */
    KV_ASSERT(freeze->kind == WIRE_FREEZE_BUT_MIRROR);
    if (command->op != WIRE_OP_TXN || wire_command_is_bundle(command)) {
        return false;
    }
    for (uint32_t i = 0; i < command->key_count && check->mirror != freeze; i++) {
        if (changes_below(command, i, POSITIONS) &&
            kv_slice_equal(after(command->keys[i], POSITIONS.size), wire_freeze_prefix(freeze))) {
            check->mirror = freeze;
        }
    }
    return check->mirror == freeze;
}

/* Trimming empties the mark in all groups but the owner of its key, which judges for them. */
static bool may_have_lost_mark(const struct wire_command *command)
{
    return command->trimmed_for.value != 0 && command->guard_count > 0 &&
           command->steps[0].kind == WIRE_GUARD_NE &&
           command->owners[command->steps[0].key] != command->trimmed_for.value;
}

/* The mark of one member must not cover a whole bundle. */
static bool is_removal(struct check *check)
{
    const struct wire_command *command = check->command;
    if (check->removal == REMOVAL_UNKNOWN) {
        const bool helps = !wire_command_is_bundle(command) &&
                           (wire_command_helps_removal(command) || may_have_lost_mark(command));
        check->removal = helps || wire_command_frees(command) ? REMOVAL_YES : REMOVAL_NO;
    }
    return check->removal == REMOVAL_YES;
}

/* [mirror.md, MI3] A standby that was restored from a backup has the source's freezes too. */
static bool is_within_mirror(struct check *check, const struct wire_freeze *freeze)
{
    while (freeze != NULL &&
           (freeze->kind != WIRE_FREEZE_BUT_MIRROR || !is_mirror_of(check, freeze))) {
        freeze = wire_freezes_around(check->all, freeze);
    }
    return freeze != NULL;
}

static bool stops(struct check *check, const struct wire_freeze *freeze)
{
    if (is_within_mirror(check, freeze)) {
        return false;
    }
    switch ((enum wire_freeze_kind)freeze->kind) {
    case WIRE_FREEZE_ALL: /* The pages of an expired collection must still be swept away. */
        return !check->is_page || !is_removal(check);
    case WIRE_FREEZE_BUT_MIRROR:
        return true;
    case WIRE_FREEZE_BUT_DELETES:
        return !is_removal(check);
    case WIRE_FREEZE_NONE:
        break;
    }
    KV_UNREACHABLE();
}

static const struct wire_freeze *find_for_name(struct check *check, kv_slice name)
{
    const struct wire_freeze *freeze = wire_freezes_find(check->all, name);
    while (freeze != NULL && !stops(check, freeze)) {
        freeze = wire_freezes_around(check->all, freeze);
    }
    return freeze;
}

/* A gateway writes these in order to serve readers: cursors, scripts, subscriptions, messages and
 * its probe of the cluster. They hold no user's data. */
static bool is_housekeeping(kv_slice key)
{
    static const char *const names[] = {"cursor", "S", "U", "messages", "probe"};
    const size_t at = sizeof WIRE_GATE_PREFIX - 1;
    if (key.size <= at || key.data[0] != 0 || memcmp(key.data, WIRE_GATE_PREFIX, at) != 0) {
        return false;
    }
    bool found = false;
    for (size_t i = 0; i < sizeof names / sizeof names[0] && !found; i++) {
        const size_t size = strlen(names[i]);
        found = key.size - at >= size && memcmp(key.data + at, names[i], size) == 0;
    }
    return found;
}

static const struct wire_freeze *find_for_key(struct check *check, kv_slice key)
{
    /* An erasure drops the answers in the receipts of all tenants, also of frozen ones. */
    if (is_housekeeping(key) || (wire_is_receipt(key) && is_removal(check))) {
        return NULL;
    }
    const size_t front = wire_gate_front(key);
    check->is_page = front > 0 && key.data[sizeof WIRE_GATE_PREFIX - 1] != 'D';
    const struct wire_freeze *freeze = find_for_name(check, key);
    if (freeze == NULL && front > 0) {
        freeze = find_for_name(check, after(key, front));
    }
    check->is_page = false;
    return freeze;
}

/* A prefix meets a range if it covers the range's first key, or begins within the range. */
static const struct wire_freeze *find_for_names(struct check *check, struct wire_range names)
{
    const struct wire_freezes *all = check->all;
    const struct wire_freeze *freeze = find_for_name(check, names.from);
    for (uint32_t i = wire_freezes_up_to(all, names.from);
         freeze == NULL && i < all->count && wire_range_has(names, wire_freeze_prefix(&all->of[i]));
         i++) {
        freeze = stops(check, &all->of[i]) ? &all->of[i] : NULL;
    }
    return freeze;
}

static const struct wire_freeze *find_for_range(struct check *check, struct wire_range range)
{
    KV_ASSERT(!check->is_page); /* [FZ3] The exception for pages is only for single keys. */
    if (wire_range_is_empty(range)) {
        return NULL;
    }
    const struct wire_freeze *freeze = find_for_names(check, range);
    struct wire_range names;
    if (freeze == NULL && wire_gate_names(range, &names)) {
        freeze = find_for_names(check, names);
    }
    return freeze;
}

const struct wire_freeze *wire_command_find_freeze(const struct wire_command *command,
                                                   const struct wire_freezes *all)
{
    struct check check = {.command = command, .all = all};
    const struct wire_freeze *freeze = NULL;
    const kv_slice tag = wire_command_called_tag(command);
    if (command->is_read_only) {
        return NULL;
    }
    if (tag.size > 0) {
        uint8_t room[KV_KEY_BYTES_MAX];
        freeze = find_for_names(&check, wire_range_of_prefix(tag, room));
    }
    if (!writes_keys(command->op)) {
        return freeze;
    }
    for (uint32_t i = 0; freeze == NULL && i < command->key_count; i++) {
        if (wire_command_use(command, i) != WIRE_USE_READ) {
            freeze = find_for_key(&check, command->keys[i]);
        }
    }
    for (uint32_t i = 0; freeze == NULL && i < command->ranges.count; i++) {
        if (command->ranges.of[i].use != WIRE_RANGE_GUARD) {
            freeze = find_for_range(&check, command->ranges.of[i].range);
        }
    }
    return freeze;
}

bool wire_command_hinders_tags(const struct wire_command *command)
{
    const bool may_create = writes_keys(command->op) && !wire_command_frees(command) &&
                            !wire_command_has_token(command);
    if (!may_create && command->op != WIRE_OP_LOCK) {
        return false;
    }
    for (uint32_t i = 0; i < command->key_count; i++) {
        if (wire_has_tag(command->keys[i]) &&
            (!may_create || wire_command_use(command, i) != WIRE_USE_READ)) {
            return true;
        }
    }
    return false;
}
