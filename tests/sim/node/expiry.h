/* SPDX-License-Identifier: Apache-2.0 */
/* expiry: the part of the workload in which keys and sessions end. check_lives judges from the
 * history that none ends early; the other results are checked here. */
#ifndef KV_SIM_NODE_EXPIRY_H
#define KV_SIM_NODE_EXPIRY_H

#include "client/lib/kv.h"

/* Set a new key with a TTL, or read one of the last ones. */
void expiry_run_ttl(kv_client *client);

/* Bind a key to a lease session, and close that or let it expire. */
void expiry_run_lease(kv_client *client);

/* Give a key an expiry date. An ordered command sees it exactly if its timestamp is earlier. */
void expiry_run_date(kv_client *client);

/* End the session of a running client. No later write may execute in that session. */
void expiry_run_client_end(kv_client *client);

/* In a healthy cluster without other clients: all keys with a TTL or a lease have to go. */
void expiry_await_all(kv_client *client);

#endif
