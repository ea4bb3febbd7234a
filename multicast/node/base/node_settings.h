/* SPDX-License-Identifier: Apache-2.0 */
/* node_settings: everything that a program chooses when it opens a node, and the defaults. */
#ifndef KV_NODE_SETTINGS_H
#define KV_NODE_SETTINGS_H

#include "multicast/base/trace.h"
#include "multicast/config/node_config.h"
#include "multicast/net/net.h"
#include "multicast/node/base/node_application.h"
#include "multicast/workers/node_workers.h"

/* Whether this node's leaders log offers (docs/internals/protocol/isolation.md, I2). */
enum node_isolation {
    NODE_ISOLATION_OFF,
    NODE_ISOLATION_AUTO, /* unless all groups have the same voters, and so fail together */
    NODE_ISOLATION_ON
};

struct node_settings {
    const struct node_config *config; /* must outlive the node */
    const char *config_path;          /* where it came from (node_links.h); may be NULL */
    const char *
        faults_path; /* for tests: a text for net_faults_parse, obeyed as it changes; may be NULL */
    const struct wire_directory *joins; /* of another node, for an empty directory; or NULL */
    enum net_transport transport;
    const char
        *key_path; /* node_auth.h; the file need not exist. NULL: the node knows no keys or users */
    enum node_security security; /* goes before that of the cluster file */
    kv_node_id self;
    const char *directory; /* made if it does not exist */
    bool unsafe_no_sync;   /* answers before data is durable; for measuring everything else */
    int stop_fd;           /* readable when the node is to end; -1: never */
    enum trace_level trace;
    uint64_t election_timeout_us; /* 0: NODE_ELECTION_TIMEOUT_US */
    uint64_t
        bootstrap_wait_us;     /* an empty node waits so long for an existing cluster to reach it */
    uint64_t log_bytes_max;    /* of entries held; 0: NODE_LOG_BYTES_MAX */
    uint64_t memory_bytes;     /* for changes that wait for a checkpoint; 0: by checkpoint_bytes */
    uint64_t checkpoint_bytes; /* 0: NODE_CHECKPOINT_BYTES */
    uint64_t checkpoint_us;    /* 0: NODE_CHECKPOINT_US */
    uint64_t scrub_us;         /* 0: NODE_SCRUB_US */
    uint64_t segment_bytes;    /* of the log; 0: LOG_SEGMENT_BYTES */
    uint64_t chunk_bytes;      /* of snapshots; 0: KV_SNAPSHOT_CHUNK_BYTES_MAX, the most */
    uint64_t reserve_bytes;    /* node_space.h; 0: NODE_RESERVE_BYTES */
    int (*free_bytes)(const char *directory,
                      uint64_t *ret); /* NULL: file_free_bytes; tests say what they want */
    uint64_t window_work;             /* 0: NODE_WINDOW_WORK */
    uint64_t backup_lease_us;         /* 0: NODE_BACKUP_LEASE_US */
    /* Appends the hashes of a backup's blocks; NULL: a request for them fails. */
    void (*hash_blocks)(uint64_t seed, kv_slice blocks, struct kv_buffer *ret);
    uint64_t company_us; /* order.h; not 0: messages wait for company, too (node_outbox.h) */
    bool oracle_first;   /* order.h */
    enum node_isolation isolation;
    uint64_t patience_us; /* order.h; 0: ORDER_PATIENCE_US */
    uint16_t
        level_max; /* to which the feature level may rise (node_level.h); 0: the application has no levels */
    uint64_t stop_wait_us;      /* after stop_fd, it serves for so long while a group needs it */
    const char *zone, *machine; /* valid labels that it reports; NULL: not known */
    /* Not NULL: instead of bootstrapping, node_run returns STATUS_EXISTS with the clock for a
     * restore here (node_bootstrap.h). */
    uint64_t *ret_restore_clock;
    bool balances_leaders; /* node_balance.h */
    bool relays;           /* clients to its peers (net_server_relay) */
    bool workers_fixed;    /* else the node begins with none and finds out itself (node_tuner.h) */
    uint32_t workers;      /* fixed: threads that compute; 0: the node's own thread does */
    struct node_application (*application)(kv_group_id group,
                                           void *context); /* makes one per hosted group */
    void *application_context;
    const struct node_host *host; /* node_host.h; may be NULL */

    void (*report)(const char *line, void *context); /* one line for the operator's log; required */
    void *report_context;
    struct node_observer *observer; /* node_observer.h; must outlive the node; may be NULL */
};

/* A follower waits this long, and up to as much again, for its leader: several times what a loaded two-core machine or
 * a slow sync takes, so that only a real failure moves the leader. */
#define NODE_ELECTION_TIMEOUT_US 1000000

/* The default of memory_bytes is so many times checkpoint_bytes, or its default if that is more. */
#define NODE_MEMORY_CHECKPOINTS 16

/* Entries' bytes of all members that a node holds; beyond it its leaders answer BUSY: checkpoints cannot keep up, or cannot be
 * written. The log on disk stays below it too, by keeping less for other replicas. */
#define NODE_LOG_BYTES_MAX (UINT64_C(8) * 1024 * 1024 * 1024)

/* A member writes a checkpoint when this many bytes of log are behind the last one: they bound the log and the time of a restart.
 * And after this time, if anything has changed, so that a quiet node restarts as fast. */
#define NODE_CHECKPOINT_BYTES (UINT64_C(32) * 1024 * 1024)
#define NODE_CHECKPOINT_US    60000000

/* Each member's checkpoint is read through once in this time: bits rot in places that nobody asks for. */
#define NODE_SCRUB_US UINT64_C(3600000000)

/* Bytes of the disk that are kept for what must go on when it is almost full: some segments of the log, and what a busy disk takes
 * between two looks. */
#define NODE_RESERVE_BYTES (UINT64_C(256) * 1024 * 1024)

/* The default lease on a backup's snapshot. kvctl before 0.5 renews nothing while it reads
 * the groups before this one. */
#define NODE_BACKUP_LEASE_US (UINT64_C(300) * 1000 * 1000)

#endif
