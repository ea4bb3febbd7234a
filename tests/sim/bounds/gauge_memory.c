/* SPDX-License-Identifier: Apache-2.0 */
/* gauge_memory: the allocator, with an account for each node's process. A block ends with a tag
 * that names its account and its call site, so any process may free it. */
#include <malloc.h>

#include "multicast/base/assert.h"
#include "tests/sim/bounds/gauges.h"

#define ACCOUNTS_MAX 8
#define SITES_MAX    4096

/* Three nodes of this size still fit into a small machine. */
#define HOPELESS_MIB 512

struct account {
    const struct os_process *process;
    int64_t bytes, site_bytes[SITES_MAX];
};

struct tag {
    uintptr_t seal; /* the complement of the block's address; other blocks have no tag */
    uint32_t size;
    uint16_t account, site;
};

static struct account accounts[ACCOUNTS_MAX], zeros[ACCOUNTS_MAX]; /* zeros: by machine */
static uint32_t account_count;
static const void *sites[SITES_MAX];
static const void *outer_caller; /* the caller of the running function of bytes.h */

void gauge_memory_attach(struct os_process *node)
{
    KV_ASSERT(account_count < ACCOUNTS_MAX && node->machine->number < ACCOUNTS_MAX);
    struct account *account = &accounts[account_count++];
    *account = zeros[node->machine->number];
    account->process = node;
    node->owner = account;
}

void gauge_memory_calibrate(void)
{
    for (struct account *account = accounts; account < accounts + account_count; account++) {
        struct account *zero = &zeros[account->process->machine->number];
        zero->bytes = -account->bytes;
        for (uint32_t site = 0; site < SITES_MAX; site++) {
            zero->site_bytes[site] = -account->site_bytes[site];
        }
        *account = (struct account){.process = account->process};
    }
}

static void read_account(const struct account *account, enum gauge gauge)
{
    const int64_t mib = account->bytes / MIB;
    if (!gauge_raise(gauge, (double)mib)) {
        return;
    }
    uint32_t largest = 0;
    for (uint32_t site = 0; site < SITES_MAX; site++) {
        /* A site's place in the table differs between runs, so the address breaks a tie. */
        const int64_t lead = account->site_bytes[site] - account->site_bytes[largest];
        if (lead > 0 || (lead == 0 && (uintptr_t)sites[site] > (uintptr_t)sites[largest])) {
            largest = site;
        }
    }
    figures->sites[gauge] = sites[largest];
    if (mib >= HOPELESS_MIB) {
        gauges_cut_short();
    }
}

void gauge_memory_read(enum gauge gauge)
{
    for (uint32_t i = 0; i < account_count; i++) {
        if (!accounts[i].process->ended) {
            read_account(&accounts[i], gauge);
        }
    }
}

static uint16_t site_of(const void *caller)
{
    uint32_t site = (uint32_t)((uintptr_t)caller % SITES_MAX);
    for (uint32_t tries = 0; sites[site] != NULL && sites[site] != caller; tries++) {
        KV_ASSERT(tries < SITES_MAX);
        site = (site + 1) % SITES_MAX;
    }
    sites[site] = caller;
    return (uint16_t)site;
}

static struct tag *tag_of(void *block)
{
    return (struct tag *)(void *)((char *)block + malloc_usable_size(block)) - 1;
}

static void *charge(void *block, size_t size, const void *caller)
{
    struct account *account = os.self == NULL || gauge_is_in_disk ? NULL : os.self->owner;
    if (block == NULL || account == NULL) {
        return block;
    }
    const uint16_t site = site_of(outer_caller != NULL ? outer_caller : caller);
    *tag_of(block) =
        (struct tag){~(uintptr_t)block, (uint32_t)size, (uint16_t)(account - accounts), site};
    account->bytes += (int64_t)size;
    account->site_bytes[site] += (int64_t)size;
    gauge_count_allocation();
    read_account(account, GAUGE_MEMORY);
    return block;
}

static void refund(void *block)
{
    struct tag *tag = block == NULL ? NULL : tag_of(block);
    if (tag != NULL && tag->seal == ~(uintptr_t)block) {
        accounts[tag->account].bytes -= tag->size;
        accounts[tag->account].site_bytes[tag->site] -= tag->size;
        tag->seal = 0;
    }
}

/* OS_WRAP would put a function of its own between the caller and the body. CMakeLists.txt lists the
 * names that this macro wraps. */
#define WRAP(name, type, parameters)                                                               \
    type __real_##name parameters;                                                                 \
    type __wrap_##name parameters;                                                                 \
    type __wrap_##name parameters

#define CALLER __builtin_return_address(0)

WRAP(malloc, void *, (size_t size))
{
    return charge(__real_malloc(size + sizeof(struct tag)), size, CALLER);
}

WRAP(calloc, void *, (size_t count, size_t size))
{
    return charge(__real_calloc(1, count * size + sizeof(struct tag)), count * size, CALLER);
}

WRAP(realloc, void *, (void *block, size_t size))
{
    refund(block);
    return charge(__real_realloc(block, size + sizeof(struct tag)), size, CALLER);
}

WRAP(free, void, (void *block))
{
    refund(block);
    __real_free(block);
}

/* ---- The functions of bytes.h allocate for their callers ---- */

WRAP(kv_alloc, void *, (size_t size))
{
    outer_caller = CALLER;
    void *block = __real_kv_alloc(size);
    outer_caller = NULL;
    return block;
}

WRAP(kv_alloc_zero, void *, (size_t count, size_t size))
{
    outer_caller = CALLER;
    void *block = __real_kv_alloc_zero(count, size);
    outer_caller = NULL;
    return block;
}

WRAP(kv_realloc, void *, (void *block, size_t size))
{
    outer_caller = CALLER;
    void *moved = __real_kv_realloc(block, size);
    outer_caller = NULL;
    return moved;
}

WRAP(kv_buffer_reserve, void, (struct kv_buffer * buffer, size_t more))
{
    outer_caller = CALLER;
    __real_kv_buffer_reserve(buffer, more);
    outer_caller = NULL;
}

WRAP(kv_buffer_append, void, (struct kv_buffer * buffer, const void *data, size_t size))
{
    outer_caller = CALLER;
    __real_kv_buffer_append(buffer, data, size);
    outer_caller = NULL;
}
