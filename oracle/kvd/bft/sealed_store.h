/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_store: engine and KV machine of one partition as the application of a sealed log, and `kvd member`, which runs it. */
#ifndef KV_KVD_SEALED_STORE_H
#define KV_KVD_SEALED_STORE_H

#include "multicast/bft/member/member.h"

/* An empty one; the caller destroys it behind member_run. */
struct member_application sealed_store_new(void);
void sealed_store_destroy(struct member_application application);

/* Load a procedure file into this process. NULL, or why that failed, valid until the next call. */
const char *sealed_store_try_module(const char *path);

/* member_run with such a store and a monitor, again whenever it asks for that. A failure has been reported. */
enum status sealed_store_run(const struct member_settings *settings);

#endif
