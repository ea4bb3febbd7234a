/* SPDX-License-Identifier: Apache-2.0 */
/* scripts: the option --with-calls. Calls read, write and list the keys of transactions.h, and
 * borrow those of other tags. Each is one transaction of the history. */
#ifndef KV_SIM_NODE_SCRIPTS_H
#define KV_SIM_NODE_SCRIPTS_H

#include "client/lib/kv.h"
#include "tests/sim/node/splits.h"

/* Run a few calls on one tag at once, so that they can share a batch. *written is the last value
 * that any write has used. */
void scripts_run(kv_client *client, char names[][SPLITS_NAME_BYTES], uint32_t *written);

#endif
