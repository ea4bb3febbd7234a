/* SPDX-License-Identifier: Apache-2.0 */
/* client_aim: where the requests of a snapshot, and bundles, go. They are not routed by their keys.
 * [snapshots.md, SN6, SN9] It also has what a scan needs of its moment, and what a command counts
 * for. */
#ifndef CLIENT_CORE_CLIENT_AIM_H
#define CLIENT_CORE_CLIENT_AIM_H

#include <stddef.h>

#include "multicast/base/ids.h"
#include "multicast/wire/message_request.h"

/* One partition's part of a snapshot, and the node whose replica has it. */
struct client_view {
    uint64_t id;
    kv_node_id node;
};

struct client_aim {
    /* A SCAN reads these views, of partitions 1 to view_count; or only that of `group`, unless it
     * is 0. */
    const struct client_view *views;
    uint32_t view_count;

    /* Any other command goes to this group: to its leader, or as a stale read to `node` alone. */
    kv_group_id group;
    kv_node_id node;

    /* The command is a notice: it goes to each of the views, and has no completion. */
    bool is_notice;
};

/* The needs of a SCAN's caller. [placement.md, RD13, RD14] */
struct client_paging {
    bool is_one_moment;
    bool may_extend; /* the timeout is the default, which long links may prolong */
    /* The caller reads on until it has this many rows. A page that leaves it short is read from
     * views if the caller keeps those, and is otherwise given as it is, of any moments. */
    uint32_t rows_wanted;
    bool keeps_views; /* the caller takes over any views, and closes them; or it has them already */
    bool needs_views; /* even for a page that is the last */
    size_t bytes_max; /* larger answers of the partitions end it as too large; 0: no limit */
};

/* The nodes are to count this for a command, once [counting.md]. Zero counts nothing. */
struct client_tally {
    struct wire_tally counts; /* `spanning` applies only if the command asks several partitions */
    bool is_part;             /* Other commands ask other partitions, so `spanning` applies. */
};

/* Return the key's bucket, or KV_BUCKETS if it is known to be placed, or the map is unknown. */
struct client;
uint32_t client_bucket_at_home(const struct client *client, kv_slice key);

static inline void client_tally_add(struct client_tally *sum, struct client_tally more)
{
    sum->counts.operations += more.counts.operations;
    sum->counts.spanning += more.counts.spanning;
    sum->counts.is_transaction |= more.counts.is_transaction;
}

#endif
