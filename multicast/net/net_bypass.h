/* SPDX-License-Identifier: Apache-2.0 */
/* net_bypass: a second connection to a peer, for small frames that cannot wait behind data.
 *
 * No frame overtakes one that has begun to leave, or what the kernel holds. On a thin line that is
 * many seconds, while another connection waits only in the line's own queue. A bypass is opened
 * when bytes first have to wait for the peer. Its frames keep their order only among themselves.
 * There is none under libzmq. Threads and ownership are those of net.h. */
#ifndef KV_NET_NET_BYPASS_H
#define KV_NET_NET_BYPASS_H

#include "multicast/net/net.h"

/* Send a frame by the bypass, if bytes wait for the peer and the bypass is free. Otherwise return
 * false, and send nothing. */
bool net_server_bypass(struct net_server *server, kv_node_id peer, kv_slice frame);

/* Begin to open the bypass, so that a later frame need not wait for its handshake. */
void net_server_prepare_bypass(struct net_server *server, kv_node_id peer);

#endif
