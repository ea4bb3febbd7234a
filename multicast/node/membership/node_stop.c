/* SPDX-License-Identifier: Apache-2.0 */
/* node_stop: see the header. */
#include "multicast/node/membership/node_stop.h"

/* Among the nodes that wait together, the one with the lowest id goes first. */
static bool stays(const struct node_mesh *mesh, kv_node_id id)
{
    const enum wire_stop stop = mesh->of[id.value].told.stop;
    return stop == WIRE_STOP_NONE || (stop == WIRE_STOP_WAITS && id.value > mesh->self.value);
}

/* Return the most of these nodes that one of them reaches, itself included. */
static uint32_t most_connected(const struct node_mesh *mesh, const kv_node_id *nodes,
                               uint32_t count)
{
    uint32_t most = 0;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t reached = 0;
        for (uint32_t k = 0; k < count; k++) {
            reached +=
                k == i || wire_node_set_has(&mesh->of[nodes[i].value].told.reached, nodes[k]);
        }
        most = reached > most ? reached : most;
    }
    return most;
}

bool node_stop_is_needed(const struct node_mesh *mesh, kv_instant announced, kv_group_id group,
                         const struct wire_config *members)
{
    const struct wire_config_member *self = wire_config_find(members, mesh->self);
    kv_node_id able[KV_MEMBERS_MAX];
    uint32_t able_count = 0;
    uint32_t voters = 0;
    uint32_t running = 1;
    bool all_stop = true;
    for (uint32_t i = 0; i < members->count; i++) {
        const kv_node_id id = members->members[i].node;
        const struct node_mesh_peer *peer = &mesh->of[id.value];
        voters += members->members[i].voter;
        /* A node that has just started has heard no echo yet, which is not silence. */
        if (!members->members[i].voter || kv_node_equal(id, mesh->self) || !mesh->pings ||
            peer->unanswered == NODE_MESH_UNANSWERED_MAX) {
            continue;
        }
        running++;
        all_stop = all_stop && peer->told.stop != WIRE_STOP_NONE;
        if (peer->echoed_us > announced.us && stays(mesh, id) &&
            kv_group_set_has(peer->told.serves, group)) {
            able[able_count++] = id;
        }
    }
    return self != NULL && self->voter && !all_stop && 2 * running > voters &&
           2 * most_connected(mesh, able, able_count) <= voters;
}
