/* SPDX-License-Identifier: Apache-2.0 */
/* probe: what a gateway asks the cluster about itself, with its own account (account.h). */
#include "client/gate/access/probe.h"

#include <stdio.h>
#include <string.h>

#include "client/lib/admin/kv_inspect.h"
#include "client/lib/kv_shared.h"

/* A refusal takes one round trip. */
#define MISMATCH_LOOK_US 200000

void gate_mismatch_follow(struct gate_mismatch *mismatch, kv_client *client)
{
    const kv_op op = {.code = KV_OP_WHERE,
                      .key = kv_bytes_of("ready", strlen("ready")),
                      .deadline_us = kv_now_us() + MISMATCH_LOOK_US};
    const bool lasts = !kv_is_welcome(client) && kv_execute(client, &op, NULL) != KV_OK &&
                       strstr(kv_client_error(client), "is too old for") != NULL;
    if (lasts && mismatch->text[0] == '\0') {
        (void)snprintf(mismatch->text, sizeof mismatch->text, "%s", kv_client_error(client));
    }
    if (lasts && !mismatch->lasts) {
        (void)fprintf(stderr, "kvgate: %s\n", mismatch->text);
    }
    mismatch->lasts = lasts;
}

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
