/* SPDX-License-Identifier: Apache-2.0 */
/* probe: whether the versions of the gateway and its cluster are too far apart. A request that gets
 * no client (gate_account_admits) could not learn that itself.
 *
 * Threads. One thread follows the cluster, and any may read. */
#ifndef CLIENT_GATE_ACCESS_PROBE_H
#define CLIENT_GATE_ACCESS_PROBE_H

#include <stdatomic.h>

#include "client/gate/access/account.h"

#define GATE_MISMATCH_BYTES 512

struct gate_mismatch {
    atomic_bool lasts;
    char text[GATE_MISMATCH_BYTES]; /* written once, before `lasts` is first set */
};

/* Ask the cluster unless it has welcomed the client, and log a mismatch when it begins. */
void gate_mismatch_follow(struct gate_mismatch *mismatch, kv_client *client);

/* Return the text that says which side to upgrade, or NULL. */
const char *gate_mismatch_text(const struct gate *gate);

/* Send gate_announce's entry. */
void gate_tell_nodes(const struct gate *gate, kv_client *client, const char *address,
                     const char *state, uint64_t candidate_us);

#endif
