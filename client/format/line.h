/* SPDX-License-Identifier: Apache-2.0 */
/* line: JSON with one value on each line. Pure; a line borrows from the text. */
#ifndef CLIENT_FORMAT_LINE_H
#define CLIENT_FORMAT_LINE_H

#include "client/format/json.h"

/* A line without byte order mark and CR; empty if it is blank. */
kv_slice format_line_trim(kv_slice line);

/* The same for one of many lines: a JSON array with one request on each is as good as the lines. */
kv_slice format_line_of_pipe(kv_slice line);

/* Append JSON and a line end; frees it. */
void format_line_append(struct kv_buffer *lines, json_t *json);

#endif
