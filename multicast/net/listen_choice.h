/* SPDX-License-Identifier: Apache-2.0 */
/* listen_choice: where a node must listen so that its peers reach it. Any thread. */
#ifndef KV_NET_LISTEN_CHOICE_H
#define KV_NET_LISTEN_CHOICE_H

#include "multicast/net/names.h"

struct listen_choice {
    char endpoint[NAMES_ENDPOINT_BYTES];
    bool is_hidden; /* The name resolves only to loopback, but the peer is elsewhere. */
};

/* The arguments are endpoints: the configured one to listen on, the node's own, and that of a peer
 * on another host, or "". The host "*" becomes [::] only if IPv4 cannot reach the node, so a node
 * that works without IPv6 never opens it. This blocks for up to two lookups of two seconds. */
struct listen_choice listen_choose(const char *listen, const char *own, const char *peer);

#endif
