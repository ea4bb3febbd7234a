/* SPDX-License-Identifier: Apache-2.0 */
/* shown: bytes as a person may see them. What is printable UTF-8 stays; what a terminal would obey,
 * and what is no text, is written as in the encoding "escape". The user's locale plays no part. For
 * one thread; nothing fails. */
#ifndef KVCTL_SHOWN_H
#define KVCTL_SHOWN_H

#include "client/format/encoding.h"

enum kvctl_shown {
    KVCTL_SHOWN_EXACT, /* a backslash is doubled: "escape" decodes it to the same bytes */
    KVCTL_SHOWN_LINE,  /* a backslash stays: a sentence, which may have escapes already */
    KVCTL_SHOWN_LINES, /* line ends and tabs stay, too */
};

/* Append to *text. Returns the columns that it takes. */
size_t format_show(enum kvctl_shown how, kv_bytes bytes, struct kv_buffer *text);

/* Append a key or value for a table or a message: in the encoding, and with utf8 as
 * KVCTL_SHOWN_EXACT. */
void format_show_encoded(enum kvctl_encoding encoding, kv_bytes bytes, struct kv_buffer *text);

#endif
