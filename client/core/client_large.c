/* SPDX-License-Identifier: Apache-2.0 */
/* client_large: limits how fast a client sends and resends large commands. The weight of an attempt
 * is the size of its body times the number of its groups. The total weight in flight is computed
 * only when it is needed, so small commands cost nothing here. */
#include "client/core/client_large.h"

#include <sys/param.h>

#define LARGE_BYTES (UINT64_C(256) * 1024)

/* A large attempt on several groups starts only while those in flight weigh less than this. The
 * queue of any node can hold that much. */
#define FLIGHT_BYTES (UINT64_C(16) * 1024 * 1024)

/* An attempt no longer counts as in flight after this time. It may be waiting for a lock or a
 * failed group, and must not hold back the others. */
#define FLIGHT_US 2000000
#define LOOK_US   2000

/* A resend of a large command waits until a busy cluster should have executed its weight at this
 * rate. The wait has two limits. It ends well before a node assumes that the caller has gone,
 * and it takes at most a third of the timeout, which leaves room for two
 * resends. */
#define EXECUTED_BYTES_PER_US 4
#define PATIENCE_US_MAX       4000000
#define PATIENCE_PARTS        3

/* The time that an attempt needs is estimated as the larger of two: this multiple of the last large
 * attempt's duration, and the time for its weight at this rate. */
#define NEEDED_ANSWERS      2
#define NEEDED_BYTES_PER_US 20

/* A request that has been refused is sent again at no more than this rate. */
#define RESENT_BYTES_PER_US 10

static uint64_t client_weight_of(const struct client_operation *operation)
{
    return client_body_of(operation).size * (uint64_t)kv_group_set_count(operation->destinations);
}

static bool client_is_wide(const struct client_operation *operation)
{
    return !client_is_alone(operation) && operation->gather == NULL &&
           client_weight_of(operation) >= LARGE_BYTES;
}

static bool client_has_room(const struct client *client)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < client->pool_end; i++) {
        const struct client_operation *operation = client->pool[i];
        const bool flies =
            operation->list == &client->waiting_session ||
            (operation->state == CLIENT_OPERATION_SENT && operation->session != NULL &&
             client->now.us - operation->launched.us < FLIGHT_US);
        bytes += flies && client_is_wide(operation) ? client_weight_of(operation) : 0;
    }
    return bytes < FLIGHT_BYTES;
}

bool client_large_holds(struct client *client, struct client_operation *operation)
{
    /* An attempt that has waited for the oracle's answer was given its room before. */
    if (operation->session != NULL || !client_is_wide(operation) || client->consult.is_routing ||
        (TAILQ_EMPTY(&client->waiting_room) && client_has_room(client))) {
        return false;
    }
    client_wait(operation, &client->waiting_room);
    client_wake_at(client,
                   kv_instant_min(operation->deadline, kv_instant_add(client->now, LOOK_US)));
    return true;
}

void client_large_pump(struct client *client)
{
    struct client_operation *operation;
    while ((operation = TAILQ_FIRST(&client->waiting_room)) != NULL) {
        if (!client_has_room(client)) {
            client_wake_at(client, kv_instant_add(client->now, LOOK_US));
            return;
        }
        if (client->now.us + client_large_needs_us(client, operation) > operation->deadline.us) {
            client_give_up(client, operation);
        } else {
            client_start(client, operation);
        }
    }
}

static uint64_t client_time_us(const struct client_operation *operation)
{
    return operation->deadline.us - MIN(operation->submitted.us, operation->deadline.us);
}

uint64_t client_large_patience_us(const struct client_operation *operation)
{
    const uint64_t bytes = client_weight_of(operation);
    if (bytes < LARGE_BYTES || !client_is_ordered(operation)) {
        return 0;
    }
    return MIN(bytes / EXECUTED_BYTES_PER_US,
               MIN(client_time_us(operation) / PATIENCE_PARTS, PATIENCE_US_MAX));
}

kv_instant client_large_resend_at(const struct client *client,
                                  const struct client_operation *operation,
                                  const struct client_leg *leg)
{
    const kv_instant at = kv_instant_add(leg->sent_at, client_large_patience_us(operation));
    const uint64_t needs_us = client_large_needs_us(client, operation);
    return operation->role == CLIENT_ROLE_USER && needs_us > 0 &&
                   at.us + needs_us > operation->deadline.us
               ? KV_INSTANT_NEVER
               : at;
}

uint64_t client_large_busy_us(const struct client_operation *operation,
                              const struct client_leg *leg)
{
    const uint64_t first_us = client_body_of(operation).size / RESENT_BYTES_PER_US;
    const uint64_t patience_us = client_large_patience_us(operation);
    return client_backoff(MAX(first_us, CLIENT_BUSY_US), MAX(patience_us, CLIENT_BUSY_US_MAX),
                          leg->busy);
}

void client_large_on_answer(struct client *client, const struct client_operation *operation)
{
    if (client_is_wide(operation)) {
        client->wide_us = client->now.us - operation->launched.us;
    }
}

/* Return the time that a large attempt is expected to need. The estimate is capped at half of the
 * timeout, because the last attempt may have been slow only because it waited for a lock. */
uint64_t client_large_needs_us(const struct client *client,
                               const struct client_operation *operation)
{
    const uint64_t needs_us =
        MAX(NEEDED_ANSWERS * client->wide_us, client_weight_of(operation) / NEEDED_BYTES_PER_US);
    return client_is_wide(operation) ? MIN(needs_us, client_time_us(operation) / 2) : 0;
}
