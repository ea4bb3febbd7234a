/* SPDX-License-Identifier: Apache-2.0 */
/* node_serve: opens and closes the layer's state, and handles the events that concern all of its
 * parts. */
#include "multicast/node/serve/serve_internal.h"

void node_serve_open(struct node *node)
{
    node->serve = kv_alloc_zero(1, sizeof *node->serve);
    node_admission_open(node);
}

void node_serve_close(struct node *node)
{
    admit_destroy(&node->serve->admit);
    node_watches_close(&node->serve->watches);
    kv_free(node->serve);
}

void node_serve_open_member(const struct node *node, struct node_member *member)
{
    member->serve = kv_alloc_zero(1, sizeof *member->serve);
    admit_open_group(node->serve->admit, member->group);
}

void node_serve_close_member(struct node_member *member)
{
    node_reads_close(member);
    kv_free(member->serve);
}

struct recall {
    struct node *node;
    const bool *changed;
};

/* REFUSED leaves the client in doubt, which is the truth: the command stays ordered. */
static bool recall_waiter(void *context, kv_group_id group, kv_message_id id,
                          const struct net_route *route)
{
    const struct recall *recall = context;
    const bool changed = route->user < WIRE_USER_NUMBERS && recall->changed[route->user];
    if (changed) {
        node_answer_outcome(recall->node, route, group, id, WIRE_OUTCOME_REFUSED);
    }
    return changed;
}

void node_serve_recall(struct node *node, const struct node_users_change *change)
{
    if (change == NULL) {
        return;
    }
    node_waiters_drop(&node->waiters, recall_waiter, &(struct recall){node, change->changed});
    admit_recall(node->serve->admit, change->changed);
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct node_application *application = &node->members[i].application;
        node_reads_recall(node, &node->members[i], change->changed);
        if (application->serve_ops != NULL) {
            application->serve_ops->recall(application->state, &change->before, change->now,
                                           change->changed);
        }
    }
}
