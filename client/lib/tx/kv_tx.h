/* SPDX-License-Identifier: Apache-2.0 */
/* kv_tx: what the rest of the library needs of a transaction. */
#ifndef CLIENT_LIB_TX_KV_TX_H
#define CLIENT_LIB_TX_KV_TX_H

#include "client/lib/kv.h"

/* kv_tx_conclude commits after a body that has returned `status`, if that is due. It
 * returns the outcome, and stores the transaction's own failure, or KV_OK. */
kv_client *kv_tx_client(const kv_tx *tx);
kv_status kv_tx_conclude(kv_tx *tx, kv_status status, kv_status *ret_failure);

#endif
