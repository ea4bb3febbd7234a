/* SPDX-License-Identifier: Apache-2.0 */
/* account: the clients of the store that work in one user's name. Any thread. */
#ifndef CLIENT_GATE_ACCOUNT_H
#define CLIENT_GATE_ACCOUNT_H

#include "client/gate/gate.h"

struct gate_account *gate_account_new(const struct gate *gate);

/* When all of its clients are back. NULL inside is fine. */
void gate_account_destroy(struct gate_account **account);

/* A client for the caller alone, until he gives it back without a watch or anything in flight. Never waits. Statuses of kv_client_open. */
kv_status gate_account_take(struct gate_account *account, kv_client **ret);

/* NULL inside is fine; sets it to NULL. */
void gate_account_give(struct gate_account *account, kv_client **client);

#endif
