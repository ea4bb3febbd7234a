/* SPDX-License-Identifier: Apache-2.0 */
/* kv_fetch: the pages that a key or a range needs. Nothing here is part of the state, and threads
 * are as for the machine. */
#ifndef PARTITION_KV_KV_FETCH_H
#define PARTITION_KV_KV_FETCH_H

#include "partition/engine/machine.h"

struct kv_machine;

/* The slots of machine.h. */
void kv_fetch_key(void *state, struct machine_variable key, struct kv_fetch *fetch);
void kv_fetch_range(void *state, const struct store_need *need, struct kv_fetch *fetch);

/* For keys that no command's body names: add each, and end. Their pages are then in memory, and the
 * wait was for many at a time. The keys are borrowed until the end. */
#define KV_AWAITED_KEYS 256
struct kv_awaited {
    struct kv_machine *machine;
    uint32_t count;
    kv_slice keys[KV_AWAITED_KEYS];
};
void kv_await_key(struct kv_awaited *awaited, kv_slice key);
void kv_await_end(struct kv_awaited *awaited);

#endif
