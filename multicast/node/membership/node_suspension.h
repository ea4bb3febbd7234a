/* SPDX-License-Identifier: Apache-2.0 */
/* node_suspension: suspended replicas (docs/internals/storage.md). A replica is suspended if it
 * cannot go on from its files, has forgotten promises, or has what the leader has lost.
 *
 *   TRUSTED -> suspended  [node_replicas_recover, node_suspension_on_old_copy,
 *                          node_suspension_on_contradiction, node_suspension_on_outvoted]
 *   suspended -> blank    [node_suspension_tick]  checkpoint quarantined, log voided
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

/* `peer` has seen this node at a later state than its data directory has. `used` says that the node
 * has taken part with that directory in an earlier start. */
void node_suspension_on_old_copy(struct node *node, kv_node_id peer, bool used);

/* A majority has another state. Reopen the node, with this replica suspended. */
void node_suspension_on_outvoted(struct node *node, const struct node_member *member);

/* At the node's start, raise an alarm if a group's only log ends before what it had committed. */
void node_suspension_check_end(struct node *node, const struct node_member *member,
                               kv_index committed);

/* At the node's start, suspend the replicas that were suspended before. */
void node_suspension_resume(struct node *node);

#endif
