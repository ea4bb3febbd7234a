/* SPDX-License-Identifier: Apache-2.0 */
/* kv_fetch: see the header. */
#include "partition/kv/kv_fetch.h"

#include "partition/kv/kv_internal.h"
#include "partition/store/store_fetch.h"

/* One in this many awaited keys is sampled, to tell whether the others need fetching. */
#define SAMPLE_KEYS 16

void kv_fetch_key(void *state, struct machine_variable key, struct kv_fetch *fetch)
{
    struct kv_machine *machine = state;
    store_fetch_key(machine->rows, key.key, fetch);
    store_fetch_key(machine->stubs, key.key, fetch);
    kv_bond_fetch(&machine->bonds, key.key, key.write, fetch);
    if (key.write && machine->moves.marks != KV_MARKS_NONE) {
        kv_mark_fetch(machine, key.key, fetch);
    }
}

void kv_fetch_range(void *state, const struct store_need *need, struct kv_fetch *fetch)
{
    struct kv_machine *machine = state;
    store_fetch(machine->rows, need, fetch);
    store_fetch(machine->bonds.of_keys, need, fetch);
    kv_bonds_fetch_receipts(&machine->bonds, fetch);
}

static struct kv_fetch fetch_awaited(const struct kv_awaited *awaited, uint32_t stride)
{
    struct kv_fetch fetch = {.pages_max = KV_FETCH_WAIT_PAGES_MAX};
    for (uint32_t i = 0; i < awaited->count; i += stride) {
        const struct machine_variable key = {awaited->keys[i], /* write */ true};
        kv_fetch_key(awaited->machine, key, &fetch);
    }
    return fetch;
}

void kv_await_end(struct kv_awaited *awaited)
{
    bool missing = fetch_awaited(awaited, SAMPLE_KEYS).missing > 0;
    for (uint32_t round = 0; missing && round < KV_FETCH_WAIT_ROUNDS_MAX; round++) {
        const struct kv_fetch fetch = fetch_awaited(awaited, 1);
        missing = kv_fetch_wait(&fetch);
    }
    awaited->count = 0;
}

void kv_await_key(struct kv_awaited *awaited, kv_slice key)
{
    awaited->keys[awaited->count++] = key;
    if (awaited->count == KV_AWAITED_KEYS) {
        kv_await_end(awaited);
    }
}
