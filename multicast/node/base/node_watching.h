/* SPDX-License-Identifier: Apache-2.0 */
/* node_watching: the arguments of node_serve_ops.changes. Part of node_application.h. */
#ifndef MULTICAST_NODE_BASE_NODE_WATCHING_H
#define MULTICAST_NODE_BASE_NODE_WATCHING_H

#include "multicast/wire/users.h"

/* This is a client's request for the changes of keys (wire/message_watch.h). */
struct node_watching {
    kv_slice prefix;
    uint64_t from;  /* first index wanted; 0: the next one */
    uint32_t bytes; /* limit on the changes; the answer has at most one change beyond it */
    unsigned wants; /* as in the request */
    const struct wire_user *user; /* deleted ranges are cut to its prefixes; NULL: it has none */
    kv_timestamp passed;          /* barriers up to this timestamp are not wanted */
    struct kv_buffer *barriers;   /* later barriers are appended here */
    bool due;                     /* the request is answered now, even without changes */
};

struct node_changes {
    bool gap; /* the changes before `first` are no longer known here */
    uint64_t first, next;
    bool more; /* the changes after `next` have not been examined */
};

#endif
