/* SPDX-License-Identifier: Apache-2.0 */
/* rights: one row for each operation. Every key that a command touches is among its `keys`, those of guards and steps too. */
#include "partition/command/rights.h"

static bool changes_anything(const struct wire_command *command)
{
    bool changes = command->policy == WIRE_POLICY_MOVE;
    for (uint32_t i = 0; i < command->key_count; i++) {
        changes = changes || wire_command_use(command, i) != WIRE_USE_READ;
    }
    return changes;
}

enum wire_user_role wire_command_needs(const struct wire_command *command)
{
    switch (command->op) {
    case WIRE_OP_GET:
    case WIRE_OP_MGET:
    case WIRE_OP_TXN:
        return changes_anything(command) ? WIRE_USER_WRITER : WIRE_USER_READER;
    case WIRE_OP_SCAN:
    case WIRE_OP_SESSION_OPEN:
    case WIRE_OP_SESSION_CLOSE:
    case WIRE_OP_MAP:
    case WIRE_OP_WHERE:
    case WIRE_OP_PARTITIONS:
    case WIRE_OP_HISTORY:
    case WIRE_OP_LOCKS:
    case WIRE_OP_SESSIONS:
        return WIRE_USER_READER;
    case WIRE_OP_PUT:
    case WIRE_OP_PUT_IF_ABSENT:
    case WIRE_OP_DELETE:
    case WIRE_OP_CAS:
    case WIRE_OP_INCR:
    case WIRE_OP_APPEND:
    case WIRE_OP_MPUT:
    case WIRE_OP_CREATE:
    case WIRE_OP_MOVE:
    case WIRE_OP_CALL: /* its key is the tag: who reaches that reaches all that it can touch */
    case WIRE_OP_LOCK:
    case WIRE_OP_UNLOCK:
    case WIRE_OP_KEEPALIVE:
    case WIRE_OP_SESSION_BEGIN:
        return WIRE_USER_WRITER; /* a shared lock, too: it holds writers up */
    case WIRE_OP_USER:
    case WIRE_OP_USERS:
    case WIRE_OP_MARK:
    case WIRE_OP_DIRECTORY:
    case WIRE_OP_TAGS:
    case WIRE_OP_SETTLE:
        return WIRE_USER_ADMIN;
    case WIRE_OP_REVOKE:
    case WIRE_OP_TICK:
    case WIRE_OP_HANDOVER:
    case WIRE_OP_COPY:
    case WIRE_OP_BIRTH:
    case WIRE_OP_CLOSE:
    case WIRE_OP_EXPIRE:
    case WIRE_OP_SESSION_END:
        break;
    }
    return WIRE_USER_NODE;
}

const char *wire_command_forbidden(const struct wire_command *command, const struct wire_user *user)
{
    const enum wire_user_role needs = wire_command_needs(command);
    if (user->role < needs) {
        return needs <= WIRE_USER_WRITER  ? "this is for writers"
               : needs == WIRE_USER_ADMIN ? "this is for admins"
                                          : "this is for nodes";
    }
    for (uint32_t i = 0; i < command->key_count && !wire_op_lists_keys(command->op); i++) {
        if (!wire_prefixes_reach(user->prefixes, user->prefix_count, command->keys[i])) {
            return "a key is outside of its prefixes";
        }
    }
    return NULL;
}

bool wire_command_narrow(struct wire_command *command, const struct wire_user *user)
{
    if (user->prefix_count == 0 || !wire_op_lists_keys(command->op)) {
        return false;
    }
    command->value_count = user->prefix_count;
    for (uint32_t i = 0; i < user->prefix_count; i++) {
        command->values[i] = user->prefixes[i];
    }
    return true;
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
