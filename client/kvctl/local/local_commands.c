/* SPDX-License-Identifier: Apache-2.0 */
/* local_commands: the rows of this folder in the table of commands. */
#include "client/kvctl/local/local_commands.h"

#include <signal.h>

#include "multicast/base/limits.h"

/* name, arguments, least and most of them, options, detail, function, summary, text */
static const struct kvctl_command commands[] = {
    {"demo", "", 0, 0, KVCTL_SET(KVCTL_WITH(YES)), 0, kvctl_run_demo,
     "run a guided tour on a temporary cluster",
     "Creates its own cluster and removes it afterwards. In a terminal it waits for Enter "
     "between steps, unless --yes is given.\n"
     "\n"
     "  kvctl demo\n"},
    {"cluster start", "", 0, 0, KVCTL_SET(KVCTL_WITH_NEW_CLUSTER, KVCTL_WITH(TAGS)), 0,
     kvctl_run_cluster_start, "start a local cluster, creating it if necessary",
     "Runs kvd processes on 127.0.0.1, and a kvgate for Redis and HTTP clients; kill, pause, "
     "resume and restart call it 'gate'. A new cluster gets free ports and D/cluster.yaml. For "
     "an existing cluster, starts the nodes that are not running. Waits up to --timeout (15s) "
     "until every group has a leader. With -q, prints only the export line, and those that "
     "clear another cluster's $KV_ENDPOINTS and $KV_IDENTITY. $KVD_OPTIONS and $KVGATE_OPTIONS "
     "hold further options for the two programs, such as the gateway's ports.\n"
     "\n"
     "  kvctl cluster start\n"
     "  kvctl cluster start --dir /tmp/kv --nodes 5 --partitions 4\n"
     "  kvctl cluster start --dir /tmp/far --zones eu,us,asia --delay 70ms\n"
     "  KVGATE_OPTIONS='--redis 127.0.0.1:6379' kvctl cluster start --dir /tmp/app\n"
     "  eval \"$(kvctl cluster start -q)\"\n",
     .has_table = true,
     KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("15s"),
                 {KVCTL_OPTION_TAGS, NULL,
                  "enable hash tags for good in an older cluster; a new one has them"})},
    {"cluster run", "[NODE REDIS HTTP]", 0, 3, KVCTL_SET(KVCTL_WITH(DIR), KVCTL_WITH(KVD)), 0,
     kvctl_run_cluster_run, "run one node and a gateway in the foreground",
     "This is the command of the container image. The arguments are the addresses to listen on; "
     "the defaults are ports 7400, 6379 and 7380 of 127.0.0.1. The node requires mutual TLS. The "
     "gateway has no TLS, and requires a login: the first start prints the password of the user "
     "'gate', or takes it from the file that $KV_GATEWAY_PASSWORD_FILE names. $KVD_OPTIONS and "
     "$KVGATE_OPTIONS hold further options for the two programs. "
     "SIGTERM stops both. If one exits, the other is stopped, and the exit code is 1.\n"
     "\n"
     "  kvctl cluster run --dir /var/lib/kv 0.0.0.0:7400 0.0.0.0:6379 0.0.0.0:7380\n"},
    {"ready", "[HOST:PORT]", 0, 1, KVCTL_SET(KVCTL_WITH(DIR), KVCTL_WITH(TIMEOUT)), 0,
     kvctl_run_ready, "ask a node or a gateway whether it is ready",
     "Asks /readyz of a node's monitor, or of a gateway's HTTP; by default that of the local "
     "cluster's gateway, or its nodes if kvgate is not installed. With https:// it uses TLS, but "
     "does not verify the certificate. Exit code 9 if it is not ready, and 5 if it does not "
     "answer. This is the health check of the container image.\n"
     "\n"
     "  kvctl ready\n"
     "  kvctl ready 127.0.0.1:7480\n"},
    {"cluster layout", "DIR N HOST[:PORT]...", 3, 2 + KV_NODES_MAX,
     KVCTL_SET(KVCTL_WITH(PARTITIONS), KVCTL_WITH(REPLICAS), KVCTL_WITH(NAME)), 0,
     kvctl_run_cluster_layout, "write the files for N nodes on each machine",
     "A node uses one core, so a machine with many cores should run several. Writes "
     "DIR/cluster.yaml, "
     "and DIR/HOST/kvd-ID.env for each unit kvd@ID; it starts nothing. A machine's nodes use the "
     "ports "
     "from PORT (7400) upwards, and no two of them have a replica of the same group. The cluster "
     "requires "
     "mutual TLS. Here the default name is 'main', and there is a partition for each three nodes "
     "(or --replicas).\n"
     "\n"
     "  kvctl cluster layout main 4 db1 db2 db3\n"},
    {"cluster secure", "", 0, 0, KVCTL_SET(KVCTL_WITH_LOCAL), 0, kvctl_run_cluster_secure,
     "require mutual TLS on a running cluster",
     "Creates the certificates and enables TLS without a restart. Your own commands and "
     "programs, including running ones, find the admin's identity file automatically.\n"
     "\n"
     "  kvctl cluster secure\n",
     KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("15s"))},
    {"cluster stop", "", 0, 0, KVCTL_SET(KVCTL_WITH_LOCAL), 0, kvctl_run_cluster_stop,
     "stop all nodes of a local cluster",
     "Sends SIGTERM, then SIGKILL to nodes still running after --timeout (10s). The data is "
     "kept.\n"
     "\n"
     "  kvctl cluster stop\n",
     .has_table = true, KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("10s"))},
    {"cluster status", "", 0, 0, KVCTL_SET(KVCTL_WITH_LOCAL), 0, kvctl_run_cluster_status,
     "show a local cluster's processes and status",
     "Exit code 9 as with 'kvctl status'.\n\n"
     "  kvctl cluster status -o json\n",
     .has_table = true},
    {"cluster kill", "NODE...", 1, KV_NODES_MAX, KVCTL_SET(KVCTL_WITH(DIR)), SIGKILL,
     kvctl_run_cluster_signal, "kill nodes without a shutdown (SIGKILL)",
     "\n  kvctl cluster kill 2\n"},
    {"cluster restart", "NODE...", 1, KV_NODES_MAX, KVCTL_SET(KVCTL_WITH_LOCAL, KVCTL_WITH(KVD)), 0,
     kvctl_run_cluster_restart, "restart nodes, or start stopped ones",
     "Waits until all replicas on the nodes answer and know a leader.\n"
     "\n"
     "  kvctl cluster restart 2\n",
     KVCTL_TEXTS(KVCTL_TIMEOUT_TEXT("15s"))},
    {"cluster pause", "NODE...", 1, KV_NODES_MAX, KVCTL_SET(KVCTL_WITH(DIR)), SIGSTOP,
     kvctl_run_cluster_signal, "freeze nodes (SIGSTOP)", "\n  kvctl cluster pause 1\n"},
    {"cluster resume", "NODE...", 1, KV_NODES_MAX, KVCTL_SET(KVCTL_WITH(DIR)), SIGCONT,
     kvctl_run_cluster_signal, "resume frozen nodes (SIGCONT)", "\n  kvctl cluster resume 1\n"},
    {"cluster destroy", "", 0, 0, KVCTL_SET(KVCTL_WITH(YES), KVCTL_WITH(DIR)), 0,
     kvctl_run_cluster_destroy, "kill all nodes of a local cluster and remove its data",
     "Removes the files that kvctl and kvd created in D, and D itself if it is then empty. In "
     "a terminal it asks first, unless --yes or -q is given; in a script it does not ask.\n"
     "\n"
     "  kvctl cluster destroy --dir /tmp/kv\n"},
    {"keygen backup", "FILE", 1, 1, KVCTL_SET(0), 0, kvctl_run_keygen_backup,
     "create a key for encrypted backups",
     "Writes a random key for --backup-key. It never replaces a file (exit code 4). Keep a copy "
     "apart from the cluster and its backups: nothing can be restored without it.\n"
     "\n"
     "  kvctl keygen backup backup.key\n"},
    {"keygen", "[user NAME | node ID | gateway HOST...]", 0, 1 + KVCTL_GATEWAY_HOSTS_MAX,
     KVCTL_SET(KVCTL_WITH(CLUSTER), KVCTL_WITH(DAYS), KVCTL_WITH(CLUSTER_NAME), KVCTL_WITH(NODES)),
     0, kvctl_run_keygen, "create or renew TLS certificates",
     "Writes identity files to keys/ beside the cluster file, and prints their paths. Without "
     "arguments, creates whichever are missing for the CA, the nodes and the admin. Running "
     "nodes and programs reload a renewed file. With --cluster-name it needs no cluster file "
     "and writes to ./keys; -o secret then prints the Kubernetes Secret NAME-keys, which has the "
     "identities of the nodes and the admin, but not the CA's key. 'gateway' writes a "
     "certificate for kvgate's listeners at these names and addresses, which is no identity, and "
     "keys/ca.crt for its clients.\n"
     "\n"
     "  kvctl keygen --cluster cluster.yaml\n"
     "  kvctl keygen --cluster-name kv --nodes 5 -o secret\n"
     "  kvctl keygen node 2\n"
     "  kvctl keygen gateway kv.example.org 10.0.0.7\n"},
};

const struct kvctl_command_group kvctl_local_commands = {
    "Local clusters and certificates", commands, sizeof commands / sizeof commands[0]};
