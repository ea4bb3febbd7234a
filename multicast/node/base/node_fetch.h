/* SPDX-License-Identifier: Apache-2.0 */
/* node_fetch: has the disk read a command's pages before the command runs. Only speed depends on
 * it (docs/internals/cache.md).
 *
 * A read waits in the node's queue until they have come (node_admission.h). A write cannot wait
 * there, because every replica must execute it. So its pages are requested when it is logged, and
 * the event loop waits for the rest of many deliveries at once. */
#ifndef KV_NODE_NODE_FETCH_H
#define KV_NODE_NODE_FETCH_H

#include "multicast/node/base/node_application.h"

static inline bool node_fetch_is_due(const struct node_application *application, kv_slice body)
{
    return application->fetch_ops != NULL &&
           application->fetch_ops->is_due(application->state, body);
}

/* Make one round for a body, with at most `pages_max` pages. Return how many are missing. */
uint32_t node_fetch_round(const struct node_application *application, kv_slice body,
                          struct kv_fetch_progress *progress, uint32_t pages_max);

/* Return whether pages of a read are missing, without requesting any. */
static inline bool node_fetch_is_cold(const struct node_application *application, kv_slice body)
{
    return node_fetch_is_due(application, body) &&
           node_fetch_round(application, body, &(struct kv_fetch_progress){0}, 0) > 0;
}

/* Request the pages of an entry that has just been logged. */
void node_fetch_entry(const struct node_application *application, const struct wire_entry *entry);

/* Wait for the pages of the first deliveries. Return the number of those, which is at least one. */
uint32_t node_fetch_deliveries(const struct node_application *application,
                               const struct order_delivery *deliveries, uint32_t count);

#endif
