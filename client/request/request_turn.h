/* SPDX-License-Identifier: Apache-2.0 */
/* request_turn: takes a turn for a transaction that a front end has parsed. [turns.md] */
#ifndef CLIENT_REQUEST_REQUEST_TURN_H
#define CLIENT_REQUEST_REQUEST_TURN_H

#include "client/lib/tx/kv_turn.h"

/* As kv_turn_take, but the uses are the guards and the first branch of this TXN. */
struct kv_turn_grant request_turn_take(kv_client *client, const kv_op *txn,
                                       struct kv_turn_wish wish);

#endif
