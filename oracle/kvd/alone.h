/* SPDX-License-Identifier: Apache-2.0 */
/* alone: the start of a node whose cluster file names no other node, and `kvd init`.
 *
 * Such a node bootstraps only if it is told to (node_init.h). Otherwise it writes nothing into an
 * empty data directory, because a volume may yet be mounted there. It only listens, since the
 * cluster may have grown beyond that file, and the other nodes then send to this address. */
#ifndef ORACLE_KVD_ALONE_H
#define ORACLE_KVD_ALONE_H

#include "oracle/kvd/options.h"

/* Return whether a node with a cluster file may take part in the bootstrap of a new cluster. */
bool alone_may_bootstrap(const struct kvd_options *options, const struct node_config *config);

/* Return true when the node may open its data directory, or log the reason and return false. This
 * listens for some seconds if need be, and with --or-join until it succeeds. */
bool alone_await_start(const struct kvd_options *options, const struct node_config *config,
                       const char *key_path);

/* Return whether alone_await_start would wait. */
bool alone_must_wait(const struct kvd_options *options, const struct node_config *config);

/* Run `kvd init`, and report its result. */
KV_MUST_CHECK enum status alone_init(const char *directory);

#endif
