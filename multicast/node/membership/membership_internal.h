/* SPDX-License-Identifier: Apache-2.0 */
/* membership_internal: the state of the membership layer. Only its own files may include this
 * header. */
#ifndef KV_NODE_MEMBERSHIP_INTERNAL_H
#define KV_NODE_MEMBERSHIP_INTERNAL_H

#include "multicast/node/auth/node_auth.h"
#include "multicast/node/base/node_internal.h"
#include "multicast/node/membership/node_balance.h"
#include "multicast/node/membership/node_bootstrap.h"
#include "multicast/node/membership/node_directory.h"
#include "multicast/node/membership/node_level.h"
#include "multicast/node/membership/node_links.h"
#include "multicast/node/membership/node_membership.h"
#include "multicast/node/membership/node_peers.h"
#include "multicast/node/membership/node_pings.h"
#include "multicast/node/membership/node_suspension.h"
#include "multicast/node/storage/node_storage.h"

/* Replicas compare these series of digests (node_digests.c). The numbers are on the wire. */
enum node_series {
    NODE_SERIES_STATE = 0, /* the whole state when nothing waits, by position */
    NODE_SERIES_ROWS = 1,  /* the rows, also while commands wait, by position */
    NODE_SERIES_LOG = 2,   /* the position of an idle replica, by log index */
    NODE_SERIES
};

struct node_member_membership {
    uint64_t directed; /* This number names the last cluster map that the cores were told of. */
    struct node_compare compare[NODE_SERIES];
    uint64_t sampled[NODE_SERIES];  /* The last digest was taken at this position. */
    uint64_t outvoted[NODE_SERIES]; /* The last checkpoint for a peer that differs was here. */
    struct node_balance balance;
    bool may_bootstrap;         /* The Raft core was last told this. */
    bool took_part;             /* The replica has known a leader since the node's start. */
    kv_instant leader_heard_at; /* A leader last spoke to the suspended replica then. */
};

struct node_membership {
    struct node_links links;
    struct node_directory directory;
    struct node_level level;
    struct node_peers peers;
    struct node_pings pings;
    struct node_bootstrap_check bootstrap;
};

#endif
