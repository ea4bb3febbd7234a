/* SPDX-License-Identifier: Apache-2.0 */
/* locks: see the header. */
#include "client/format/locks.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

void format_token_text(kv_token token, char text[KVCTL_TOKEN_BYTES_MAX])
{
    (void)snprintf(text, KVCTL_TOKEN_BYTES_MAX, "%" PRIu64 ".%u", token.clock,
                   (unsigned)token.group % 1000);
}

bool format_lock_fields(kv_bytes value, char text[KVCTL_LOCK_TEXT_BYTES],
                        char *fields[KVCTL_LOCK_FIELDS])
{
    char *rest = NULL;
    (void)snprintf(text, KVCTL_LOCK_TEXT_BYTES, "%.*s", (int)value.size,
                   value.size == 0 ? "" : (const char *)value.data);
    fields[0] = strtok_r(text, " ", &rest);
    for (int i = 1; i < KVCTL_LOCK_FIELDS; i++) {
        fields[i] = strtok_r(NULL, " ", &rest);
    }
    return fields[KVCTL_LOCK_FIELDS - 1] != NULL;
}

bool format_locks_have(const kv_result *locks, kv_token token)
{
    char wanted[KVCTL_TOKEN_BYTES_MAX], text[KVCTL_LOCK_TEXT_BYTES];
    char *fields[KVCTL_LOCK_FIELDS];
    format_token_text(token, wanted);
    for (uint32_t row = 0; row < kv_result_count(locks); row++) {
        if (format_lock_fields(kv_result_value(locks, row), text, fields) &&
            strcmp(fields[2], wanted) == 0) {
            return true;
        }
    }
    return false;
}

json_t *format_locks_json(const kv_result *locks, enum kvctl_encoding encoding)
{
    static const char *const names[KVCTL_LOCK_FIELDS] = {"state",   "mode",   "token",
                                                         "session", "age_ms", "left_ms"};
    json_t *list = json_array();
    for (uint32_t row = 0; row < kv_result_count(locks); row++) {
        char text[KVCTL_LOCK_TEXT_BYTES];
        char *fields[KVCTL_LOCK_FIELDS];
        if (!format_lock_fields(kv_result_value(locks, row), text, fields)) {
            continue;
        }
        json_t *lock =
            json_pack("{so}", "key", format_bytes_json(encoding, kv_result_key(locks, row)));
        for (int i = 0; i < KVCTL_LOCK_FIELDS; i++) {
            json_object_set_new(lock, names[i],
                                i < 3 ? json_string(fields[i])
                                      : json_integer(strtoll(fields[i], NULL, 10)));
        }
        json_array_append_new(list, lock);
    }
    return list;
}
