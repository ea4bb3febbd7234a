/* SPDX-License-Identifier: Apache-2.0 */
/* locked: what becomes of an operation whose keys somebody has locked.
 *
 * It waits for its turn, --timeout at most, and ends with KV_LOCKED then: not executed, and never
 * will be. So a write does not queue up behind the lock, where it could not be called back; it is
 * sent again when the lock has gone. If the lock goes from hand to hand, it does queue up, for a
 * fair share, and is in doubt at its deadline as any other write. */
#ifndef KVCTL_LOCKED_H
#define KVCTL_LOCKED_H

#include "client/kvctl/cli/options.h"
#include "client/format/locks.h"

/* How long an answer about locks is waited for. */
#define KVCTL_QUESTION_MS 1000

/* Whether a lock could be why an operation has ended with this status. */
bool kvctl_may_have_waited(const kv_op *op, kv_status status);

/* Whether an answer to KV_OP_LOCKS (may be NULL) has a lock in the way of an operation. Sets
 * *holder and kvctl_locked_text. `queued`: the operation is a write that still waits. */
bool kvctl_find_holder(const kv_result *locks, const kv_op *op, bool queued, kv_token *holder);

/* Submit one operation once, wait, and leave the result. kvctl_execute is made of it. */
typedef kv_status (*kvctl_execute_once)(kv_client **client, const kv_op *op, kv_result **ret);

/* As kvctl_execute. */
kv_status kvctl_execute_behind_locks(kvctl_execute_once execute, kv_client **client,
                                     const kv_op *op, uint64_t timeout_ms, kv_result **ret);

/* After KV_LOCKED: which key is locked, and since when, as in "'k' is locked since 12 s (by
 * 1732700000000.1); not executed"; "" if that is not known. Valid until the next operation. */
const char *kvctl_locked_text(void);

/* A clause to append to the error of that operation, if it has ended with this status behind a
 * lock that is not granted yet; else "". */
const char *kvctl_waiter_text(kv_status status);

#endif
