/* SPDX-License-Identifier: Apache-2.0 */
/* withdrawal: whoever has refused a lock request sees its withdrawal through. Otherwise the request
 * could still be granted, and would hold its keys for its ttl. [locks.md, T10]
 *
 * Threads: any. */
#ifndef CLIENT_GATE_ACCESS_WITHDRAWAL_H
#define CLIENT_GATE_ACCESS_WITHDRAWAL_H

#include "client/gate/access/gate.h"

/* Clients that go on in the background, each on a thread. Further ones get kv_client_close. */
#define GATE_WITHDRAWALS_MAX 512

/* Close a client after the cluster has answered what its callers gave up on. Blocks as long as
 * kv_client_close would; the rest happens in the background, until the gateway stops. NULL inside
 * is fine; sets it to NULL. */
void gate_withdraw_and_close(struct gate *gate, kv_client **client);

/* After gate->stopping was set, and the last call of the function above has returned. */
void gate_await_withdrawals(struct gate *gate);

#endif
