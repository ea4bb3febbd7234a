/* SPDX-License-Identifier: Apache-2.0 */
/* json_text: writes jansson's values as text, with the bytes of JSON_COMPACT.
 *
 * jansson calls a function for each byte of a string, both to check it and to write it. These
 * functions test eight bytes at once. [architecture.md]
 *
 * Threads: any. */
#ifndef CLIENT_FORMAT_JSON_TEXT_H
#define CLIENT_FORMAT_JSON_TEXT_H

#include "client/format/json.h"

/* Return whether jansson accepts the bytes as a string. */
bool format_is_utf8(kv_bytes bytes);

/* `data` is within a string of JSON text, and not within an escape. Return how many bytes can be
 * skipped so that the same still holds. */
size_t format_json_skip(const char *data, size_t size);

/* Return a *raw* value, for which format_json_write gives this text. Unlike jansson, that keeps
 * each number as it is written. NULL: the text is not JSON. The caller owns the reference. */
json_t *format_json_raw(kv_bytes text);
bool format_json_is_raw(const json_t *json);

/* Both append to `text`, unless that is NULL, and return the number of bytes. The first writes any
 * part of a string, without quotes. For the second, no object's key may contain a NUL, which
 * jansson's parser ensures. */
size_t format_json_escape(struct kv_buffer *text, const char *data, size_t size);
size_t format_json_write(struct kv_buffer *text, const json_t *json);

/* Append the text of format_bytes_json with the encoding utf8, without making that value. */
void format_json_write_bytes(struct kv_buffer *text, kv_bytes bytes);

/* Return the raw value [key, value], which saves a listing most of its
 * allocations. NULL: the row is too large for
 * that, or has too many escapes. `scratch` is overwritten. */
json_t *format_json_written_row(kv_bytes key, kv_bytes value, struct kv_buffer *scratch);

#endif
