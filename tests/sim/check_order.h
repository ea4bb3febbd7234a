/* SPDX-License-Identifier: Apache-2.0 */
/* check_order: the delivered sequence of one group, the same at every member, crashed ones
 * included.
 *
 * We check, at each delivery of each member:
 *   1. The delivered sequences are prefixes of one another (O5): position k is the same message
 *      with the same timestamp and the same log index everywhere.
 *   2. Positions have no gap. Each delivery is above every cursor that was given before. Only a
 *      partition's messages that share no key are out of timestamp order, and none passes a mark (O3).
 *   3. The engine's answer to the message at position k, whenever it comes, is the same everywhere but for hints (E1, E4).
 * The sequence is kept as the chronicle of the group; check_replay reads it. */
#ifndef KV_SIM_CHECK_ORDER_H
#define KV_SIM_CHECK_ORDER_H

#include "multicast/order/order.h"
#include "partition/engine/engine.h"
#include "tests/reference/reference.h"
#include "tests/sim/check_raft.h"

struct check_order_delivery {
    struct wire_entry *entry; /* one reference */
    kv_timestamp timestamp;
    kv_timestamp cursor; /* at the first member that delivered it: below `timestamp` if it passed */
    kv_timestamp highest; /* the largest timestamp up to here */
    kv_timestamp final;   /* `timestamp`, unless it is vetoed: then zero until it is resolved */
    bool vetoed;
    enum reference_judgement judgement; /* only in the copies of check_sorted.h */
    bool answered;
    bool complete; /* it was the whole answer */
    struct kv_buffer answer;
};

struct check_order {
    kv_group_id group;
    struct check_order_delivery *deliveries; /* of position p: deliveries[p - 1] */
    uint64_t count, capacity;
    uint64_t passes, vetoes;
    uint64_t resolved;                   /* vetoes whose final timestamp is known */
    uint64_t positions[CHECK_NODES_MAX]; /* last position of each member in its present life */
};

void check_order_close(struct check_order *check);

void check_order_delivered(struct check_order *check, struct sim_report *report, kv_node_id node,
                           const struct order_delivery *delivery);

void check_order_resolved(struct check_order *check, struct sim_report *report,
                          const struct order_resolution *resolution);

/* A read that came after `position` deliveries was answered with the timestamp `cursor`. Returns the
 * timestamp after which the reference must have what it shows, or CHECK_ORDER_NOWHERE: it shows
 * a message that passed, and perhaps not another key's earlier one. */
#define CHECK_ORDER_NOWHERE ((kv_timestamp){{UINT64_MAX}, {0}})
kv_timestamp check_order_read_at(const struct check_order *check, uint64_t position,
                                 kv_timestamp cursor, kv_slice body);

/* A member's engine has answered a delivered message. */
void check_order_answered(struct check_order *check, struct sim_report *report, kv_node_id node,
                          const struct engine_reply *reply);

/* The delivery with this timestamp, or NULL. */
struct check_order_delivery *check_order_find(const struct check_order *check,
                                              kv_timestamp timestamp);

/* A member goes on behind `position`: it was restarted, or has loaded a snapshot. */
void check_order_goes_on(struct check_order *check, struct sim_report *report, kv_node_id node,
                         uint64_t position, kv_timestamp cursor);

#endif
