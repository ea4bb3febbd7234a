/* SPDX-License-Identifier: Apache-2.0 */
/* http_writer: JSON as text, a piece at a time. The text of a value can be six times its size, and
 * a slow reader would keep all of it in memory. The bytes are those of JSON_COMPACT. One thread. */
#ifndef CLIENT_GATE_HTTP_HTTP_WRITER_H
#define CLIENT_GATE_HTTP_HTTP_WRITER_H

#include "client/format/operation.h"

/* JSON that takes no more memory than this is written at once. */
#define HTTP_WRITER_SMALL_BYTES ((size_t)64 * 1024)

/* An id nests as deep as a request; answers add a few levels of their own. */
#define HTTP_WRITER_DEPTH_MAX (KVCTL_NESTING_MAX + 8)

/* A zeroed writer is empty. */
struct http_writer {
    json_t *queue; /* the values to write; the first may be in progress */
    uint32_t depth;
    struct http_writer_frame {
        json_t *json;
        size_t done;  /* elements, or bytes of a string */
        void *member; /* the next one of an object */
    } frames[HTTP_WRITER_DEPTH_MAX];
};

/* Takes the JSON. */
void http_writer_add(struct http_writer *writer, json_t *json);

bool http_writer_is_empty(const struct http_writer *writer);

/* Append the next piece, and `end` after the last piece of each value. It must not be empty. */
void http_writer_next(struct http_writer *writer, const char *end, struct kv_buffer *text);

void http_writer_close(struct http_writer *writer);

#endif
