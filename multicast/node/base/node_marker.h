/* SPDX-License-Identifier: Apache-2.0 */
/* node_marker: what an application and its node tell each other about a backup marker. A part of
 * node_application.h. */
#ifndef KV_NODE_NODE_MARKER_H
#define KV_NODE_NODE_MARKER_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"

/* A backup marker separates the deliveries before it from those after it, in all groups at one
 * timestamp. */
enum node_order_mark_state {
    NODE_MARK_NONE,    /* nothing to do */
    NODE_MARK_WAITING, /* something before the marker has not executed */
    NODE_MARK_REACHED, /* the present state is that of the cut */
    NODE_MARK_MISSED   /* the marker was not reached in time, or not taken */
};

struct node_order_mark {
    enum node_order_mark_state state;
    kv_timestamp timestamp; /* final timestamp of the marker */
    kv_term term;           /* term of the marker's entry */
};

struct node_mark_event {
    enum node_mark_event_kind {
        NODE_MARK_EXPECTED, /* A marker will soon come to this leader, so make way for it. */
        NODE_MARK_TAKEN,    /* Go on after a marker that is REACHED; its state has been frozen. */
        NODE_MARK_DECLINED  /* Go on after such a marker, whose state cannot be frozen. */
    } kind;
    kv_term term; /* the replica's present one */
    kv_instant now;
};

/* A slow procedure call that a marker would have to wait for. */
struct node_mark_obstacle {
    kv_slice tag;    /* Empty: there is none. It is valid until the application's next step. */
    bool is_overdue; /* The call has run for so long that a backup should not wait for it. */
};

#endif
