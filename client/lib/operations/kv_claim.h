/* SPDX-License-Identifier: Apache-2.0 */
/* kv_claim: a thread has a client to itself for the length of a call. Another thread's call is
 * refused meanwhile, and touches nothing. If it waited instead, a kv_unlock could wait for ever
 * behind a kv_lock. */
#ifndef CLIENT_LIB_KV_CLAIM_H
#define CLIENT_LIB_KV_CLAIM_H

#include <stdatomic.h>

#include "client/lib/kv.h"

/* These failures have no client in which their text could be stored. */
struct kv_thread {
    const kv_client *refused; /* This thread's last call found this client in use. */
    const char *open_error;   /* This fixed text is of its last kv_client_open, or it is NULL. */
};
extern thread_local struct kv_thread kv_thread;

/* A client's owner is the thread that is in a call, or NULL. */
typedef struct kv_thread *_Atomic kv_owner;

struct kv_claim {
    kv_owner *taken; /* This is NULL in a nested call. */
    bool is_held;
};

static inline struct kv_claim kv_claim_take(const kv_client *client, kv_owner *owner)
{
    struct kv_thread *present = NULL;
    if (atomic_compare_exchange_strong(owner, &present, &kv_thread)) {
        kv_thread.refused = NULL;
        return (struct kv_claim){.taken = owner, .is_held = true};
    }
    if (present != &kv_thread) {
        kv_thread.refused = client;
    }
    return (struct kv_claim){.is_held = present == &kv_thread};
}

static inline void kv_claim_release(const struct kv_claim *claim)
{
    if (claim->taken != NULL) {
        atomic_store_explicit(claim->taken, NULL, memory_order_release);
    }
}

/* Declare a claim that lasts until the end of the block. It is not held if the client is NULL, or
 * in use by another thread. */
#define KV_CLAIM(name, client)                                                                     \
    __attribute__((cleanup(kv_claim_release))) const struct kv_claim name =                        \
        (client) == NULL ? (struct kv_claim){0} : kv_claim_take(client, &(client)->owner)

#endif
