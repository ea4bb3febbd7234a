/* SPDX-License-Identifier: Apache-2.0 */
/* bytes: borrowed views and growable buffers of bytes.
 *
 * A kv_slice borrows; a kv_buffer owns. Memory comes from kv_alloc, which ends the process with a clear line
 * when there is none: all sizes are bounded by limits.h, so this is an operator's limit, not an input's doing.
 * Code that runs in somebody else's program sets a kv_rescue instead. */
#ifndef KV_BASE_BYTES_H
#define KV_BASE_BYTES_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* Borrowed bytes; data may be NULL when size is 0. */
typedef struct {
    const uint8_t *data;
    size_t size;
} kv_slice;

/* Owned bytes; zero-initialised is a valid empty buffer. */
struct kv_buffer {
    uint8_t *data;
    size_t size;
    size_t capacity;
};

/* Memory, never NULL: ends the process (exit status 12) when there is none. kv_alloc_zero clears it. */
void *kv_alloc(size_t size) __attribute__((malloc, returns_nonnull));
void *kv_alloc_zero(size_t count, size_t size) __attribute__((malloc, returns_nonnull));

/* Zero a block of the heap. The pages of a large one take no memory until they are used. */
void kv_clear_sparse(void *block, size_t size);
void *kv_realloc(void *memory, size_t size) __attribute__((returns_nonnull));
void kv_free(void *memory);

/* What the calling thread does when there is no memory, instead of ending the process: `leave` does not return. NULL: nothing. It is
 * borrowed until another one is set; returns the one before. */
struct kv_rescue {
    void (*leave)(struct kv_rescue *rescue);
};
struct kv_rescue *kv_rescue_set(struct kv_rescue *rescue);

static inline kv_slice kv_slice_of(const void *data, size_t size)
{
    return (kv_slice){(const uint8_t *)data, size};
}

/* A slice of a C string, without its final NUL. */
kv_slice kv_slice_of_text(const char *text);

/* Put '?' for the control characters of a text from the network: in a terminal or a log they would be commands, or lines of their own. */
void kv_text_tame(char *text);

bool kv_slice_equal(kv_slice a, kv_slice b);

/* Lexicographic order of unsigned bytes; <0, 0, >0. */
static inline int kv_slice_compare(kv_slice a, kv_slice b)
{
    size_t common = a.size < b.size ? a.size : b.size;
    int order = common == 0 ? 0 : memcmp(a.data, b.data, common);
    if (order != 0) {
        return order;
    }
    return a.size < b.size ? -1 : a.size > b.size;
}

/* Make room for `more` bytes behind size. The pointer data may change. */
void kv_buffer_reserve(struct kv_buffer *buffer, size_t more);

/* Append a copy of size bytes. */
void kv_buffer_append(struct kv_buffer *buffer, const void *data, size_t size);

/* Forget the content, keep the memory. */
static inline void kv_buffer_clear(struct kv_buffer *buffer)
{
    buffer->size = 0;
}

/* Free the memory; the buffer is empty and valid afterwards. */
void kv_buffer_close(struct kv_buffer *buffer);

static inline kv_slice kv_buffer_slice(const struct kv_buffer *buffer)
{
    return (kv_slice){buffer->data, buffer->size};
}

#endif
