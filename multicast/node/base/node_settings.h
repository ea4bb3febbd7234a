/* SPDX-License-Identifier: Apache-2.0 */
/* node_settings: everything that a program chooses when it opens a node, and the defaults. */
#ifndef KV_NODE_SETTINGS_H
#define KV_NODE_SETTINGS_H

#include "multicast/base/trace.h"
#include "multicast/config/node_config.h"
#include "multicast/net/net.h"
#include "multicast/node/base/node_application.h"

/* This setting decides whether the node's leaders log offers (docs/internals/protocol/isolation.md,
 * I2). */
enum node_isolation {
    NODE_ISOLATION_OFF,
    NODE_ISOLATION_AUTO, /* on, unless all groups have the same voters and so fail together */
    NODE_ISOLATION_ON
};

struct node_settings {
    const struct node_config *config; /* must outlive the node */
    const char *config_path;          /* path of the cluster file (node_links.h); may be NULL */
    /* Tests name a file for net_faults_parse here, which is obeyed as it changes. It may be
     * NULL. */
    const char *faults_path;
    /* An empty node starts with this cluster map of another node. It may be NULL. */
    const struct wire_directory *joins;
    enum net_transport transport;
    uint32_t io_threads; /* pump.h; 0: the loop does its own I/O; may be PUMP_THREADS_AUTO */
    /* This is the identity file (node_auth.h), which need not exist. With NULL the node knows no
     * certificates or users. */
    const char *key_path;
    enum node_security security; /* overrides the mode in the cluster file */
    kv_node_id self;
    const char *directory; /* data directory, created if it is missing */
    bool unsafe_no_sync;   /* answer before data is durable, to measure everything else */
    int stop_fd;           /* readable when the node is to exit; -1: never */
    enum trace_level trace;
    uint64_t election_timeout_us; /* 0: NODE_ELECTION_TIMEOUT_US */
    /* An empty node waits this long for an existing cluster to reach it. */
    uint64_t bootstrap_wait_us;
    uint64_t log_bytes_max; /* limit on the entries held; 0: NODE_LOG_BYTES_MAX */
    /* This limits the changes that wait for a checkpoint. With 0 it follows from
     * checkpoint_bytes. */
    uint64_t memory_bytes;
    uint64_t checkpoint_bytes; /* 0: NODE_CHECKPOINT_BYTES */
    uint64_t checkpoint_us;    /* 0: NODE_CHECKPOINT_US */
    uint64_t scrub_us;         /* 0: NODE_SCRUB_US */
    uint64_t segment_bytes;    /* size of a log segment; 0: LOG_SEGMENT_BYTES */
    uint64_t chunk_bytes;   /* size of a snapshot chunk; 0: KV_SNAPSHOT_CHUNK_BYTES_MAX, the most */
    uint64_t reserve_bytes; /* node_space.h; 0: NODE_RESERVE_BYTES */
    /* The application limits each checkpoint to this, and the node reports it. 0: no limit. */
    uint64_t state_bytes_max;
    /* Tests replace this function. NULL means file_free_bytes. */
    int (*free_bytes)(const char *directory, uint64_t *ret);
    uint64_t window_work;     /* 0: ADMIT_WINDOW_WORK */
    uint64_t slice_bytes;     /* 0: NODE_SLICE_BYTES; 1 makes slices of one entry */
    uint64_t batch_records;   /* 0: NODE_BATCH_RECORDS */
    uint64_t backup_lease_us; /* 0: NODE_BACKUP_LEASE_US */
    /* Append the hashes of a backup's blocks. If this is NULL, a request for them fails. */
    void (*hash_blocks)(uint64_t seed, kv_slice blocks, struct kv_buffer *ret);
    /* See order.h. Unless this is 0, messages wait to be piggybacked too (node_outbox.h). */
    uint64_t company_us;
    bool oracle_first; /* order.h */
    enum node_isolation isolation;
    uint64_t patience_us; /* order.h; 0: ORDER_PATIENCE_US */
    /* The feature level may rise to this (node_level.h). 0 means that the application has no
     * levels. */
    uint16_t level_max;
    bool has_old_data; /* The directory is below WIRE_LEVEL_BASE (node_changeover.c). */
    /* After stop_fd, the node serves for up to this long while a group needs it. */
    uint64_t stop_wait_us;
    const char *zone, *machine; /* valid labels that the node reports; NULL: not known */
    /* If this is not NULL, node_run does not bootstrap. It returns STATUS_EXISTS, and stores the
     * clock for a restore here (node_bootstrap.h). If a clock is there already, a node that is
     * still empty does so at once. */
    uint64_t *ret_restore_clock;
    bool balances_leaders; /* node_balance.h */
    bool spreads_leaders;  /* for tests: the node always says that it is saturated */
    bool relays;           /* relay clients to the node's peers (net_server_relay) */
    /* Create the application of one hosted group. */
    struct node_application (*application)(kv_group_id group, void *context);
    void *application_context;
    const struct node_host *host; /* node_host.h; may be NULL */

    /* Write one line to the operator's log. This callback is required. */
    void (*report)(const char *line, void *context);
    void *report_context;
    struct node_observer *observer; /* node_observer.h; must outlive the node; may be NULL */
};

/* A follower waits this long, and up to as much again, for its leader: several times what a loaded
 * two-core machine or a slow sync takes, so that only a real failure moves the leader. */
#define NODE_ELECTION_TIMEOUT_US 1000000

/* The default of memory_bytes is this many times checkpoint_bytes, or times NODE_CHECKPOINT_BYTES
 * if that is more. */
#define NODE_MEMORY_CHECKPOINTS 16

/* A node holds this many bytes of entries for all its replicas. Beyond that its leaders answer
 * BUSY, because checkpoints cannot keep up or cannot be written. The log on disk stays below the
 * limit too, by keeping less for other replicas. */
#define NODE_LOG_BYTES_MAX (UINT64_C(8) * 1024 * 1024 * 1024)

/* A replica writes a checkpoint after this many bytes of log since the last one, which bounds the
 * log and the time of a restart. It also does so after this time if anything has changed, so that a
 * quiet node restarts as fast. */
#define NODE_CHECKPOINT_BYTES (UINT64_C(32) * 1024 * 1024)
#define NODE_CHECKPOINT_US    60000000

/* A slice has this many bytes of entries. The other limits of slices follow from it. */
#define NODE_SLICE_BYTES (UINT64_C(256) * 1024)

/* Each replica's checkpoint is read through once in this time: bits rot in places that nobody asks
 * for. */
#define NODE_SCRUB_US UINT64_C(3600000000)

/* This much of the disk is reserved for what must go on when it is almost full: some segments of
 * the log, and what a busy disk takes between two ticks. */
#define NODE_RESERVE_BYTES (UINT64_C(256) * 1024 * 1024)

/* This is the default lease on a backup's snapshot. */
#define NODE_BACKUP_LEASE_US (UINT64_C(300) * 1000 * 1000)

#endif
