/* SPDX-License-Identifier: Apache-2.0 */
/* cluster: three real nodes on the simulated operating system, each with a replica of every group.
 * Nothing fails unless a case makes it fail. A function that cannot do its job calls os_fail. */
#ifndef KV_SIM_BOUNDS_CLUSTER_H
#define KV_SIM_BOUNDS_CLUSTER_H

#include "tests/sim/bounds/cases.h"
#include "tests/sim/node/os.h"

#define CLUSTER_NODES 3

/* This node leads no group. */
#define CLUSTER_FOLLOWER CLUSTER_NODES

/* Clients wait so long for an answer. */
#define CLUSTER_PATIENCE_MS 60000

extern struct cluster {
    struct os_machine machines[CLUSTER_NODES + 1]; /* the first runs all clients */
    struct os_process *nodes[CLUSTER_NODES + 1];   /* by node id */
    int buffer_mib; /* the write buffer; set it before cluster_run, if at all */
    struct row_keys keys;
    kv_client *client; /* the first process uses it */
} cluster;

/* Start the system and the nodes, fill the store, and call `then` in the first process. */
[[noreturn]] void cluster_run(const struct store *store, uint64_t seed, void (*then)(void));

void cluster_restart_node(uint32_t node);

/* Return a client of the running process. That of the second function has a session already. */
kv_client *cluster_connect(void);
kv_client *cluster_open_client(void);

/* Run kvctl to its end. */
void cluster_kvctl(const char *command);

/* Wait until every replica has a checkpoint of its present state. */
void cluster_checkpoint(void);

void cluster_require(kv_status status, const char *what);

#endif
