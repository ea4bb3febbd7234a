/* SPDX-License-Identifier: Apache-2.0 */
/* net_threads: a server's I/O threads (pump.h). There are none under libzmq, which has its own.
 * Threads and ownership are those of net.h. */
#ifndef KV_NET_NET_THREADS_H
#define KV_NET_NET_THREADS_H

#include "multicast/net/net.h"
#include "multicast/net/pump.h"

/* Call this once at most. A thread that cannot be started is left out. */
void net_server_start_threads(struct net_server *server, uint32_t count);

/* Let the frames that were sent leave now. Otherwise some may stay until the server next receives
 * or waits. */
void net_server_flush(struct net_server *server);

struct pump_load net_server_thread_load(const struct net_server *server);

#endif
