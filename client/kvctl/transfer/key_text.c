/* SPDX-License-Identifier: Apache-2.0 */
/* key_text: see the header. */
#include "client/kvctl/transfer/key_text.h"

#include <stdio.h>
#include <string.h>

#include "client/collections/names.h"
#include "client/format/shown.h"

/* A message shows at most this much of an escaped key. */
#define SHOWN_BYTES_MAX 160

struct kvctl_key_text kvctl_key_text_of(kv_slice stored)
{
    const kv_slice key = redis_user_key(stored);
    struct kvctl_key_text result;
    struct kv_buffer shown = {0};
    char database[32] = "";
    for (size_t size = key.size;; size--) {
        kv_buffer_clear(&shown);
        format_show(KVCTL_SHOWN_EXACT, kv_bytes_of(key.data, size), &shown);
        if (shown.size <= SHOWN_BYTES_MAX) {
            kv_buffer_append(&shown, "...", size < key.size ? strlen("...") : 0);
            break;
        }
    }
    kv_buffer_append(&shown, "", 1);
    if (redis_database_of(stored) != 0) {
        (void)snprintf(database, sizeof database, " of database %u", redis_database_of(stored));
    }
    (void)snprintf(result.text, sizeof result.text, "'%s'%s", (const char *)shown.data, database);
    kv_buffer_close(&shown);
    return result;
}
