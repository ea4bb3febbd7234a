/* SPDX-License-Identifier: Apache-2.0 */
/* export_walk: the rows that 'kvctl export' writes, from one snapshot. [gate.md]
 *
 * A prefix selects keys in every Redis database.
 *
 * GT44 A paged collection's record, and the pages that its head reaches, come directly before that
 *      head, all from one snapshot. An export omits other pages, and also messages, subscriptions,
 *      cursors and the old setting for paging.
 *
 * Tests. tests/gate/test_export.py */
#ifndef CLIENT_KVCTL_TRANSFER_EXPORT_WALK_H
#define CLIENT_KVCTL_TRANSFER_EXPORT_WALK_H

#include "client/kvctl/cli/options.h"

/* When a row expires. A zeroed one never does. */
struct kvctl_life {
    int64_t expires_at_ms;
    bool lease;
};

/* Takes one row, whose bytes are borrowed. False: the walk must stop. */
typedef bool (*kvctl_export_sink)(void *context, kv_bytes key, kv_bytes value,
                                  struct kvctl_life life);

struct kvctl_export_gaps {
    uint64_t damaged; /* collections that lack pages; each was named */
};

/* Give all rows of the prefix to the sink. A failure has been reported, but a stop by the sink is
 * no failure. */
enum kvctl_exit kvctl_export_walk(const struct kvctl_options *options, kv_client *client,
                                  kv_bytes prefix, kvctl_export_sink sink, void *context,
                                  struct kvctl_export_gaps *ret_gaps);

#endif
