/* SPDX-License-Identifier: Apache-2.0 */
/* listing: the rows of a prefix from a snapshot, and then every change after it, for
 * 'kvctl watch --list' and GET /v1/watch?list=true.
 *
 * Nodes keep only recent changes, so the listing collects them while the rows are read. Once that
 * buffer is full they wait at the nodes, and may end in a gap. */
#ifndef CLIENT_FORMAT_LISTING_H
#define CLIENT_FORMAT_LISTING_H

#include "client/format/encoding.h"
#include "client/lib/kv.h"
#include "multicast/base/limits.h"

#include <jansson.h>

enum kvctl_listed {
    KVCTL_LISTED_ROW,    /* as a put, without group and index */
    KVCTL_LISTED_END,    /* once, after the last row */
    KVCTL_LISTED_CHANGE, /* one that was collected, or a gap */
    KVCTL_LISTED_DONE,   /* go on with the watch itself */
    KVCTL_LISTED_FAILED  /* `status` says why */
};

/* Zero-initialised, it is DONE. */
struct kvctl_listing {
    kv_status status;
    kv_snapshot *snapshot; /* NULL after the END */
    kv_watch *watch;
    kv_result *page;
    uint32_t row;
    struct kv_buffer from;
    struct kv_buffer changes;
    size_t taken, bytes_max;
    bool active;
    uint32_t position_count;
    kv_watch_position positions[KV_GROUPS_MAX]; /* after what has been given */
};

/* Open the snapshot and its watch, which the caller closes after the listing. */
kv_status kvctl_listing_open(struct kvctl_listing *listing, kv_client *client, kv_bytes prefix,
                             size_t buffer_bytes_max, kv_watch **ret);

/* May block for the client's timeout. The bytes of *ret are valid until the next call. */
enum kvctl_listed kvctl_listing_next(struct kvctl_listing *listing, kv_change *ret);

/* Where a watcher resumes, as format_positions_json; NULL while rows are still to come. */
json_t *kvctl_listing_positions(const struct kvctl_listing *listing, const kv_watch *watch);

json_t *kvctl_row_json(enum kvctl_encoding encoding, const kv_change *row);

void kvctl_listing_close(struct kvctl_listing *listing);

#endif
