/* SPDX-License-Identifier: Apache-2.0 */
/* learn: what a data directory of version 0.1, which has no IDENTITY, was made for: from its log
 * and its checkpoints.
 *
 * Nothing is changed, and a damaged checkpoint is passed over: opening the node tells of it. */
#ifndef KV_KVD_LEARN_H
#define KV_KVD_LEARN_H

#include "multicast/node/membership/node_identity.h"

/* NOT_FOUND: there is no log, so the directory is new. LOCKED, IO and others as log_open: error
 * says why. `config` is where the search for the number of partitions begins. */
KV_MUST_CHECK enum status learn_identity(const char *directory, const struct node_config *config,
                                         struct node_identity *ret, struct node_error *error);

#endif
