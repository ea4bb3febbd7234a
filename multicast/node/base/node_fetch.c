/* SPDX-License-Identifier: Apache-2.0 */
/* node_fetch: see the header. */
#include "multicast/node/base/node_fetch.h"

#define DELIVERIES_MAX 256

/* Deliveries are awaited together up to this size, so that their pages fit a small cache. */
#define DELIVERIES_BYTES_MAX (256 * 1024)

uint32_t node_fetch_round(const struct node_application *application, kv_slice body,
                          struct kv_fetch_progress *progress, uint32_t pages_max)
{
    struct kv_fetch fetch = {.pages_max = pages_max};
    application->fetch_ops->fetch(application->state, body, progress, &fetch);
    return fetch.missing;
}

void node_fetch_entry(const struct node_application *application, const struct wire_entry *entry)
{
    const bool has_command = entry->kind == WIRE_ENTRY_CMD || wire_entry_is_proposal(entry->kind);
    if (has_command && node_fetch_is_due(application, wire_entry_body(entry))) {
        (void)node_fetch_round(application, wire_entry_body(entry), &(struct kv_fetch_progress){0},
                               KV_FETCH_WAIT_PAGES_MAX);
    }
}

struct awaited {
    kv_slice body;
    struct kv_fetch_progress progress;
};

/* Every round but the last makes progress, or brings a body nearer to its limit of rounds. */
static void await_bodies(const struct node_application *application, struct awaited *bodies,
                         uint32_t count)
{
    struct kv_fetch fetch;
    do {
        fetch = (struct kv_fetch){.pages_max = KV_FETCH_WAIT_PAGES_MAX};
        for (uint32_t i = 0; i < count && !kv_fetch_is_full(&fetch); i++) {
            struct kv_fetch_progress *progress = &bodies[i].progress;
            if (progress->done != KV_FETCH_DONE && progress->rounds < KV_FETCH_WAIT_ROUNDS_MAX) {
                application->fetch_ops->fetch(application->state, bodies[i].body, progress, &fetch);
            }
        }
    } while (kv_fetch_wait(&fetch));
}

uint32_t node_fetch_deliveries(const struct node_application *application,
                               const struct order_delivery *deliveries, uint32_t count)
{
    struct awaited bodies[DELIVERIES_MAX];
    uint32_t awaited = 0;
    uint32_t seen = 0;
    for (size_t bytes = 0; seen < count && seen < DELIVERIES_MAX && bytes < DELIVERIES_BYTES_MAX;
         seen++) {
        const kv_slice body = wire_entry_body(deliveries[seen].entry);
        bytes += body.size;
        if (node_fetch_is_due(application, body)) {
            bodies[awaited++] = (struct awaited){.body = body};
        }
    }
    await_bodies(application, bodies, awaited);
    return seen;
}
