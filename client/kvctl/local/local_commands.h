/* SPDX-License-Identifier: Apache-2.0 */
/* local_commands: the commands for a cluster on this machine, and for certificates. */
#ifndef CLIENT_KVCTL_LOCAL_LOCAL_COMMANDS_H
#define CLIENT_KVCTL_LOCAL_LOCAL_COMMANDS_H

#include "client/kvctl/cli/command.h"

/* The options of a command that waits for a local cluster, and of one that may create it. */
#define KVCTL_WITH_LOCAL KVCTL_WITH(DIR), KVCTL_WITH(IDENTITY), KVCTL_WITH(TIMEOUT)
#define KVCTL_WITH_NEW_CLUSTER                                                                     \
    KVCTL_WITH_LOCAL, KVCTL_WITH(SECURE), KVCTL_WITH(NODES), KVCTL_WITH(PARTITIONS),               \
        KVCTL_WITH(REPLICAS), KVCTL_WITH(NAME), KVCTL_WITH(KVD), KVCTL_WITH(ZONES),                \
        KVCTL_WITH(DELAY)

#define KVCTL_GATEWAY_HOSTS_MAX 32

extern const struct kvctl_command_group kvctl_local_commands;

kvctl_run kvctl_run_keygen;
kvctl_run kvctl_run_keygen_backup;
kvctl_run kvctl_run_cluster_start;
kvctl_run kvctl_run_cluster_layout;
kvctl_run kvctl_run_cluster_run;
kvctl_run kvctl_run_cluster_secure;
kvctl_run kvctl_run_cluster_stop;
kvctl_run kvctl_run_cluster_status;
kvctl_run kvctl_run_cluster_signal;
kvctl_run kvctl_run_cluster_restart;
kvctl_run kvctl_run_cluster_destroy;
kvctl_run kvctl_run_ready;
kvctl_run kvctl_run_demo;

#endif
