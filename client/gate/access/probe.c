/* SPDX-License-Identifier: Apache-2.0 */
/* probe: what a gateway asks the cluster about itself, with its own account (account.h). */
#include <string.h>

#include "client/gate/access/account.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_shared.h"

/* A question that only the oracle's leader answers. */
kv_status gate_probe(const struct gate *gate, uint64_t timeout_us)
{
    const kv_op op = {.code = gate->is_bft ? KV_OP_GET : KV_OP_WHERE, /* BFT has no oracle */
                      .key = kv_bytes_of("ready", strlen("ready")),
                      .deadline_us = kv_now_us() + timeout_us};
    kv_client *client = NULL;
    kv_status status = gate_account_take(gate->own, &client);
    if (status == KV_OK) {
        status = kv_execute(client, &op, NULL);
    }
    if (client != NULL && kv_client_is_orphaned(client)) {
        kv_client_close(&client);
    }
    gate_account_give(gate->own, &client);
    return gate->is_bft && status == KV_NOT_FOUND ? KV_OK : status;
}
