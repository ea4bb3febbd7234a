/* SPDX-License-Identifier: Apache-2.0 */
/* security: the commands on keys (keygen.c, cluster_secure.c) and on users (users.c).
 * A failure that is returned has been reported. */
#ifndef KVCTL_SECURITY_H
#define KVCTL_SECURITY_H

#include "client/kvctl/local/cluster.h"

/* `detail` of kvctl_run_user. */
enum kvctl_user_act { KVCTL_USER_ADD, KVCTL_USER_REMOVE, KVCTL_USER_ROTATE };

enum kvctl_exit kvctl_run_keygen(const struct kvctl_command *command,
                                 const struct kvctl_options *options);
enum kvctl_exit kvctl_run_cluster_secure(const struct kvctl_command *command,
                                         const struct kvctl_options *options);
enum kvctl_exit kvctl_run_user(const struct kvctl_command *command,
                               const struct kvctl_options *options);
enum kvctl_exit kvctl_run_user_list(const struct kvctl_command *command,
                                    const struct kvctl_options *options);
enum kvctl_exit kvctl_run_audit(const struct kvctl_command *command,
                                const struct kvctl_options *options);

/* Make those keys of authority, nodes and admin that are missing in DIRECTORY/keys; their paths are appended to `made`, unless that is NULL. */
enum kvctl_exit kvctl_keygen_missing(const struct kvctl_options *options, const char *directory,
                                     const struct node_config *config, json_t *made);

/* Close a cluster whose nodes read the file in its directory; one that is closed stays so. */
enum kvctl_exit kvctl_cluster_secure(struct kvctl_cluster *cluster);

/* Remove its keys, and the links to them in ~/.config/kv. */
void kvctl_cluster_remove_keys(const struct kvctl_cluster *cluster);

#endif
