/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_store: the engine and state machine of one partition as the application of the BFT log; and `kvd member`, which runs it. */
#ifndef KV_KVD_SEALED_STORE_H
#define KV_KVD_SEALED_STORE_H

#include "multicast/bft/member/member.h"

/* An empty store, which the caller destroys after member_run. With a NULL journal it says nothing. */
struct member_application sealed_store_new(struct member_journal *journal);
void sealed_store_destroy(struct member_application application);

/* Load a procedure file into this process. NULL, or why that failed, valid until the next call. */
const char *sealed_store_try_module(const char *path);

/* Call member_run with such a store and a monitor, and again whenever it returns END. Reports its failure. */
enum status sealed_store_run(const struct member_settings *settings);

#endif
