/* SPDX-License-Identifier: Apache-2.0 */
/* line: JSON with one value on each line. Pure; a line borrows from the text. */
#ifndef CLIENT_FORMAT_LINE_H
#define CLIENT_FORMAT_LINE_H

#include "client/format/json.h"

/* Strip the byte order mark and CR. A blank line becomes empty. */
kv_slice format_line_trim(kv_slice line);

/* Trim one line of a pipe, which may also be a JSON array with one request on each line. */
kv_slice format_line_of_pipe(kv_slice line);

/* Append JSON and a line end; frees it. */
void format_line_append(struct kv_buffer *lines, json_t *json);

#endif
