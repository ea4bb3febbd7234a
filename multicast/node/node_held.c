/* SPDX-License-Identifier: Apache-2.0 */
/* node_held: see the header. */
#include "multicast/node/node_internal.h"

#include <string.h>

struct node_held_request {
    struct node_held_request *next;
    struct net_route route;
    struct wire_request request;
    bool ordered; /* before the end of the pause */
    uint8_t body[];
};

static bool pauses(const struct node_member *member)
{
    const struct node_application *application = &member->application;
    return application->ops->pauses != NULL && application->ops->pauses(application->state);
}

bool node_held_add(struct node *node, struct node_member *member, const struct net_route *route,
                   const struct wire_request *request)
{
    struct node_held *held = &member->held;
    for (uint32_t i = 0; i < NODE_HELD_PROPOSED; i++) {
        if (kv_message_id_equal(held->proposed[i], request->id)) {
            return false;
        }
    }
    if (held->count == NODE_HELD_MAX || held->bytes + request->body.size > NODE_HELD_BYTES_MAX) {
        node_answer_outcome(node, route, member->group, request->id, WIRE_OUTCOME_BUSY);
        return true;
    }
    struct node_held_request *copy = kv_alloc(sizeof *copy + request->body.size);
    *copy = (struct node_held_request){.route = *route, .request = *request};
    memcpy(copy->body, request->body.data, request->body.size);
    copy->request.body.data = copy->body;
    *(held->first == NULL ? &held->first : &held->last->next) = copy;
    held->last = copy;
    held->count++;
    held->bytes += request->body.size;
    return true;
}

void node_held_on_proposal(struct node *node, struct node_member *member, kv_message_id id)
{
    struct node_held *held = &member->held;
    if (!pauses(member)) {
        return;
    }
    held->proposed[held->proposed_count++ % NODE_HELD_PROPOSED] = id;
    for (struct node_held_request *copy = held->first; copy != NULL; copy = copy->next) {
        if (!copy->ordered && kv_message_id_equal(copy->request.id, id)) {
            copy->ordered = true;
            node_on_ordered(node, member, &copy->route, &copy->request);
        }
    }
}

void node_held_turn(struct node *node, struct node_member *member)
{
    if (pauses(member)) {
        return;
    }
    struct node_held all = {.first = member->held.first};
    member->held = (struct node_held){0};
    for (struct node_held_request *copy = all.first; copy != NULL; copy = copy->next) {
        if (!copy->ordered) {
            node_on_ordered(node, member, &copy->route, &copy->request);
        }
    }
    node_held_close(&all);
}

void node_held_close(struct node_held *held)
{
    while (held->first != NULL) {
        struct node_held_request *copy = held->first;
        held->first = copy->next;
        kv_free(copy);
    }
}
