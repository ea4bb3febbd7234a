/* SPDX-License-Identifier: Apache-2.0 */
/* net_note: a number that a server keeps with a connection. Threads are those of net.h. */
#ifndef KV_NET_NET_NOTE_H
#define KV_NET_NET_NOTE_H

#include "multicast/net/net.h"

/* Return the number's place, which is valid until the next call of the server. Each connection
 * begins with 0. NULL: the connection has closed, or is one of libzmq. */
uint64_t *net_server_note(struct net_server *server, const struct net_route *route);

#endif
