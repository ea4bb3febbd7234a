/* SPDX-License-Identifier: Apache-2.0 */
/* node_meter: the node's side of node_observer.h: it times requests. Without an observer all of it
 * does nothing.
 *
 * Threads. The node's own. Inputs are borrowed until the call returns. */
#ifndef MULTICAST_NODE_NODE_METER_H
#define MULTICAST_NODE_NODE_METER_H

#include "multicast/node/base/node_observer.h"

struct node_meter {
    uint64_t work, sample_after; /* since the last sample */
    uint64_t sync_us;            /* of all syncs so far */
    kv_instant step_began;       /* of the application that runs now */
    bool was_aside;              /* the request that is being taken */
};

/* Of one request; all zero before it is taken. */
struct node_timing {
    kv_instant taken, delivered;
    uint64_t
        sync_us; /* the meter's when it was taken; from its delivery on, what was added since */
    uint64_t aside_us; /* before it was ordered */
    struct node_label label;
};

/* A request is taken. One that is sent again keeps its first time. */
void node_meter_take(struct node *node, struct node_timing *timing, kv_slice body,
                     kv_instant arrived);

/* A request has been begun, and has cost that work. */
void node_meter_work(struct node *node, const struct node_begun *request);

/* A step of an application begins; the one that is given this request, or this entry. */
void node_meter_step(struct node *node);
void node_meter_deliver(struct node *node, struct node_timing *timing);
void node_meter_deliver_entry(struct node *node, kv_group_id group, const struct wire_entry *entry);

void node_meter_answer(struct node *node, kv_group_id group, kv_message_id id,
                       const struct node_timing *timing);
void node_meter_turn_away(struct node *node, kv_group_id group, kv_message_id id,
                          enum wire_outcome outcome);

void node_meter_pass(struct node *node, const struct node_passage *passage);

/* The same for a message between applications, if it is a vote. */
void node_meter_vote(struct node *node, enum node_station station, kv_group_id group,
                     const struct wire_message *message);

/* The log has been synced. */
void node_meter_sync(struct node *node, uint64_t took_us);

#endif
