/* SPDX-License-Identifier: Apache-2.0 */
/* local_commands: the rows of this folder in the table of commands. */
#include "client/kvctl/local/local_commands.h"

#include <signal.h>

#include "multicast/base/limits.h"

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"demo", "", 0, 0, KVCTL_SET(KVCTL_WITH(YES)), 0, kvctl_run_demo,
     "make a cluster and lead through it",
     "On a cluster of its own, which is removed in the end. At a terminal it waits for Enter "
     "between the steps, unless --yes.\n\n"
     "  kvctl demo\n"},
    {"cluster start", "", 0, 0, KVCTL_SET(KVCTL_WITH_NEW_CLUSTER), 0, kvctl_run_cluster_start,
     "start a local cluster, make it if there is none",
     "Real kvd processes on 127.0.0.1, and a kvgate for Redis clients and HTTP, which kill, pause, "
     "resume and restart know as 'gate'. A new cluster gets free ports and D/cluster.yaml; of one "
     "that exists the nodes that do not run are started. Waits until every group has a leader, "
     "--timeout (15s) at most. With -q only the export line is printed.\n\n"
     "  kvctl cluster start\n"
     "  kvctl cluster start --dir /tmp/kv --nodes 5 --partitions 4\n"
     "  eval \"$(kvctl cluster start -q)\"\n"},
    {"cluster secure", "", 0, 0, KVCTL_SET(KVCTL_WITH_LOCAL), 0, kvctl_run_cluster_secure,
     "close a running cluster to those without a key",
     "Makes the keys, without a restart. Commands and programs of this person find the admin's by "
     "themselves, also those that run.\n\n"
     "  kvctl cluster secure\n"},
    {"cluster stop", "", 0, 0, KVCTL_SET(KVCTL_WITH_LOCAL), 0, kvctl_run_cluster_stop,
     "stop all nodes of a local cluster",
     "SIGTERM, and SIGKILL for those that are still there after --timeout (10s). The data "
     "stays.\n\n"
     "  kvctl cluster stop\n"},
    {"cluster status", "", 0, 0, KVCTL_SET(KVCTL_WITH_LOCAL), 0, kvctl_run_cluster_status,
     "print the processes of a local cluster and its status",
     "Exit code 9 as with 'kvctl status'.\n\n"
     "  kvctl cluster status -o json\n"},
    {"cluster kill", "NODE...", 1, KV_NODES_MAX, KVCTL_SET(KVCTL_WITH(DIR)), SIGKILL,
     kvctl_run_cluster_signal, "kill nodes without a shutdown (SIGKILL)",
     "\n  kvctl cluster kill 2\n"},
    {"cluster restart", "NODE...", 1, KV_NODES_MAX, KVCTL_SET(KVCTL_WITH_LOCAL, KVCTL_WITH(KVD)), 0,
     kvctl_run_cluster_restart, "stop nodes if they run, and start them",
     "Waits until all members of the nodes answer and know a leader.\n\n"
     "  kvctl cluster restart 2\n"},
    {"cluster pause", "NODE...", 1, KV_NODES_MAX, KVCTL_SET(KVCTL_WITH(DIR)), SIGSTOP,
     kvctl_run_cluster_signal, "freeze nodes (SIGSTOP)", "\n  kvctl cluster pause 1\n"},
    {"cluster resume", "NODE...", 1, KV_NODES_MAX, KVCTL_SET(KVCTL_WITH(DIR)), SIGCONT,
     kvctl_run_cluster_signal, "let frozen nodes go on (SIGCONT)", "\n  kvctl cluster resume 1\n"},
    {"cluster destroy", "", 0, 0, KVCTL_SET(KVCTL_WITH(YES), KVCTL_WITH(DIR)), 0,
     kvctl_run_cluster_destroy, "kill all nodes of a local cluster and remove its data",
     "Removes the files that kvctl and kvd have made in D, and D if nothing else is in it. Typed "
     "at a terminal it asks first, unless --yes or -q; in a script it does not.\n\n"
     "  kvctl cluster destroy --dir /tmp/kv\n"},
    {"keygen", "[user NAME | node ID]", 0, 2, KVCTL_SET(KVCTL_WITH(CLUSTER), KVCTL_WITH(DAYS)), 0,
     kvctl_run_keygen, "make or renew keys",
     "Into keys/ beside the cluster file; prints their paths. Without arguments: those of the "
     "authority, the nodes and the admin that are missing. Nodes and programs take a renewed file "
     "while they run.\n\n"
     "  kvctl keygen --cluster cluster.yaml\n"
     "  kvctl keygen node 2\n"},
};

const struct kvctl_command_group kvctl_local_commands = {
    "Local clusters and certificates", commands, sizeof commands / sizeof commands[0]};
