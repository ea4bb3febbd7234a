/* SPDX-License-Identifier: Apache-2.0 */
/* listing: the one loop that follows a watch, for kvctl and the gateway's HTTP and ZeroMQ
 * listeners. It may begin with the rows of the prefix, from a snapshot. Threads: the client's.
 *
 * Nodes keep only recent changes, so the listing collects them while the rows are read. Once that
 * buffer is full they wait at the nodes, and may end in a gap. */
#ifndef CLIENT_FORMAT_LISTING_H
#define CLIENT_FORMAT_LISTING_H

#include "client/format/encoding.h"
#include "client/lib/kv_cursor.h"
#include "multicast/base/limits.h"

#include <jansson.h>

enum kvctl_listed {
    KVCTL_LISTED_ROW,    /* as a put, without group and index */
    KVCTL_LISTED_END,    /* once, after the last row */
    KVCTL_LISTED_CHANGE, /* or a gap */
    KVCTL_LISTED_HIDDEN, /* a row or change of a reserved key was left out */
    KVCTL_LISTED_NONE,   /* nothing has changed in the time */
    KVCTL_LISTED_FAILED  /* it cannot go on; `status` says why */
};

struct kvctl_watch_request {
    kv_bytes prefix;
    bool all; /* without a prefix, also show the gateway's reserved keys */
    uint64_t timeout_ms;
    size_t buffer_bytes; /* not 0: list the rows first, and collect so many changes meanwhile */
    uint32_t position_count;
    kv_watch_position positions[KV_GROUPS_MAX];
};

/* Zero-initialised, it can be closed. It must not be copied. */
struct kvctl_listing {
    enum { KVCTL_LISTING_LIVE, KVCTL_LISTING_ROWS, KVCTL_LISTING_COLLECTED } phase;
    kv_status status;
    kv_client *client;
    kv_watch *watch;
    bool skips_reserved;
    kv_snapshot *snapshot;
    kv_cursor rows;
    uint32_t row;
    struct kv_buffer changes;
    size_t taken, bytes_max;
    uint32_t position_count;
    kv_watch_position positions[KV_GROUPS_MAX]; /* until it is live: after what has been given */
};

/* Blocks. Close the listing whatever the status is. */
kv_status kvctl_listing_open(struct kvctl_listing *listing, kv_client *client,
                             const struct kvctl_watch_request *request);

/* Waits for a change for timeout_ms, and for a page of rows for the client's timeout. The bytes of
 * *ret are valid until the next call. */
enum kvctl_listed kvctl_listing_next(struct kvctl_listing *listing, int timeout_ms, kv_change *ret);

/* Where a watcher resumes, as format_positions_json; NULL while rows are still to come. */
json_t *kvctl_listing_positions(const struct kvctl_listing *listing);

json_t *kvctl_row_json(enum kvctl_encoding encoding, const kv_change *row);

void kvctl_listing_close(struct kvctl_listing *listing);

#endif
