/* SPDX-License-Identifier: Apache-2.0 */
/* client_spanning: see the header. Running reads are counted only while some wait, so this costs
 * next to nothing without overload. */
#include "client/core/client_spanning.h"

#include <sys/param.h>

#include "client/core/client_internal.h"

/* Only a node's refusal begins or prolongs the limit. If the line itself did, a limit that is too
 * low for distant nodes could last for good. */
#define LIMITS_US   10000000

#define RUNNING_MIN 2

/* The limit grows with each read that takes less than this part of its time, and shrinks with each
 * that takes more than twice as long. */
#define PROMPT_PART 8

/* A read that fails also makes room, which is noticed after this time. */
#define LOOK_US 10000

static bool limits(const struct client *client)
{
    return !kv_instant_reached(client->spanning.limits_until, client->now);
}

static bool is_running(const struct client_operation *operation)
{
    return (operation->state == CLIENT_OPERATION_GATHERING ||
            (operation->state == CLIENT_OPERATION_SENT && operation->gather != NULL)) &&
           kv_group_set_count(operation->destinations) > 1;
}

static uint64_t prompt_us_of(const struct client_operation *operation)
{
    return (operation->deadline.us - operation->submitted.us) / PROMPT_PART;
}

void client_spanning_on_overload(struct client *client, const struct client_operation *operation,
                                 kv_group_id group)
{
    struct client_spanning *spanning = &client->spanning;
    if (!is_running(operation->role == CLIENT_ROLE_PART ? operation->parent : operation)) {
        return;
    }
    if (!limits(client)) {
        spanning->groups = (kv_group_set){0};
        spanning->running_max = RUNNING_MIN;
    }
    spanning->groups.bits |= kv_group_set_of(group).bits;
    spanning->limits_until = kv_instant_add(client->now, LIMITS_US);
}

bool client_spanning_holds(struct client *client, struct client_operation *operation,
                           kv_group_set groups)
{
    struct client_spanning *spanning = &client->spanning;
    if (!limits(client) || operation == spanning->chosen || operation->session != NULL ||
        (groups.bits & spanning->groups.bits) == 0 || kv_group_set_count(groups) < 2) {
        return false;
    }
    client_wait(operation, &spanning->line);
    client_wake_at(client, client->now);
    return true;
}

void client_spanning_on_answer(struct client *client, const struct client_operation *operation)
{
    struct client_spanning *spanning = &client->spanning;
    if (TAILQ_EMPTY(&spanning->line)) {
        return;
    }
    client_wake_at(client, client->now);
    if (operation->began.us == 0) {
        return; /* The read has not come through the line. */
    }
    const uint64_t took_us = client->now.us - operation->began.us;
    const uint64_t prompt_us = prompt_us_of(operation);
    if (took_us < prompt_us) {
        spanning->running_max++;
    } else if (took_us / 2 > prompt_us && spanning->running_max > RUNNING_MIN) {
        spanning->running_max--;
    }
}

/* A slow read may wait for a failed group, and must not keep the others out. */
static uint32_t count_running(const struct client *client)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < client->pool_end; i++) {
        const struct client_operation *operation = client->pool[i];
        const uint64_t age_us = client->now.us - MAX(operation->began.us, operation->submitted.us);
        count += is_running(operation) && age_us / 2 <= prompt_us_of(operation) &&
                 (operation->destinations.bits & client->spanning.groups.bits) != 0;
    }
    return count;
}

/* The newest read goes first, because it has the most time left. */
void client_spanning_pump(struct client *client)
{
    struct client_spanning *spanning = &client->spanning;
    if (TAILQ_EMPTY(&spanning->line)) {
        return;
    }
    for (uint32_t running = count_running(client); !TAILQ_EMPTY(&spanning->line); running++) {
        if (limits(client) && running >= spanning->running_max) {
            client_wake_at(client, kv_instant_add(client->now, LOOK_US));
            return;
        }
        struct client_operation *operation = TAILQ_LAST(&spanning->line, client_operation_list);
        operation->began = client->now;
        spanning->chosen = operation;
        client_attempt(client, operation);
        spanning->chosen = NULL;
    }
}
