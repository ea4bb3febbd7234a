/* SPDX-License-Identifier: Apache-2.0 */
/* node_slice: the state of execution in slices. serve/node_slices.c maintains it, and applications
 * and other layers read it. [docs/internals/execution.md] */
#ifndef KV_NODE_NODE_SLICE_H
#define KV_NODE_NODE_SLICE_H

#include "multicast/base/fetch.h"
#include "multicast/base/ids.h"

/* Each replica has one of these. */
struct node_slice {
    int64_t work_left; /* The application begins a command only while this is positive. */
    uint64_t lag;      /* The application's last report (node_port_spend). */
    kv_instant
        behind_since; /* Committed commands have waited for a slice since then; 0: none do. */
    kv_instant backlog_since; /* The application's last report (node_port_note_backlog). */
    kv_index cold;            /* This entry waits for its pages, and `fetched` is its progress. */
    struct kv_fetch_progress fetched;
};

struct node_slices {
    kv_group_set due; /* These replicas get slices at the end of the iteration. */
    uint32_t next;    /* The replica at this position has the first of those. */
    uint64_t bytes;   /* This iteration has passed so many bytes of entries to the orders. */
    uint64_t keys;    /* The large ones among them have named so many keys. */
    /* This iteration may still answer so much of reads that have waited. */
    int64_t answer_bytes_left;
};

#endif
