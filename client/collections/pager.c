/* SPDX-License-Identifier: Apache-2.0 */
/* pager: see the header. */
#include "client/collections/pager.h"

#include <string.h>

#include "multicast/base/assert.h"

struct redis_block {
    LIST_ENTRY(redis_block) in_pager;
    size_t size;
    max_align_t memory[];
};

bool redis_pager_try(struct redis_pager *pager, void (*work)(void *context), void *context)
{
    jmp_buf escape;
    if (setjmp(escape) != 0) {
        pager->escape = NULL;
        return false;
    }
    pager->escape = &escape;
    redis_pager_check(pager);
    work(context);
    pager->escape = NULL;
    return true;
}

[[noreturn]] void redis_pager_leave(struct redis_pager *pager, const char *error)
{
    KV_ASSERT(pager->escape != NULL);
    if (pager->error == NULL) {
        pager->error = error;
    }
    longjmp(*pager->escape, 1);
}

void redis_pager_check(struct redis_pager *pager)
{
    if (pager->bytes + pager->pins.bytes > REDIS_PAGER_BYTES_MAX) {
        redis_pager_leave(pager, "ERR the command needs more than 512 MiB of the gateway's memory; "
                                 "nothing was changed");
    }
}

void *redis_pager_resize(struct redis_pager *pager, void *memory, size_t size)
{
    struct redis_block *block = NULL;
    size_t before = 0;
    if (memory != NULL) {
        block = (struct redis_block *)((uint8_t *)memory - offsetof(struct redis_block, memory));
        before = block->size;
        pager->bytes -= sizeof *block + before;
        LIST_REMOVE(block, in_pager);
    }
    block = kv_realloc(block, sizeof *block + size);
    block->size = size;
    pager->bytes += sizeof *block + size;
    LIST_INSERT_HEAD(&pager->blocks, block, in_pager);
    if (size > before) {
        memset((uint8_t *)block->memory + before, 0, size - before);
    }
    return block->memory;
}

kv_slice redis_pager_keep(struct redis_pager *pager, kv_slice bytes)
{
    void *copy = redis_pager_resize(pager, NULL, bytes.size);
    if (bytes.size > 0) {
        memcpy(copy, bytes.data, bytes.size);
    }
    return kv_slice_of(copy, bytes.size);
}

bool redis_pager_find(struct redis_pager *pager, struct redis_wanted page, kv_slice *ret)
{
    redis_pager_check(pager);
    if (redis_cache_find(pager->cache, page.name, &pager->pins, ret)) {
        return true;
    }
    page.name = redis_pager_keep(pager, page.name);
    kv_buffer_append(&pager->wanted, &page, sizeof page);
    return false;
}

void redis_pager_clear(struct redis_pager *pager)
{
    for (struct redis_block *next = LIST_FIRST(&pager->blocks); next != NULL;) {
        struct redis_block *block = next;
        next = LIST_NEXT(block, in_pager);
        kv_free(block);
    }
    LIST_INIT(&pager->blocks);
    kv_buffer_close(&pager->wanted);
    pager->error = NULL;
    pager->bytes = 0;
}

void redis_pager_close(struct redis_pager *pager)
{
    redis_pager_clear(pager);
    redis_cache_release(pager->cache, &pager->pins);
    pager->fetches = 0;
}
