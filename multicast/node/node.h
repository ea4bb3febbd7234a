/* SPDX-License-Identifier: Apache-2.0 */
/* node: the driver of one kvd process: the only code with clocks, sockets and files around the pure cores.
 *
 * Hosts one member of each group assigned to the node, one write-ahead log and one endpoint for all of them. One thread
 * does everything, in turns (docs/internals/architecture.md):
 *   1. receive what has arrived, feed it to the cores; tick those whose time has come; flush;
 *   2. carry out effects: append records to the log, send what may leave at once, execute deliveries, answer;
 *   3. sync the log once for all members, tell the cores, carry out what follows, send what waited for the sync;
 *   4. sleep until something arrives or the next deadline.
 * What arrives during a sync is the next batch. On a slow disk the node goes on serving meanwhile (node_sync.h).
 *
 * What messages mean is the application's business: one node_application per member.
 *
 * Threads. A node is opened, run and closed by one thread. */
#ifndef KV_NODE_NODE_H
#define KV_NODE_NODE_H

#include "multicast/node/base/node_settings.h"

/* Exit status of a process whose disk failed (log.h, Failure). */
#define KV_EXIT_DISK 74

/* Open the log, recover every member, bind the endpoint. Statuses of log_open and net_server_open; *ret is NULL then. */
KV_MUST_CHECK enum status node_open(const struct node_settings *settings, struct node **ret,
                                    struct node_error *error);

/* Serve until stop_fd is readable, hand leaderships over, sync, and return STATUS_OK; or the status of a failed disk, at once.
 * STATUS_CORRUPT (damage), STATUS_END (node_suspension.h): it is to be opened again. STATUS_FOREIGN: the others are of another cluster. */
KV_MUST_CHECK enum status node_run(struct node *node, struct node_error *error);

void node_close(struct node **node);

#endif
