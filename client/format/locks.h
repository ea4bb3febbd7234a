/* SPDX-License-Identifier: Apache-2.0 */
/* locks: tokens, and the oracle's list of locks, as text and JSON. The functions are pure. */
#ifndef CLIENT_FORMAT_LOCKS_H
#define CLIENT_FORMAT_LOCKS_H

#include "client/format/json.h"

#define KVCTL_TOKEN_BYTES_MAX 32

/* As in 1732700000000.1 */
void format_token_text(kv_token token, char text[KVCTL_TOKEN_BYTES_MAX]);

/* The fields of a row of KV_OP_LOCKS: state, mode, token, session, age and what is left, the last
 * two in ms. False: it has another form. */
#define KVCTL_LOCK_FIELDS     6
#define KVCTL_LOCK_TEXT_BYTES 128
bool format_lock_fields(kv_bytes value, char text[KVCTL_LOCK_TEXT_BYTES],
                        char *fields[KVCTL_LOCK_FIELDS]);

/* Both functions read a result of KV_OP_LOCKS, which may be NULL. */
bool format_locks_have(const kv_result *locks, kv_token token);
json_t *format_locks_json(const kv_result *locks, enum kvctl_encoding encoding);

#endif
