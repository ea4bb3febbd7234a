/* SPDX-License-Identifier: Apache-2.0 */
/* word: quotes a name for the commands that the mirror prints and records (settings.h). */
#include <stdio.h>
#include <string.h>

#include "client/mirror/settings.h"

static bool is_quotable(uint8_t byte)
{
    return byte >= ' ' && byte <= '~' && byte != '\'' && byte != '\\';
}

void mirror_append_word(struct kv_buffer *ret, kv_slice word)
{
    bool is_plain = true;
    for (size_t i = 0; i < word.size; i++) {
        is_plain = is_plain && is_quotable(word.data[i]);
    }
    kv_buffer_append(ret, is_plain ? "'" : "$'", is_plain ? 1 : 2);
    for (size_t i = 0; i < word.size; i++) {
        char code[sizeof "\\xff"];
        (void)snprintf(code, sizeof code, is_quotable(word.data[i]) ? "%c" : "\\x%02x",
                       word.data[i]);
        kv_buffer_append(ret, code, strlen(code));
    }
    kv_buffer_append(ret, "'", 1);
}
