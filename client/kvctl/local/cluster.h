/* SPDX-License-Identifier: Apache-2.0 */
/* cluster: what the commands on a local cluster have in common.
 *
 * Commands that start or signal processes hold a lock on the directory while they do, but not
 * while they wait for the cluster: two restarts at the same time may need each other to find a
 * leader. */
#ifndef KVCTL_CLUSTER_H
#define KVCTL_CLUSTER_H

#include "client/kvctl/cli/command.h"
#include "client/kvctl/local/process.h"
#include "client/kvctl/cli/report.h"
#include "partition/backup/backup_file.h"
#include "multicast/config/node_config.h"

struct kvctl_cluster {
    const struct kvctl_command *command;
    const struct kvctl_options *options;
    struct kvctl_local local;
    struct node_config file;
    char page[256];     /* the address of a status page, once the cluster serves; may be empty */
    bool created;       /* this command makes the cluster file */
    const char *backup; /* the nodes of a new cluster begin with this file; NULL: with nothing */
    struct backup_head head;             /* of it */
    uint64_t backup_bytes;               /* of it, the whole */
    const struct backup_key *backup_key; /* of it; may be NULL */
    /* If set, the nodes begin with nothing, and this loads the backup once they serve. */
    enum kvctl_exit (*load)(struct kvctl_cluster *cluster);
    const void *load_context;
    char refusal[512];        /* the text for KVCTL_WAIT_REFUSED */
    bool write_groups;        /* with its groups */
    pid_t pids[KV_NODES_MAX]; /* started by this command, by place in file.nodes; 0: not */
    char *hidden_identity;    /* $KV_IDENTITY, unset for this command; owned, may be NULL */
    uint64_t began_us;        /* this command */
    off_t logs[KV_NODES_MAX]; /* size of the node's log before */
};

/* Where a wait for the cluster ended. */
enum kvctl_wait {
    KVCTL_WAIT_READY,
    KVCTL_WAIT_TIMEOUT,
    KVCTL_WAIT_ENDED, /* a node that was started here has ended */
    KVCTL_WAIT_INTERRUPTED,
    KVCTL_WAIT_REFUSED, /* the versions of kvctl and the nodes are too far apart */
};

/* Wait until every group has a leader and a quorum (node 0), or until one node serves: all its
 * members answer and know a leader. *ret_place is the place of the node that has ended. */
enum kvctl_wait kvctl_cluster_wait(struct kvctl_cluster *cluster, uint32_t node,
                                   uint64_t timeout_ms, uint32_t *ret_place);

/* Fail if the versions of kvctl and the running nodes are too far apart. The node at the place
 * `spared` does not count as running; KV_NODES_MAX spares none. A failure has been reported. */
enum kvctl_exit kvctl_cluster_check_version(const struct kvctl_cluster *cluster, uint32_t spared);

/* Find the kvd program. A failure has been reported. */
enum kvctl_exit kvctl_cluster_find_kvd(struct kvctl_cluster *cluster);

/* Start one node; by its place in the file. A failure has been reported. */
enum kvctl_exit kvctl_cluster_start_node(struct kvctl_cluster *cluster, uint32_t place);

/* Allow the only node of a new cluster to bootstrap it, as `kvd init` does. */
enum kvctl_exit kvctl_cluster_init_node(const struct kvctl_cluster *cluster, uint32_t node);

/* The same for each node that is not running and has not been removed from the cluster. */
enum kvctl_exit kvctl_cluster_start_missing(struct kvctl_cluster *cluster);

/* Report a wait that did not end well. */
enum kvctl_exit kvctl_cluster_fail_wait(const struct kvctl_cluster *cluster, enum kvctl_wait wait,
                                        uint32_t place);

/* Find the directory; read its file if there is one (required: there must be). A failure has
 * been reported. Returned cluster is freed with kvctl_cluster_close, always. */
struct kvctl_cluster *kvctl_cluster_new(const struct kvctl_command *command,
                                        const struct kvctl_options *options);
enum kvctl_exit kvctl_cluster_open(struct kvctl_cluster *cluster, bool required);
void kvctl_cluster_close(struct kvctl_cluster *cluster);

/* Start it, and make it first if there is none; wait until it serves, and print what there is. */
enum kvctl_exit kvctl_cluster_start(struct kvctl_cluster *cluster);

/* cluster_fill.c: make the data of all nodes of a new cluster from the backup. A failure has been reported. */
enum kvctl_exit kvctl_cluster_fill(struct kvctl_cluster *cluster);

/* cluster_remove.c: ask a person whether to; remove the files of nodes that have ended, and the cluster file. A failure has been reported. */
enum kvctl_exit kvctl_cluster_confirm(const struct kvctl_cluster *cluster);
enum kvctl_exit kvctl_cluster_remove(const struct kvctl_cluster *cluster);

/* Return a free port that no node or gateway of the cluster has, not even a stopped one; 0 if there
 * is none. The search begins after `previous`, or at random if that is 0. */
uint16_t kvctl_cluster_free_port(const struct kvctl_cluster *cluster, uint16_t previous);

/* Take or give back the lock on the directory. */
enum kvctl_exit kvctl_cluster_lock(struct kvctl_cluster *cluster);
void kvctl_cluster_unlock(struct kvctl_cluster *cluster);

/* Print which nodes have which processes; json: as an array for a larger object. */
void kvctl_cluster_print_nodes(const struct kvctl_cluster *cluster);
json_t *kvctl_cluster_nodes_json(const struct kvctl_cluster *cluster);

/* --dir, $KV_CLUSTER or ./kv-cluster. */
const char *kvctl_cluster_path(const struct kvctl_options *options);

/* cluster_zones.c: give the nodes of a new cluster the zones of the options, and check --delay.
 * Without --nodes, each zone gets a node. */
enum kvctl_exit kvctl_cluster_choose_zones(struct kvctl_cluster *cluster);

/* Return whether an existing cluster agrees with --zones and --delay, as far as they are given. */
bool kvctl_cluster_has_given_zones(const struct kvctl_cluster *cluster);

/* Store these delays, and give each node its share. NULL: those that are stored, if any. */
#define KVCTL_DELAYS_NAME "delays"
enum kvctl_exit kvctl_cluster_write_delays(const struct kvctl_cluster *cluster, const char *delays);

/* Sets the file's name from --name, if that is given. A failure has been reported. */
enum kvctl_exit kvctl_cluster_take_name(const struct kvctl_options *options, const char *otherwise,
                                        struct node_config *file);

#endif
