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
json_t *kvctl_bytes_json(enum kvctl_encoding encoding, kv_bytes bytes);

/* A JSON string from "%016llx" and the like. */
json_t *kvctl_text_json(const char *format, ...) __attribute__((format(printf, 1, 2)));

#endif
