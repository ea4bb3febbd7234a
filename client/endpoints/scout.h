/* SPDX-License-Identifier: Apache-2.0 */
/* scout: follows a cluster's nodes for a program whose clients come and go, or lie idle.
 *
 * A client learns of new nodes only while it runs. The scout is a client that always runs, on a
 * thread of its own that takes no signals. Other clients are offered the addresses it has learned.
 *
 * Threads: any, except that kv_scout_destroy comes last. Inputs are borrowed until the call
 * returns, unless said otherwise. */
#ifndef CLIENT_ENDPOINTS_SCOUT_H
#define CLIENT_ENDPOINTS_SCOUT_H

#include "client/lib/kv_discovery.h"

struct kv_scout;

/* The arguments are those of kv_client_open; their texts are borrowed until kv_scout_destroy. NULL
 * if there is no thread or client to be had: then clients depend on what they find themselves. */
struct kv_scout *kv_scout_new(const char *endpoints, const kv_client_options *options);

/* NULL inside is fine; sets it to NULL. */
void kv_scout_destroy(struct kv_scout **scout);

/* The nodes as last seen; none for NULL, or until a node has answered. Never waits for a node. */
void kv_scout_addresses(struct kv_scout *scout, struct kv_addresses *ret);

/* Offer these to a client of the calling thread. */
void kv_scout_guide(struct kv_scout *scout, kv_client *client);

#endif
