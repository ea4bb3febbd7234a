/* SPDX-License-Identifier: Apache-2.0 */
/* coder: one function describes a form for both directions, so that what is signed and what is
 * checked cannot drift apart.
 *
 * Fields have fixed widths and are little endian: a value has exactly one form.
 * Errors.     A reader's failure is sticky, and what it reads then is zero: read straight through
 *             and ask once.
 * Ownership.  A writer appends to the caller's buffer and changes no field; slices that are read
 *             borrow from the input. Pure. */
#ifndef KV_COUNTER_CODER_H
#define KV_COUNTER_CODER_H

#include <string.h>

#include "multicast/base/bytes.h"

struct coder {
    struct kv_buffer *out; /* NULL: it reads */
    kv_slice rest;
    bool failed;
};

#define CODER_TO(buffer) (&(struct coder){.out = (buffer)})

/* Inline, since the size is nearly always a small constant. */
static inline void coder_raw(struct coder *coder, void *bytes, size_t size)
{
    struct kv_buffer *out = coder->out;
    if (out != NULL && out->capacity - out->size > size) {
        memcpy(out->data + out->size, bytes, size);
        out->size += size;
    } else if (out != NULL) {
        kv_buffer_append(out, bytes, size);
    } else if (coder->failed || coder->rest.size < size) {
        coder->failed = true;
        memset(bytes, 0, size);
    } else if (size > 0) {
        memcpy(bytes, coder->rest.data, size);
        coder->rest = (kv_slice){coder->rest.data + size, coder->rest.size - size};
    }
}
void coder_u64(struct coder *coder, uint64_t *value);

/* A number up to `max`. */
void coder_u32(struct coder *coder, uint32_t *value, uint32_t max);
void coder_bool(struct coder *coder, bool *value);

/* Up to `max` bytes, behind their number. */
void coder_slice(struct coder *coder, kv_slice *value, uint32_t max);

/* Printable ASCII without spaces, in `size` bytes with the final NUL. */
void coder_word(struct coder *coder, char *text, uint32_t size);

/* The next bytes of a reader; empty if it has fewer. */
kv_slice coder_take(struct coder *coder, size_t size);

static inline void coder_require(struct coder *coder, bool good)
{
    coder->failed = coder->failed || !good;
}

/* Return whether there is more to read, and whether all was read without an error. */
static inline bool coder_has_more(const struct coder *coder)
{
    return !coder->failed && coder->rest.size > 0;
}
static inline bool coder_is_done(const struct coder *coder)
{
    return !coder->failed && coder->rest.size == 0;
}

#endif
