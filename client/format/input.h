/* SPDX-License-Identifier: Apache-2.0 */
/* input: a text that a person has saved, as UTF-8. Editors and shells of Windows write UTF-16; it
 * is known by its byte order mark, or by the zeros in its first character. Everything else passes
 * as it is. Values (@FILE) are bytes, and do not come here.
 *
 * Ownership. Bytes are borrowed; an input is closed by its user. Threads: one at a time. */
#ifndef KVCTL_INPUT_H
#define KVCTL_INPUT_H

#include <iconv.h>

#include "multicast/base/bytes.h"

/* The error for invalid text. Its argument is the name of the encoding. */
#define KVCTL_INPUT_BROKEN "starts as %s, but is not valid in that encoding; save it as UTF-8"

/* Zero-initialised is an input at its beginning. */
struct kvctl_input {
    bool decided, converts;
    const char *encoding; /* NULL: UTF-8, or not decided */
    iconv_t converter;
    struct kv_buffer pending; /* the first bytes, or a part of a character */
};

/* Before the first bytes: the text has this encoding, whose name is borrowed. False: iconv does not
 * know it. */
bool format_input_assume(struct kvctl_input *input, const char *encoding);

/* Take the next bytes, and append what they complete to *text. False: they are not input->encoding;
 * take no more then. */
bool format_input_take(struct kvctl_input *input, kv_slice bytes, bool last,
                       struct kv_buffer *text);
void format_input_close(struct kvctl_input *input);

/* Convert a whole text in place. Returns NULL, or the encoding in which the text is invalid. */
const char *format_input_whole(struct kv_buffer *text);

/* Bytes of a byte order mark in front of a line, or 0. Any line may have one: files are put
 * together. */
size_t format_input_mark(const char *line, size_t size);

#endif
