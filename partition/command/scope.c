/* SPDX-License-Identifier: Apache-2.0 */
/* scope: see the header. A scope has the keys that a nameless user with its prefixes reaches. */
#include "partition/command/scope.h"

#include <string.h>

#include "partition/command/rights.h"

struct wire_scope {
    struct wire_user user;
    uint8_t bytes[]; /* the prefixes borrow these */
};

struct wire_scope *wire_scope_new(const struct wire_command *view)
{
    size_t size = 0;
    if (view->value_count == 0) {
        return NULL;
    }
    for (uint32_t i = 0; i < view->value_count; i++) {
        size += view->values[i].size;
    }
    struct wire_scope *scope = kv_alloc_zero(1, sizeof *scope + size);
    uint8_t *next = scope->bytes;
    for (uint32_t i = 0; i < view->value_count; i++) {
        const kv_slice prefix = view->values[i];
        if (prefix.size > 0) {
            memcpy(next, prefix.data, prefix.size);
        }
        scope->user.prefixes[scope->user.prefix_count++] = kv_slice_of(next, prefix.size);
        next += prefix.size;
    }
    return scope;
}

bool wire_scope_has(const struct wire_scope *scope, kv_slice key)
{
    return scope == NULL || wire_user_reaches_key(&scope->user, key);
}

bool wire_scope_meets(const struct wire_scope *scope, struct wire_range range)
{
    if (scope == NULL) {
        return true;
    }
    uint8_t room[KV_KEY_BYTES_MAX];
    struct wire_range names;
    const bool has_names = wire_gate_names(range, &names);
    for (uint32_t i = 0; i < scope->user.prefix_count; i++) {
        const struct wire_range own = wire_range_of_prefix(scope->user.prefixes[i], room);
        if (wire_range_meets(own, range) || (has_names && wire_range_meets(own, names))) {
            return true;
        }
    }
    return false;
}

bool wire_scope_serves(const struct wire_scope *scope, const struct wire_command *read)
{
    if (scope == NULL) {
        return true;
    }
    const bool is_scan = read->op == WIRE_OP_SCAN;
    if (is_scan && read->value_count == 0) {
        return wire_user_reaches_range(&scope->user, wire_command_range(read));
    }
    const kv_slice *shown = is_scan ? read->values : read->keys;
    for (uint32_t i = 0; i < (is_scan ? read->value_count : read->key_count); i++) {
        if (!wire_scope_has(scope, shown[i])) {
            return false;
        }
    }
    return true;
}
