/* SPDX-License-Identifier: Apache-2.0 */
/* kv_discovery: keeps a client's copy of the cluster map current, so that the client outlives the
 * nodes it started with. For the programs of this tree; not part of libkv's interface.
 *
 * 1. While the client runs, it asks one node for the map twice a second, busy or idle.
 * 2. If no node answers for a second, it searches: it greets every address that it knows of at
 *    once.
 *    These are the nodes of its map, the endpoints it was opened with, those that the cluster file
 *    lists now, and those that were offered to it.
 * 3. A greeting names no node, so a new node at an old address answers it. It does name the cluster
 *    and its id, so another cluster does not.
 * 4. A node that knows neither its cluster's id nor a leader has only its cluster file to go by, so
 *    its map is *blank*. The client then greets the nodes that it names, and takes a blank map only
 *    if no other comes soon. A blank map never replaces another.
 *
 * Threads: that of the client. Inputs are borrowed until the call returns. */
#ifndef CLIENT_LIB_KV_DISCOVERY_H
#define CLIENT_LIB_KV_DISCOVERY_H

#include "client/core/client_limits.h"
#include "client/lib/kv.h"
#include "multicast/wire/message.h"

/* Addresses of some nodes, each as "tcp://host:port". */
struct kv_addresses {
    uint32_t count;
    char texts[CLIENT_ENDPOINTS_SPARE][WIRE_ENDPOINT_BYTES_MAX + 1];
};

/* The first nodes of the client's map; none until a node has answered. */
void kv_discovery_addresses(const kv_client *client, struct kv_addresses *ret);

/* Tell the client what another one has learned. If an address is new to it, it searches in its next
 * iteration. Never waits. */
void kv_discovery_offer(kv_client *client, const struct kv_addresses *addresses);

/* Run until a node has sent its map. False: none has by this time of kv_now_us. */
bool kv_discovery_await(kv_client *client, uint64_t until_us);

/* Ask for the map, unless that is under way. */
void kv_discovery_ask(kv_client *client);

/* Return until when a caller that can go on with the old map should wait for a new one. */
uint64_t kv_discovery_patience(uint64_t until_us);

#endif
