/* SPDX-License-Identifier: Apache-2.0 */
/* fetcher: finds which keys and ranges a command's body will read at this replica, so that its
 * machine can have their pages fetched (docs/internals/storage.md). It changes nothing that is
 * replicated, and any bytes are safe as a body. Threads are as for the machine. */
#ifndef ORACLE_KVD_REPLICA_FETCHER_H
#define ORACLE_KVD_REPLICA_FETCHER_H

#include "partition/engine/machine.h"
#include "partition/store/store_fetch.h"

struct fetcher {
    struct machine machine;
    kv_group_id group;
    struct wire_command *command; /* scratch, borrowed */
    struct store_sampler sampler;
};

/* Return whether the first round for this body is worth making. While the data is in memory, few
 * are. */
bool fetcher_is_due(struct fetcher *fetcher, kv_slice body);

/* This function serves as the callback `fetch` of node_application.h. */
void fetcher_round(struct fetcher *fetcher, kv_slice body, struct kv_fetch_progress *progress,
                   struct kv_fetch *fetch);

#endif
