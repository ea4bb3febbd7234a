/* SPDX-License-Identifier: Apache-2.0 */
/* options: the command line of kvd as a checked struct. One table yields the parser and the
 * help. */
#ifndef ORACLE_KVD_OPTIONS_H
#define ORACLE_KVD_OPTIONS_H

#include "multicast/node/node.h"
#include "oracle/kvd/monitor/monitor.h"
#include "partition/calls/calls_host.h"

#define KVD_EXIT_USAGE 2

/* Zero and NULL: not given. Texts borrow from argv and the environment. */
struct kvd_options {
    uint16_t level_max; /* to which this node lets its cluster rise: $KV_LEVEL_MAX */
    const char *config_path, *directory, *listen, *join, *identity, *transport_name;
    const char *io_threads_text;
    uint32_t io_threads; /* from that text or the environment; may be PUMP_THREADS_AUTO */
    const struct wire_directory *joins; /* the cluster map obtained through `join` */
    const char *check_directory;        /* kvd check */
    const char *init_directory;         /* kvd init */
    const char *restore_file;           /* kvd restore */
    const char *first_backup;           /* --restore */
    const char *backup_key, *zone, *machine;
    uint64_t stop_wait_us;
    bool or_join;
    bool is_new_cluster; /* $KVD_NEW_CLUSTER */
    uint64_t restore_clock;
    uint64_t node, partitions;
    enum net_transport transport;
    enum node_security security;
    enum node_isolation isolation;
    struct monitor_settings monitor;
    struct calls_host_settings calls;
    bool dev, unsafe_no_sync, keeps_leaders, never_pauses, no_relay;
    uint64_t log_bytes_max, memory_bytes, state_bytes, checkpoint_bytes, segment_bytes,
        reserve_bytes;
    uint64_t checkpoint_us, scrub_us, pause_us, patience_us, election_timeout_us, backup_lease_us;
};

/* Read $KVD_OPTIONS, then argv. Exits after --help, --version and --failpoints, and with
 * KVD_EXIT_USAGE after a mistake. Sets the format and level of the log. */
void kvd_options_read(int argc, char **argv, struct kvd_options *ret);

#endif
