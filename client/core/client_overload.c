/* SPDX-License-Identifier: Apache-2.0 */
/* client_overload: once requests have expired in a group's queue, the client sends that group
 * little more than it answers [admission.md].
 *
 * Refusing a request costs a node about an eighth of a small write. Callers that retry their
 * failures can offer ten times a node's capacity, and the node would spend all of it on refusals. A
 * deep pipeline or a stuck key makes no request expire in the queue, so neither is slowed.
 *
 * A18 A group counts as overloaded once a request other than a call has expired in its queue. At
 *     the oracle, this rule covers only locks, new lease sessions, creates and moves. The client
 *     then sends that group three new requests for every two answers. It also sends one *probe*
 *     every CLIENT_PROBE_US in any case, unless that request was refused before and is now too
 *     late. It treats the other requests as refused, until that has not been necessary for
 *     CLIENT_OVERLOAD_US. Commands on several partitions are always sent, because a group that has
 *     one would wait for the others.
 *
 * Tests. tests/unit/client/test_client_overload.c */
#include "client/core/client_overload.h"

/* Each answer earns credit, and each request spends some. Two answers pay for three requests. */
#define SENDING_CREDIT 2
#define ANSWER_CREDIT  3
#define CREDIT_MAX     (SENDING_CREDIT * CLIENT_OUTSTANDING_MAX)

static bool client_is_overloaded(const struct client *client, const struct client_group *group)
{
    return !kv_instant_reached(group->overloaded_until, client->now);
}

/* [admission.md, A4] Return whether the request counts as load. At the oracle only locks, new
 * leases, creates and moves do. Its other requests renew leases, release something, or only
 * read. */
static bool client_is_load(const struct client_operation *operation, const struct client_leg *leg)
{
    return !kv_group_equal(leg->group, KV_GROUP_ORACLE) || operation->op == WIRE_OP_LOCK ||
           operation->op == WIRE_OP_SESSION_BEGIN || operation->op == WIRE_OP_CREATE ||
           operation->op == WIRE_OP_MOVE;
}

/* Mark the group as overloaded if this BUSY means that the request expired in its queue. The time
 * tells: a node queues a request for at least half of its timeout, but gives other refusals at
 * once. */
void client_overload_on_busy(struct client *client, const struct client_operation *operation,
                             struct client_leg *leg)
{
    const uint64_t waited_us = client->now.us - operation->launched.us;
    /* A procedure call waits for its own tag or procedure, so its refusal says nothing about the
     * group's load. */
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

/* Return whether the request may be held back. A command on several groups never is, because a
 * group that has already received it would have to wait for the others. */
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
    /* Spend credit only on a request that can still be answered before its deadline. The same goes
     * for a probe, which needs no credit. But a request that was never refused may always be the
     * probe, so that the estimate of the response time stays current. */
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
