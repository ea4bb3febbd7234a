/* SPDX-License-Identifier: Apache-2.0 */
/* node_held: see the header. */
#include "multicast/node/node_internal.h"

#include <string.h>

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

void node_held_close(struct node_held *held)
{
    while (held->first != NULL) {
        struct node_held_request *copy = held->first;
        held->first = copy->next;
        kv_free(copy);
    }
}
