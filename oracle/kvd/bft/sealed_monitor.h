/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_monitor: /metrics, /livez and /readyz of a BFT replica.
 *
 * The address is in the file `monitor` of the replica's directory, which the operator may write or
 * remove at any time. Without that file nothing is served.
 *
 * Threads.  All functions are for the replica's thread. The threads of HTTP read only its last copy
 *           of the figures, so a scrape is answered while the replica hangs. */
#ifndef KV_BFT_SEALED_MONITOR_H
#define KV_BFT_SEALED_MONITOR_H

#include "multicast/bft/member/member.h"

struct sealed_monitor;

/* The settings outlive the monitor, which serves all runs of the replica in this process. */
struct sealed_monitor *sealed_monitor_new(const struct member_settings *settings);
void sealed_monitor_destroy(struct sealed_monitor **monitor);

/* The `publish` of member_settings. */
const char *sealed_monitor_publish(const struct member_figures *figures, void *context);

/* member_run has returned. Until the next figures the replica counts as starting. */
void sealed_monitor_on_closed(struct sealed_monitor *monitor, uint64_t alarms_total);

#endif
