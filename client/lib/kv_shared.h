/* SPDX-License-Identifier: Apache-2.0 */
/* kv_shared: operations that join the work of unrelated callers. For the programs of this tree; no
 * part of libkv's interface. [docs/internals/protocol/waiting.md, SK6] */
#ifndef CLIENT_LIB_KV_SHARED_H
#define CLIENT_LIB_KV_SHARED_H

#include "client/lib/kv.h"

struct kv_sharing {
    /* The operation does not wait for a stuck key. Its callback gets KV_BUSY as soon as it is
     * certain that nothing was executed, so the caller can submit the parts separately. */
    bool avoids_stuck;
    bool is_unrelated; /* Each part of the TXN has one key, so the planner ignores it. */
    /* For each of the TXN's `steps`, whether a part begins with it; or NULL. Watches and histories
     * then get the value that each part has left [watches.md, OW15]. No step may delete a range. */
    const bool *firsts;
};

/* As kv_submit. */
kv_status kv_submit_shared(kv_client *client, const kv_op *op, struct kv_sharing sharing,
                           kv_done done, void *context);

/* Return whether `firsts` has an effect in this cluster. */
bool kv_keeps_each_value(const kv_client *client);

/* Return why a node has refused an operation for lack of space after `since_us` of kv_now_us, or
 * NULL if none has. The caller can then keep operations that need space apart from the others. */
const char *kv_client_why_full(const kv_client *client, uint64_t since_us);

/* [watches.md, OW7] From now on, ordered watches treat the writes of all clients that were given
 * this number as those of one client. It begins as 0, and must outlast them. */
void kv_client_share_clock(kv_client *client, _Atomic uint64_t *highest_clock);

/* Return the time for which a lock or lease of this client is certain to last without a renewal. */
uint64_t kv_lock_left_us(const kv_client *client, kv_token token);

#endif
