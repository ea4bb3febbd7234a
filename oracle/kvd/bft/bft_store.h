/* SPDX-License-Identifier: Apache-2.0 */
/* bft_store: the engine and state machine of one partition as the application of the BFT log; and
 * `kvd member`, which runs it. */
#ifndef KV_KVD_BFT_STORE_H
#define KV_KVD_BFT_STORE_H

#include "multicast/bft/replica/replica.h"

/* An empty store, which the caller destroys after replica_run. With a NULL journal it says
 * nothing. */
struct replica_application bft_store_new(struct replica_journal *journal);
void bft_store_destroy(struct replica_application application);

/* Load a procedure file in a child process (calls_probe.h). Return NULL, or why a replica could not
 * use it, valid until the next call. */
const char *bft_store_try_module(const char *path);

/* Call replica_run with such a store and a monitor, and again whenever it returns END. Reports its
 * failure. */
enum status bft_store_run(const struct replica_settings *settings);

#endif
