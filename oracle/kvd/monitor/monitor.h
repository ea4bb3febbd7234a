/* SPDX-License-Identifier: Apache-2.0 */
/* monitor: what kvd shows of itself: metrics, health and the status page over HTTP, its log, slow
 * commands, traces (docs/operations/README.md).
 *
 * Model. The node's thread counts into atomic words, and copies its facts out a few times a second
 * if nobody reads them just then. Threads of HTTP read only those two. So the node never waits for
 * a scrape, and a scrape is answered while the node hangs.
 *
 * An admin's questions come over the node's links (INSPECT), as JSON objects, and so go the
 * answers:
 *
 *   {"ask":"report", "slow":ROWS}                  histograms, slow commands, settings, clock
 *   {"ask":"report", "load":true}                  also the queue, heavy keys, tags and users, and
 *                                                  the names of what spans partitions
 *   {"ask":"report", "errors":true}                also the last error of each procedure
 *   {"ask":"work"}                                 SLOT, WORK, SAMPLES of each slot of weigh.h
 *                                                  that has had any since the start
 *   {"ask":"together"}                             the last seconds' samples of writes with several
 *                                                  keys: their names in hex, and their partitions
 *   {"ask":"log", "level":WORD, "slow_ms":N}       change what is given, and tell both
 *   {"ask":"trace", "key":HEX}                     begin to follow commands on this key for this
 *                                                  connection; without it, tell what was seen
 *   {"ask":"untrace"}
 *   {"ask":"compact", "begin":true}                compact all replicas; without "begin", only tell
 *                                                  how far that is
 *   {"ask":"gateway", "host":NAME, ...}            list this gateway in reports for a while
 *   {"ask":"upload", "failed":BOOL}                begin or end the problem upload_fails
 *   {"ask":"shed", "begin":true}                   drop the recorded results of clients; without
 *                                                  "begin", only tell how many still have some
 *   {"ask":"upgrade"}                              stop holding the feature level back
 *
 * Threads. Made and destroyed by the node's thread, with the signals blocked that other threads
 *          must not take. */
#ifndef ORACLE_MONITOR_MONITOR_H
#define ORACLE_MONITOR_MONITOR_H

#include "multicast/node/node.h"
#include "multicast/node/base/node_observer.h"

/* A hundred times what a write takes on a good disk. */
#define MONITOR_SLOW_MS_DEFAULT 100
/* A day: as good as never. */
#define MONITOR_SLOW_MS_MAX 86400000

struct monitor;

/* The texts must outlive the monitor. */
struct monitor_settings {
    const char *address;   /* HOST:PORT, or "off"; NULL: a free port of loopback, if there is one */
    const char *port_path; /* the file that keeps that free port across restarts; may be NULL */
    const char *version, *cluster;
    const char *key_path; /* with which the page asks the nodes of a closed cluster */
    uint64_t slow_ms;     /* 0: the default */
    uint32_t (*shed)(void *context, bool begins); /* answers "shed"; may be NULL */
    void *shed_context;
};

/* STATUS_INVALID: that is no address; STATUS_NETWORK: it cannot be had. *ret is NULL then. */
KV_MUST_CHECK enum status monitor_new(const struct monitor_settings *settings, struct monitor **ret,
                                      struct node_error *error);

/* For node_settings. One monitor serves all lives of a node. */
struct node_observer *monitor_observer(struct monitor *monitor);

/* The node has been closed: until the first iteration of its next life it counts as starting. */
void monitor_on_closed(struct monitor *monitor);

void monitor_destroy(struct monitor **monitor);

#endif
