/* SPDX-License-Identifier: Apache-2.0 */
/* node_suspension: suspended replicas (docs/internals/storage.md). A replica is suspended if it cannot
 * go on from its files, has forgotten promises, or has what the leader has lost.
 *
 *   TRUSTED -> suspended  [node_recover, node_suspension_on_old_copy, node_suspension_on_contradiction]
 *   suspended -> blank    [node_suspension_tick]  its checkpoint is quarantined, and its log is voided
 *
 * The other replicas may have the same trouble, and then the suspended ones hold all that is left.
 * Such a group waits for an operator.
 *
 * Invariants. SU1 A suspended replica takes no message from its peers, and sends them none.
 *             SU2 It gives up its files only under a leader that has outlasted its silence.
 *             SU3 No segment of the log is deleted while a replica lacks its checkpoint.
 * Threads.    The node's own. */
#ifndef KV_NODE_NODE_SUSPENSION_H
#define KV_NODE_NODE_SUSPENSION_H

#include "multicast/wire/message.h"

struct node;
struct node_member;

/* X(NAME, "label of a metric", "what is wrong with the checkpoint") */
#define NODE_SUSPENSION_MAP(X)                                                                     \
    X(CONTRADICTED, "contradicted", "contradicts what other nodes recorded")                       \
    X(MISSING, "missing", "is missing or quarantined")                                             \
    X(DAMAGED, "damaged", "is damaged")                                                            \
    X(UNFIT, "unfit", "does not match the log")

/* CONTRADICTED is remembered in the file PEERS. A start finds the other causes again, or not. */
enum node_suspension {
    NODE_TRUSTED,
#define X(name, label, text) NODE_SUSPENDED_##name,
    NODE_SUSPENSION_MAP(X)
#undef X
};

/* Fixed texts, by a cause other than NODE_TRUSTED. */
extern const struct node_suspension_row {
    const char *label, *text;
} node_suspensions[];

struct node_suspended {
    enum node_suspension cause;
    bool took_part; /* it has known a leader since the node's start */
    kv_instant since;
    kv_instant led_at; /* when a leader last spoke to it */
};

static inline bool node_is_suspended(const struct node_suspended *suspension)
{
    return suspension->cause != NODE_TRUSTED;
}

/* It has waited longer than the others need to elect a leader. */
bool node_suspension_is_stuck(const struct node *node, const struct node_suspended *suspension);

/* `witness` has seen this node further than its directory is. `used`: the node has taken part with
 * it in an earlier start. */
void node_suspension_on_old_copy(struct node *node, kv_node_id peer, bool used);

/* The member's leader lacks what the member knows as committed. */
void node_suspension_on_contradiction(struct node *node, struct node_member *member);

/* At the start: who was doubted still is. */
void node_suspension_resume(struct node *node);

/* A message for a doubted member. */
void node_suspension_on_message(struct node_suspended *suspension,
                                const struct wire_message *message, kv_instant now);

/* Let those begin anew who can. The node fails with STATUS_END then, to be opened again. */
void node_suspension_tick(struct node *node);

/* Append what a person has to know of this node, at most WIRE_ALARM_BYTES_MAX; nothing if all is
 * well. */
void node_suspension_alarm(const struct node *node, struct kv_buffer *ret);

#endif
