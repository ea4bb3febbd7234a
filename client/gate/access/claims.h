/* SPDX-License-Identifier: Apache-2.0 */
/* claims: the claims of idempotency keys that their requests could not settle in time. The gateway
 * tries again until the cluster answers, because a repeat of the request can do nothing while its
 * claim stands. [gate.md, GT54]
 *
 * Threads: any may add; one calls the rest. */
#ifndef CLIENT_GATE_ACCESS_CLAIMS_H
#define CLIENT_GATE_ACCESS_CLAIMS_H

#include <pthread.h>
#include <sys/queue.h>

#include "client/request/request_receipt.h"

#define GATE_CLAIMS_BYTES_MAX ((size_t)8 * 1024 * 1024)

/* Zero-initialise it, and open it. */
struct gate_claims {
    pthread_mutex_t mutex; /* guards the next two */
    STAILQ_HEAD(gate_claim_list, gate_claim) waiting;
    size_t bytes;
    uint32_t flying;
};

void gate_claims_open(struct gate_claims *claims);

/* When nothing is in flight any more. */
void gate_claims_close(struct gate_claims *claims);

/* A request_defer, whose context is the claims. */
bool gate_claims_add(void *context, const struct request_settlement *settlement);

/* Submit some of them. Whoever calls this also runs the client. */
void gate_claims_submit(struct gate_claims *claims, kv_client *client);

#endif
