/* SPDX-License-Identifier: Apache-2.0 */
/* security: the certificates of a local cluster (keygen.c, cluster_secure.c).
 * A failure that is returned has been reported. */
#ifndef KVCTL_SECURITY_H
#define KVCTL_SECURITY_H

#include "client/kvctl/local/cluster.h"

/* Make those keys of authority, nodes and admin that are missing in DIRECTORY/keys; their paths are
 * appended to `made`, unless that is NULL. */
enum kvctl_exit kvctl_keygen_missing(const struct kvctl_options *options, const char *directory,
                                     const struct node_config *config, json_t *made);

/* Close a cluster whose nodes read the file in its directory; one that is closed stays so. */
enum kvctl_exit kvctl_cluster_secure(struct kvctl_cluster *cluster);

/* Take from the cluster's own keys and password the access for which they would be refused. A
 * volume's files get that from a recursive chmod, such as Kubernetes does for an fsGroup. */
void kvctl_cluster_protect_keys(const struct kvctl_cluster *cluster);

/* Remove its keys, and the links to them in ~/.config/kv. */
void kvctl_cluster_remove_keys(const struct kvctl_cluster *cluster);

/* Make only the gateway's identity, unless the CA's key is kept elsewhere. */
enum kvctl_exit kvctl_keygen_gateway(const struct kvctl_options *options, const char *directory,
                                     bool replace);

#endif
