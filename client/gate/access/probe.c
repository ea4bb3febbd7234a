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

/* For nodes that are slower than the others. */
#define LEVEL_PATIENCE_MS 20

uint32_t gate_level(const struct gate *gate)
{
    kv_client *client = NULL;
    kv_cluster_status *status = NULL;
    uint32_t level = 0;
    if (gate_account_take(gate->own, &client) == KV_OK &&
        kv_cluster_status_patiently(client, /* all */ 0, LEVEL_PATIENCE_MS, &status) == KV_OK) {
        level = kv_cluster_status_level(status);
        kv_cluster_status_free(status);
    }
    gate_account_give(gate->own, &client);
    return level;
}
