/* SPDX-License-Identifier: Apache-2.0 */
/* claims: see the header. */
#include "client/gate/access/claims.h"

#include <string.h>

#include "client/gate/access/gate.h"

#define FLYING_MAX 256

struct gate_claim {
    STAILQ_ENTRY(gate_claim) in_list;
    struct gate_claims *claims;
    struct request_settlement settlement;
    int64_t sent_ms;
    size_t size;
    uint8_t bytes[];
};

void gate_claims_open(struct gate_claims *claims)
{
    pthread_mutex_init(&claims->mutex, NULL);
    STAILQ_INIT(&claims->waiting);
}

void gate_claims_close(struct gate_claims *claims)
{
    for (struct gate_claim *claim; (claim = STAILQ_FIRST(&claims->waiting)) != NULL;) {
        STAILQ_REMOVE_HEAD(&claims->waiting, in_list);
        kv_free(claim);
    }
    pthread_mutex_destroy(&claims->mutex);
}

static uint8_t *move_to(uint8_t *at, kv_bytes *bytes)
{
    if (bytes->size > 0) {
        memcpy(at, bytes->data, bytes->size);
    }
    bytes->data = at;
    return at + bytes->size;
}

bool gate_claims_add(void *context, const struct request_settlement *settlement)
{
    struct gate_claims *claims = context;
    const size_t size = sizeof(struct gate_claim) + settlement->key.size + settlement->claim.size +
                        settlement->outcome.size;
    pthread_mutex_lock(&claims->mutex);
    const bool fits = claims->bytes + size <= GATE_CLAIMS_BYTES_MAX;
    if (fits) {
        struct gate_claim *claim = kv_alloc(size);
        *claim = (struct gate_claim){.claims = claims, .settlement = *settlement, .size = size};
        uint8_t *at = move_to(claim->bytes, &claim->settlement.key);
        at = move_to(at, &claim->settlement.claim);
        (void)move_to(at, &claim->settlement.outcome);
        STAILQ_INSERT_TAIL(&claims->waiting, claim, in_list);
        claims->bytes += size;
    }
    pthread_mutex_unlock(&claims->mutex);
    return fits;
}

static void on_answer(void *context, kv_status status, kv_result *result)
{
    struct gate_claim *claim = context;
    struct gate_claims *claims = claim->claims;
    claims->flying--;
    pthread_mutex_lock(&claims->mutex);
    if (request_is_settled(&claim->settlement, status, result, claim->sent_ms)) {
        claims->bytes -= claim->size;
        kv_free(claim);
    } else {
        STAILQ_INSERT_TAIL(&claims->waiting, claim, in_list);
    }
    pthread_mutex_unlock(&claims->mutex);
}

void gate_claims_submit(struct gate_claims *claims, kv_client *client)
{
    struct gate_claim_list due = STAILQ_HEAD_INITIALIZER(due);
    pthread_mutex_lock(&claims->mutex);
    for (; claims->flying < FLYING_MAX && !STAILQ_EMPTY(&claims->waiting); claims->flying++) {
        struct gate_claim *claim = STAILQ_FIRST(&claims->waiting);
        STAILQ_REMOVE_HEAD(&claims->waiting, in_list);
        STAILQ_INSERT_TAIL(&due, claim, in_list);
    }
    pthread_mutex_unlock(&claims->mutex);
    for (struct gate_claim *claim; (claim = STAILQ_FIRST(&due)) != NULL;) {
        kv_step steps[REQUEST_SETTLEMENT_STEPS];
        const kv_op op = request_settlement_op(&claim->settlement, steps);
        STAILQ_REMOVE_HEAD(&due, in_list);
        claim->sent_ms = gate_unix_us() / 1000;
        const kv_status status = kv_submit(client, &op, on_answer, claim);
        if (status != KV_OK) {
            on_answer(claim, status, /* result */ NULL);
        }
    }
}
