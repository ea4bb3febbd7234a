/* SPDX-License-Identifier: Apache-2.0 */
/* kv_operations.h: the order, cancellation and bounds of operations. This is a part of kv.h, which
 * includes it; the rules for threads, ownership and errors are there. */
#ifndef KV_OPERATIONS_H
#define KV_OPERATIONS_H

#include "kv.h"

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

/* While this is on, an operation is sent only when the earlier ones of its keys have ended. If one
 * of those ends in doubt, it fails with KV_UNAVAILABLE. The write in doubt may still take effect
 * after operations that are submitted later. It is on by default; turn it off if the client serves
 * unrelated callers. See docs/reference/libkv-async.md. */
kv_status kv_client_keep_order(kv_client *client, bool on);

/* Cancel the operations that were submitted with this callback and context. The callback comes
 * with the next kv_client_run: KV_IN_DOUBT for a write that may have been sent, and otherwise
 * KV_INTERRUPTED. An answer that is already being delivered wins. A lock request or a waiting call
 * is withdrawn, and an unlock goes on without its caller. KV_NOT_FOUND: no such operation is in
 * flight. */
kv_status kv_cancel(kv_client *client, kv_done done, void *context);

/* Return the `to` of the range that has the keys with this prefix; it is empty if that has no end.
 * The result is stored in `room`, which needs as many bytes as the prefix has. */
kv_bytes kv_prefix_end(kv_bytes prefix, void *room);

#if defined(__GNUC__)
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
