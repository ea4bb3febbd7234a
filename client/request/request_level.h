/* SPDX-License-Identifier: Apache-2.0 */
/* request_level: one level of names below a prefix, as a directory lists them.
 *
 * A key whose rest has a delimiter stands for the name up to that delimiter, and the other keys of
 * that name are skipped. So the cost follows the names. Threads: that of the reader. */
#ifndef CLIENT_REQUEST_REQUEST_LEVEL_H
#define CLIENT_REQUEST_REQUEST_LEVEL_H

#include "client/format/reserved.h"
#include "client/lib/kv_cursor.h"

/* The key up to the first of these characters after `front` bytes, or the whole key. One that
 * begins a key ends no name, so that the keys of a tree such as /app/db are not all named "/". */
kv_slice request_name_by_separators(kv_slice key, size_t front, const char *separators);

/* A level must not be copied. */
struct request_level {
    /* Set these, and zero the rest. The bytes are borrowed. */
    size_t front;           /* bytes of the prefix */
    const char *separators; /* as above; NULL: there is a delimiter instead */
    kv_slice delimiter;
    struct wire_range hidden;

    /* The name that was given last. It is valid until the next call. */
    kv_slice name;
    bool is_key; /* The name has no delimiter, and is row `row` of cursor.page. */
    uint32_t row;

    kv_cursor cursor; /* Initialise it for the range, forwards, and finish it. */
    uint32_t next_row, names_of_page;
    uint8_t after[KV_KEY_BYTES_MAX];
    size_t after_size; /* `after` is the least key that no given name covers; 0: none is given */
};

/* False: there is no further name, or cursor.status says why it cannot be read. */
bool request_level_next(struct request_level *level);

#endif
