/* SPDX-License-Identifier: Apache-2.0 */
/* client_overload: see the header.
 *
 * A refusal costs a node about an eighth of a small write. Callers who repeat what has failed can
 * offer ten times a node's capacity, which would then go into refusals. A pipeline that is merely
 * deep has no request expire, and neither does a stuck key: those are not slowed. */
#include "client/core/client_overload.h"

/* A credit is counted in halves: for two answers, three requests may be sent. */
#define SENDING_CREDIT 2
#define ANSWER_CREDIT  3
#define CREDIT_MAX     (SENDING_CREDIT * CLIENT_OUTSTANDING_MAX)

static bool client_is_overloaded(const struct client *client, const struct client_group *group)
{
    return !kv_instant_reached(group->overloaded_until, client->now);
}

/* [A4] The oracle's other requests keep leases alive, free something, or only ask. */
static bool client_is_load(const struct client_operation *operation, const struct client_leg *leg)
{
    return !kv_group_equal(leg->group, KV_GROUP_ORACLE) || operation->op == WIRE_OP_LOCK ||
           operation->op == WIRE_OP_SESSION_BEGIN || operation->op == WIRE_OP_CREATE ||
           operation->op == WIRE_OP_MOVE;
}

/* A node lets a request wait for at least half of its time, and gives other refusals at once. */
void client_overload_on_busy(struct client *client, const struct client_operation *operation,
                             struct client_leg *leg)
{
    const uint64_t waited_us = client->now.us - operation->launched.us;
    /* A call has waited for its own tag or procedure, which says nothing about the group. */
    if (operation->op == WIRE_OP_CALL || leg->busy > 0 || operation->stuck != NULL ||
        operation->leaves_early || !client_is_load(operation, leg) ||
        waited_us < CLIENT_TIMEOUT_US ||
        waited_us < (operation->deadline.us - operation->launched.us) / 2) {
        return;
    }
    struct client_group *group = &client->groups[leg->group.value];
    group->credit = client_is_overloaded(client, group) ? group->credit : 0;
    group->overloaded_until = kv_instant_add(client->now, CLIENT_OVERLOAD_US);
    leg->overloaded = true;
    client_spanning_on_overload(client, operation, leg->group);
}

void client_overload_on_answer(struct client *client, const struct client_operation *operation,
                               const struct client_leg *leg)
{
    struct client_group *group = &client->groups[leg->group.value];
    group->credit +=
        group->credit < CREDIT_MAX && client_is_load(operation, leg) ? ANSWER_CREDIT : 0;
}

/* A command on several groups is not held: one that has it would wait for the others. */
static bool client_is_new_work(const struct client_operation *operation)
{
    return (operation->role == CLIENT_ROLE_USER || operation->role == CLIENT_ROLE_PART) &&
           operation->leg_count == 1 && !operation->doubt && !client_is_unresolved(&operation->leg);
}

bool client_overload_holds(struct client *client, const struct client_operation *operation,
                           struct client_leg *leg)
{
    struct client_group *group = &client->groups[leg->group.value];
    if (!client_is_overloaded(client, group) || !client_is_new_work(operation) ||
        !client_is_load(operation, leg)) {
        return false;
    }
    /* The credit is for those that have time to wait for their turn. So are probes, but a first
     * sending may always be one, which keeps the response time up to date. */
    const kv_instant answered = kv_instant_add(client->now, client_response_us(client, operation));
    if (kv_instant_reached(group->probe_at, client->now) &&
        (leg->busy == 0 || answered.us < operation->deadline.us)) {
        group->probe_at = kv_instant_add(client->now, CLIENT_PROBE_US);
        return false;
    }
    if (group->credit < SENDING_CREDIT) {
        group->overloaded_until = kv_instant_add(client->now, CLIENT_OVERLOAD_US);
    } else if (answered.us < operation->deadline.us) {
        group->credit -= SENDING_CREDIT;
        return false;
    }
    leg->overloaded = true;
    return true;
}
