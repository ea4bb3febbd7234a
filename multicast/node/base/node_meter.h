/* SPDX-License-Identifier: Apache-2.0 */
/* node_meter: times requests for the observer (node_observer.h). Without an observer these
 * functions do nothing.
 *
 * Threads. The node's own. Inputs are borrowed until the call returns. */
#ifndef MULTICAST_NODE_NODE_METER_H
#define MULTICAST_NODE_NODE_METER_H

#include "multicast/node/base/node_observer.h"

struct node_meter {
    uint64_t work, sample_after; /* work since the last sample, and the threshold for the next */
    kv_instant sample_until;     /* from then on, both are outdated */
    uint64_t sync_us;            /* total time of all syncs so far */
    kv_instant step_began;       /* start of the application's current step */
};

/* These are the times of one request. All are zero before it is taken. */
struct node_timing {
    kv_instant taken, delivered;
    /* This is the meter's sync_us when the request was taken, and from its delivery on the increase
     * since then. */
    uint64_t sync_us;
    uint64_t queue_us;              /* time spent in the admission queue */
    uint32_t queued_run_us, run_us; /* time of its runs in that queue, and after its delivery */
    struct node_label label;
    kv_instant heard_at; /* when the request last came */
    bool has_given_up;   /* The request then had no time left. */
};

/* Note that a request is taken. One that is sent again keeps its first time. */
void node_meter_take(struct node *node, struct node_timing *timing,
                     const struct wire_request *request, kv_instant arrived,
                     struct admit_waited waited);

/* Count the work of a request that has been begun. The planner sees it also without an
 * observer. */
void node_meter_work(struct node *node, const struct node_begun *request);

/* Note that a step of an application begins. The next two functions note that the step delivers
 * this request, or this entry. */
void node_meter_step(struct node *node);
void node_meter_deliver(struct node *node, struct node_timing *timing);
void node_meter_deliver_entry(struct node *node, kv_group_id group, const struct wire_entry *entry);

void node_meter_answer(struct node *node, kv_group_id group, kv_message_id id,
                       const struct node_timing *timing, kv_slice answer);
void node_meter_turn_away(struct node *node, kv_group_id group, kv_message_id id,
                          enum wire_outcome outcome);

void node_meter_pass(struct node *node, const struct node_passage *passage);

/* Call node_meter_pass for a message between applications, if it is a vote. */
void node_meter_vote(struct node *node, enum node_station station, kv_group_id group,
                     const struct wire_message *message);

/* The log has been synced. */
void node_meter_sync(struct node *node, uint64_t took_us);

#endif
