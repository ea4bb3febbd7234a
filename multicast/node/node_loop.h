/* SPDX-License-Identifier: Apache-2.0 */
/* node_loop: the state and the functions that the files of the node's top folder share. Only the
 * node's thread uses them. */
#ifndef KV_NODE_LOOP_H
#define KV_NODE_LOOP_H

#include "multicast/node/base/node_internal.h"
#include "multicast/node/node.h"
#include "multicast/wire/codec.h"

/* A stage is a place in the loop at which timers run. It is due when its first timer is. */
enum node_stage {
    NODE_STAGE_DISK,
    NODE_STAGE_MAP,
    NODE_STAGE_LINKS,
    NODE_STAGE_PEERS,
    NODE_STAGE_QUEUE,
    NODE_STAGE_DIGESTS,
    NODE_STAGE_LOAD,
    NODE_STAGES
};

#define NODE_TIMERS_MAX 32

struct node_loop {
    kv_instant stage_due[NODE_STAGES];
    kv_instant timer_due[NODE_TIMERS_MAX]; /* A timer has the index of its row. */
    struct wire_frame_reader reader;       /* This reads the frame that is being routed. */
    bool heard;                            /* node_peers_on_frame has accepted that frame. */
    struct wire_frame_reader relayed;      /* This reads the frame inside a RELAY. */
    struct wire_frame_writer local;        /* This holds messages between the replicas here. */
    enum wire_stop stop;
    kv_instant saves_until; /* A stop waits until then for lost files to be written again. */
    int wake_fd; /* This is readable when a thread has a result, or the node is told to stop. */
};

/* ---- node_turn.c ---- */

/* Run one iteration of the loop. Return whether the next one is due at once. */
bool node_turn(struct node *node);

/* ---- node_receive.c ---- */

/* Check and route a bounded batch of the frames that have arrived. */
void node_receive(struct node *node);

/* Route the messages in loop->local, which the replicas here have sent each other. */
void node_receive_local(struct node *node);

/* ---- node_timers.c ---- */

/* Run the timers of a stage that is due. Call node_timers_run instead. */
void node_timers_fire(struct node *node, enum node_stage stage);

/* Return whether the stage was due. Most calls only compare two times. */
static inline bool node_timers_run(struct node *node, enum node_stage stage)
{
    const bool due = kv_instant_reached(node->loop->stage_due[stage], node->now);
    if (due) {
        node_timers_fire(node, stage);
    }
    return due;
}

/* Return when the next iteration is due, if no input arrives. */
kv_instant node_deadline(const struct node *node);

static inline kv_instant application_deadline(const struct node_member *member)
{
    return member->application.ops->deadline(member->application.state);
}

/* A round and its sync are not due while their entries wait. */
static inline kv_instant after_gathering(const struct node *node, kv_instant due)
{
    return due.us > node->gather.until.us ? due : node->gather.until;
}

/* ---- node_replicas.c ---- */

/* Open the hosted replicas, and bring them to the state on the disk. After a failure too, the
 * caller closes every one of them. */
KV_MUST_CHECK enum status node_replicas_recover(struct node *node, struct node_error *error);

/* Open the replicas that the cluster map wants here, and close those that are gone. */
void node_replicas_follow(struct node *node);

void node_replica_close(struct node_member *member);

#endif
