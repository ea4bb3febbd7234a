/* SPDX-License-Identifier: Apache-2.0 */
/* lua_heap: all of Lua's memory, at a fixed address. Blocks are cut from its end, and a freed one
 * goes to the list of its size class.
 *
 * LP16 Each call begins with an *image*: a copy of the heap from just after its program's top level
 *      has run. Whatever the call before has left in the heap is erased first.
 *
 * Tests. tests/unit/calls/test_lua_calls.c */
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "multicast/base/assert.h"
#include "multicast/wire/programs.h"
#include "partition/calls/lua/lua_internal.h"

/* Each call copies its image, so that is small. All images count towards LUA_PROCESS_BYTES. */
#define IMAGE_BYTES_MAX  ((size_t)4 * 1024 * 1024)
#define IMAGES_BYTES_MAX (2 * IMAGE_BYTES_MAX)
/* The pages of a larger heap go back to the system after a call. */
#define KEPT_BYTES (IMAGE_BYTES_MAX + (size_t)1024 * 1024)

/* Small blocks have a class for each multiple of the alignment, and larger ones four classes for
 * each power of two. */
#define ALIGNMENT   ((size_t)16)
#define SMALL_BITS  10
#define SMALL_BYTES ((size_t)1 << SMALL_BITS)
#define STEP_BITS   2
#define HEAP_BITS   26
#define CLASSES     (SMALL_BYTES / ALIGNMENT + 1 + ((HEAP_BITS - SMALL_BITS) << STEP_BITS))
static_assert(LUA_HEAP_BYTES == (size_t)1 << HEAP_BITS, "the largest block has a class");

struct heap {
    alignas(ALIGNMENT) size_t used; /* with this header; 0: it is erased */
    lua_State *lua;
    void *free[CLASSES];
};

struct size_class {
    size_t index, bytes; /* Both are 0 for no block. */
};

static struct heap *heap;
static struct image {
    uint64_t id;
    struct heap *copy;
} images[WIRE_PROGRAMS_MAX];

static struct size_class class_of(size_t size)
{
    if (size <= SMALL_BYTES) {
        return (struct size_class){howmany(size, ALIGNMENT), roundup(size, ALIGNMENT)};
    }
    const size_t bits = 63 - (size_t)__builtin_clzll(size - 1);
    const size_t steps = (size - 1) >> (bits - STEP_BITS); /* 4 to 7 */
    const size_t first = SMALL_BYTES / ALIGNMENT + 1 + ((bits - SMALL_BITS) << STEP_BITS);
    return (struct size_class){first + steps - (1U << STEP_BITS), (steps + 1)
                                                                      << (bits - STEP_BITS)};
}

static void *take_block(struct size_class class)
{
    void *block = heap->free[class.index];
    if (block != NULL) {
        heap->free[class.index] = *(void **)block;
    } else if (class.bytes <= LUA_HEAP_BYTES - heap->used) {
        block = (char *)heap + heap->used;
        heap->used += class.bytes;
    }
    return block;
}

/* This is a lua_Alloc. Without a block, `old_size` is no size. */
static void *allocate(void *context, void *old, size_t old_size, size_t size)
{
    (void)context;
    if (size > LUA_HEAP_BYTES) {
        return NULL;
    }
    const struct size_class before = class_of(old == NULL ? 0 : old_size);
    const struct size_class after = class_of(size);
    if (after.index == before.index) {
        return old;
    }
    void *block = size == 0 ? NULL : take_block(after);
    if (old == NULL || (block == NULL && size > 0)) {
        return block;
    }
    if (block != NULL) {
        memcpy(block, old, MIN(old_size, size));
    }
    *(void **)old = heap->free[before.index];
    heap->free[before.index] = old;
    return block;
}

/* Map zeros over the heap, or anywhere if there is none yet. */
static bool map_zeros(void)
{
    const int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE | (heap == NULL ? 0 : MAP_FIXED);
    void *memory = mmap(heap, LUA_HEAP_BYTES, PROT_READ | PROT_WRITE, flags, -1, 0);
    heap = memory == MAP_FAILED ? NULL : memory;
    return heap != NULL;
}

bool heap_open(void)
{
    KV_ASSERT(heap == NULL);
    return map_zeros();
}

bool heap_erase(void)
{
    if (heap->used > KEPT_BYTES) {
        return map_zeros();
    }
    memset(heap, 0, heap->used);
    return true;
}

lua_State *heap_begin(void)
{
    KV_ASSERT(heap->used == 0);
    heap->used = sizeof *heap;
    heap->lua = lua_newstate(allocate, NULL);
    KV_ASSERT(heap->lua != NULL);
    return heap->lua;
}

bool heap_fits_image(void)
{
    return heap->used <= IMAGE_BYTES_MAX;
}

void heap_save(uint64_t id)
{
    size_t bytes = heap->used;
    KV_ASSERT(heap_fits_image());
    for (struct image *image = images; image < images + WIRE_PROGRAMS_MAX; image++) {
        const bool is_current = image->id / WIRE_PROGRAMS_MAX == id / WIRE_PROGRAMS_MAX;
        if (image->copy != NULL && is_current && image->id != id &&
            bytes + image->copy->used <= IMAGES_BYTES_MAX) {
            bytes += image->copy->used;
        } else {
            kv_free(image->copy);
            image->copy = NULL;
        }
    }
    images[id % WIRE_PROGRAMS_MAX] =
        (struct image){id, memcpy(kv_alloc(heap->used), heap, heap->used)};
}

lua_State *heap_restore(uint64_t id)
{
    const struct image *image = &images[id % WIRE_PROGRAMS_MAX];
    KV_ASSERT(heap->used == 0);
    if (image->copy == NULL || image->id != id) {
        return NULL;
    }
    memcpy(heap, image->copy, image->copy->used);
    return heap->lua;
}
