/* SPDX-License-Identifier: Apache-2.0 */
/* bytes: memory that is there, slices and buffers. */
#include "multicast/base/bytes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>

#include "multicast/base/assert.h"

/* The first allocation of a buffer: most commands fit. */
#define BUFFER_BYTES_FIRST 256

/* Zeroed blocks from this size on are cleared by the kernel, in units that any page size divides. */
#define SPARSE_BYTES_MIN  (1024 * 1024)
#define SPARSE_UNIT_BYTES ((size_t)64 * 1024)

/* sysexits has no code for this; 12 is ENOMEM. */
#define EXIT_NO_MEMORY 12

static _Thread_local struct kv_rescue *rescue_of_thread;

struct kv_rescue *kv_rescue_set(struct kv_rescue *rescue)
{
    struct kv_rescue *before = rescue_of_thread;
    rescue_of_thread = rescue;
    return before;
}

static _Noreturn void no_memory(size_t size)
{
    if (rescue_of_thread != NULL) {
        rescue_of_thread->leave(rescue_of_thread);
    }
    fprintf(stderr,
            "out of memory: cannot allocate %zu bytes; raise the memory limit or "
            "reduce the load\n",
            size);
    _Exit(EXIT_NO_MEMORY);
}

void *kv_alloc(size_t size)
{
    void *memory = malloc(size == 0 ? 1 : size);
    if (memory == NULL) {
        no_memory(size);
    }
    return memory;
}

/* Clients and state machines have arrays for the largest command, and mostly use their first few
 * elements. calloc would touch all pages of a block that it recycles. */
void kv_clear_sparse(void *block, size_t size)
{
    uint8_t *memory = block;
    if (size < SPARSE_BYTES_MIN) {
        memset(memory, 0, size);
        return;
    }
    const size_t head = -(uintptr_t)memory % SPARSE_UNIT_BYTES;
    const size_t units = (size - head) / SPARSE_UNIT_BYTES * SPARSE_UNIT_BYTES;
    const size_t dropped = madvise(memory + head, units, MADV_DONTNEED) == 0 ? units : 0;
    memset(memory, 0, head);
    memset(memory + head + dropped, 0, size - head - dropped);
}

void *kv_alloc_zero(size_t count, size_t size)
{
    if (count == 1 && size >= SPARSE_BYTES_MIN) {
        void *block = kv_alloc(size);
        kv_clear_sparse(block, size);
        return block;
    }
    void *memory = calloc(count == 0 ? 1 : count, size == 0 ? 1 : size);
    if (memory == NULL) {
        no_memory(count * size);
    }
    return memory;
}

void *kv_realloc(void *memory, size_t size)
{
    void *moved = realloc(memory, size == 0 ? 1 : size);
    if (moved == NULL) {
        no_memory(size);
    }
    return moved;
}

void kv_free(void *memory)
{
    free(memory);
}

kv_slice kv_slice_of_text(const char *text)
{
    return kv_slice_of(text, strlen(text));
}

void kv_text_tame(char *text)
{
    for (uint8_t *at = (uint8_t *)text; *at != 0; at++) {
        if (at[0] == 0xc2 && at[1] >= 0x80 && at[1] < 0xa0) { /* U+0080 to U+009F */
            at[0] = at[1] = '?';
        } else if (*at < ' ' || *at == 0x7f) {
            *at = '?';
        }
    }
}

bool kv_slice_equal(kv_slice a, kv_slice b)
{
    return a.size == b.size && (a.size == 0 || memcmp(a.data, b.data, a.size) == 0);
}

void kv_buffer_reserve(struct kv_buffer *buffer, size_t more)
{
    KV_ASSERT(more <= SIZE_MAX / 4 && buffer->size <= SIZE_MAX / 4);
    size_t needed = buffer->size + more;
    if (needed <= buffer->capacity) {
        return;
    }
    size_t capacity = buffer->capacity == 0 ? BUFFER_BYTES_FIRST : buffer->capacity;
    while (capacity < needed) {
        capacity *= 2;
    }
    buffer->data = kv_realloc(buffer->data, capacity);
    buffer->capacity = capacity;
}

void kv_buffer_append(struct kv_buffer *buffer, const void *data, size_t size)
{
    if (size == 0) {
        return;
    }
    if (size > buffer->capacity - buffer->size) {
        kv_buffer_reserve(buffer, size);
    }
    memcpy(buffer->data + buffer->size, data, size);
    buffer->size += size;
}

void kv_buffer_close(struct kv_buffer *buffer)
{
    if (buffer->data != NULL) { /* most are never used */
        kv_free(buffer->data);
    }
    *buffer = (struct kv_buffer){0};
}
