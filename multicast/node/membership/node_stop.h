/* SPDX-License-Identifier: Apache-2.0 */
/* node_stop: decides whether a group can spare a node that has been told to stop.
 * [docs/internals/protocol/mesh.md]
 *
 * The node announces its stop in its PINGs, and counts only peers that have echoed one of those. So
 * of two nodes that stop together, at least one knows of the other. Pure. */
#ifndef MULTICAST_NODE_NODE_STOP_H
#define MULTICAST_NODE_NODE_STOP_H

#include "multicast/node/membership/node_mesh.h"
#include "multicast/wire/entry.h"

/* Return whether the group needs this node. Every PING after `announced` has the announcement. */
bool node_stop_is_needed(const struct node_mesh *mesh, kv_instant announced, kv_group_id group,
                         const struct wire_config *members);

#endif
