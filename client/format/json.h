/* SPDX-License-Identifier: Apache-2.0 */
/* json: bytes and formatted text as JSON values. The caller owns each returned reference. */
#ifndef CLIENT_FORMAT_JSON_H
#define CLIENT_FORMAT_JSON_H

#include <jansson.h>

#include "client/format/encoding.h"

/* Version of the JSON forms of -o json and of kvctl pipe; rises when a field changes its meaning
 * or goes. */
#define KVCTL_JSON_SCHEMA 2

/* Bytes as JSON: a string in the encoding; with utf8, bytes that are not UTF-8 as {"hex":
 * "..."}. */
json_t *format_bytes_json(enum kvctl_encoding encoding, kv_bytes bytes);

/* A JSON string from "%016llx" and the like. */
json_t *format_text_json(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Follows JSON text byte by byte, so that limits can be checked before a tree is built. It does not
 * validate the text. Zero-initialise it. */
struct format_json_scan {
    enum { FORMAT_JSON_OUTSIDE, FORMAT_JSON_STRING, FORMAT_JSON_ESCAPE } place;
    size_t depth, depth_max; /* the current and the deepest nesting of brackets */
    size_t values;           /* within brackets; an empty array or object counts as holding one */
};

void format_json_scan_byte(struct format_json_scan *scan, uint8_t byte);
struct format_json_scan format_json_scan_all(kv_slice text);

/* Append a JSON object's text to *ret, with a placeholder for each field that holds more than
 * `values_max` values. */
void format_json_prune(kv_slice object, size_t values_max, struct kv_buffer *ret);

/* Return the text of an object's member at this place, if that is an object or an array. */
kv_slice format_json_member(kv_slice object, size_t place);

/* Return true if format_json_prune has replaced this field. `field` may be NULL. */
bool format_json_is_pruned(const json_t *field);

#endif
