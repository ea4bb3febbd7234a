/* SPDX-License-Identifier: Apache-2.0 */
/* node_fetch: has the disk read a command's pages before the command runs. Only speed depends on
 * it (docs/internals/storage.md).
 *
 * A request waits in the leader's queue until they have come (node_admission.h). Every replica must
 * execute a write, so its pages are also requested when it is logged, and its slice begins only
 * when they have come (node_slice.h). */
#ifndef KV_NODE_NODE_FETCH_H
#define KV_NODE_NODE_FETCH_H

#include "multicast/node/base/node_application.h"

static inline bool node_fetch_is_due(const struct node_application *application, kv_slice body)
{
    return application->fetch_ops != NULL &&
           application->fetch_ops->is_due(application->state, body);
}

static inline bool node_fetch_may_lack_pages(const struct wire_entry *entry)
{
    return (entry->kind == WIRE_ENTRY_CMD || wire_entry_is_proposal(entry->kind)) &&
           !entry->is_cached;
}

/* Make one round for a body, with at most `pages_max` pages. Return how many are missing. */
uint32_t node_fetch_round(const struct node_application *application, kv_slice body,
                          struct kv_fetch_progress *progress, uint32_t pages_max);

/* Return whether pages of a request are missing, without requesting any. */
static inline bool node_fetch_is_cold(const struct node_application *application, kv_slice body)
{
    return node_fetch_is_due(application, body) &&
           node_fetch_round(application, body, &(struct kv_fetch_progress){0}, 0) > 0;
}

/* Request the pages of an entry that has just been logged, and note if none is missing. */
void node_fetch_entry(const struct node_application *application, struct wire_entry *entry);

struct node_awaited {
    kv_index index;
    kv_slice body;
    struct kv_fetch_progress progress;
};

/* Request the pages of these bodies, and wait for them, but begin no wait after `until`. Return how
 * many of the first bodies can run. */
uint32_t node_fetch_await(const struct node_application *application, struct node_awaited *bodies,
                          uint32_t count, kv_instant until);

#endif
