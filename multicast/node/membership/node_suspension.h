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

/* `witness` has seen this node further than its directory is. `used`: the node has taken part with
 * it in an earlier start. */
void node_suspension_on_old_copy(struct node *node, kv_node_id peer, bool used);

/* At the start: who was doubted still is. */
void node_suspension_resume(struct node *node);

#endif
