/* SPDX-License-Identifier: Apache-2.0 */
/* bft_monitor: /metrics, /livez and /readyz of a BFT replica.
 *
 * The address is in the file `monitor` of the replica's directory, which the operator may write or
 * remove at any time. Without that file nothing is served.
 *
 * Threads.  All functions are for the replica's thread. The threads of HTTP read only its last copy
 *           of the figures, so a scrape is answered while the replica hangs. */
#ifndef KV_BFT_MONITOR_H
#define KV_BFT_MONITOR_H

#include "multicast/bft/replica/replica.h"

struct bft_monitor;

/* The settings outlive the monitor, which serves all runs of the replica in this process. */
struct bft_monitor *bft_monitor_new(const struct replica_settings *settings);
void bft_monitor_destroy(struct bft_monitor **monitor);

/* The `publish` of replica_settings. */
const char *bft_monitor_publish(const struct replica_figures *figures, void *context);

/* replica_run has returned. Until the next figures the replica counts as starting. */
void bft_monitor_on_closed(struct bft_monitor *monitor, uint64_t alarms_total);

#endif
