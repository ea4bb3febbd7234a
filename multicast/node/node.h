/* SPDX-License-Identifier: Apache-2.0 */
/* node: the driver of one kvd process: the only code with clocks, sockets and files around the pure cores.
 *
 * Hosts one member of each group assigned to the node, one write-ahead log and one endpoint for all of them. One thread
 * does everything, in turns (docs/architecture.md):
 *   1. receive what has arrived, feed it to the cores; tick those whose time has come; flush;
 *   2. carry out effects: append records to the log, send what may leave at once, execute deliveries, answer;
 *   3. sync the log once for all members, tell the cores, carry out what follows, send what waited for the sync;
 *   4. sleep until something arrives or the next deadline.
 * What arrives during a sync is the next batch. On a slow disk the node goes on serving meanwhile (node_sync.h).
 *
 * What messages mean is the application's business: one node_application per member.
 *
 * What applications compute may be done by other threads (node_crew.h): as many as there is use for, none at first.
 *
 * Threads. A node is opened, run and closed by one thread. */
#ifndef KV_NODE_NODE_H
#define KV_NODE_NODE_H

#include "multicast/base/trace.h"
#include "multicast/net/net.h"
#include "multicast/config/node_config.h"
#include "multicast/node/auth/node_permit.h"
#include "multicast/node/node_port.h"
#include "multicast/workers/node_workers.h"
#include "multicast/order/order.h"

/* Exit status of a process whose disk failed (log.h, Failure). */
#define KV_EXIT_DISK     74

#define NODE_ERROR_BYTES 640

struct node_error {
    char text[NODE_ERROR_BYTES];
};

/* What an application says of a request before it is ordered. */
enum node_admission {
    NODE_ADMIT,           /* order it */
    NODE_RECORDED,        /* it has been executed: *ret is its answer */
    NODE_RUNNING,         /* it is delivered, and answered when it has executed */
    NODE_ELSEWHERE,       /* it has been executed, and another group answers */
    NODE_REFUSED,         /* sequence at or below the session's floor */
    NODE_SESSION_UNKNOWN, /* the session has ended */
    NODE_SESSION_FULL,    /* too many above the session's floor */
    NODE_BUSY,            /* too many messages wait for others */
    NODE_PAUSED,          /* order it when the pause is over (node_held.h) */
    NODE_MALFORMED        /* the body is not a valid command, or may not go to these destinations */
};

/* What a member's application says of its state. */
struct node_application_status {
    uint64_t digest;
    uint64_t keys;
    uint64_t sessions;
    uint64_t waiting;        /* delivered messages that have not executed */
    struct wire_level level; /* behind the last LEVEL that it was given; zero: it knows of none */
    /* Its parts of clients' snapshots; the drops are counted since the node was opened. */
    uint64_t views, view_bytes, view_idle_drops, view_limit_drops;
};

/* A mark cuts what is delivered before it from what is delivered behind, in all groups at one timestamp. */
enum node_order_mark_state {
    NODE_MARK_NONE,    /* nothing to do */
    NODE_MARK_WAITING, /* something before it has not executed */
    NODE_MARK_REACHED, /* here and now is the state of the cut */
    NODE_MARK_MISSED   /* it was not reached in time, or not taken */
};

struct node_order_mark {
    enum node_order_mark_state state;
    kv_timestamp timestamp; /* final, of the mark */
};

/* Who watches the changes of keys (wire/message_watch.h), and what there is for him. */
struct node_watching {
    kv_slice prefix;
    uint64_t from;              /* index; 0: what would be next */
    uint32_t bytes;             /* of changes, beyond which there is at most one in the answer */
    kv_timestamp passed;        /* barriers up to it are not wanted */
    struct kv_buffer *barriers; /* the others are appended here */
    bool due;                   /* it is answered now, even without news */
};

struct node_changes {
    bool gap; /* what is before `first` is not known here any more */
    uint64_t first, next;
    bool more; /* what is behind `next` has not been looked at */
};

/* One more line of a status, if there is room. */
void node_note(struct kv_buffer *notes, const char *format, ...)
    __attribute__((format(printf, 2, 3)));

/* Slots are called by the node's thread, never block, and keep no pointer to their inputs, but may keep entries by reference. */
struct node_application_ops {
    /* Look a request up; changes nothing. *ret is set for NODE_RECORDED only, and valid until the next call. */
    enum node_admission (*admit)(void *state, const struct wire_request *request,
                                 struct node_answer *ret);
    /* Whether a request that was admitted makes room, or is needed by those who do: it is taken on an almost full disk, too. NULL: none
     * is. */
    bool (*frees)(void *state, const struct wire_request *request);
    /* Whether `admit` may say PAUSED now. NULL: it never does. */
    bool (*pauses)(const void *state);

    /* What this group logs of an admitted request: its body, or a shorter one that is valid until
     * the next call (multicast rule 47). NULL: always its body. */
    kv_slice (*trim)(void *state, const struct wire_request *request);
    /* Whether a user may ask this; and the table of users, if this member keeps it, else NULL. Needed with a key_path. */
    void (*permit)(void *state, struct node_permit *permit);
    const struct wire_users *(*users)(const void *state);
    /* Likewise: at the oracle, the client that holds a lease, or none. And for the audit: why the
     * command of this answer was refused, as a fixed text, or NULL. */
    kv_session_id (*holder)(const void *state, kv_timestamp token);
    const char *(*refusal)(kv_slice answer);
    /* The table of users has changed, which may concern commands that wait. May be NULL. */
    void (*recall)(void *state, const struct wire_users *before, const struct wire_users *now);
    /* Take a delivered message; calls come in the order of delivery. It is answered now or later. */
    void (*deliver)(void *state, const struct node_port *port,
                    const struct order_delivery *delivery);
    /* A vetoed delivery has its final timestamp. It may be NULL with NODE_ISOLATION_OFF. */
    void (*resolved)(void *state, const struct node_port *port,
                     const struct order_resolution *resolution);
    /* A REMOTE entry is committed. NULL: the application logs none. */
    void (*remote)(void *state, const struct node_port *port, struct wire_entry *entry);
    /* What is likely to be delivered next (order.h). NULL: it has no use for that. */
    void (*forecast)(void *state, const struct node_port *port,
                     const struct order_forecast *forecast);
    /* The application of another group says something. NULL: they say nothing. */
    void (*message)(void *state, const struct node_port *port, const struct wire_message *message);
    /* A computation has been done; in any order. NULL: there are none. */
    void (*worked)(void *state, const struct node_port *port, uint64_t number, void *job);
    /* Run a read that must see everything delivered so far; it is answered now or later. */
    void (*read)(void *state, const struct node_port *port, uint64_t token, kv_slice body);
    /* A read is not wanted any more. NULL: reads are always answered at once. */
    void (*drop_read)(void *state, uint64_t token);
    /* Run a read on the state as it is; false: the body is not a valid read-only command. *ret is valid until the next call. */
    bool (*stale_read)(void *state, kv_slice body, struct node_read_answer *ret);
    /* Append changes of keys to *ret_bytes; `position` is that of the last delivery, here or in what was opened or adopted. False: it cannot
     * say, now or ever. NULL: nobody can watch. */
    bool (*changes)(const void *state, uint64_t position, const struct node_watching *watching,
                    struct kv_buffer *ret_bytes, struct node_changes *ret);
    /* Time has passed, or the member's role has changed. NULL: neither matters. */
    void (*tick)(void *state, const struct node_port *port);
    /* When the next tick is due. NULL: never. */
    kv_instant (*deadline)(const void *state);
    /* Of group 0: the directory; and, at its leader, have it changed. NULL: the cluster does not change. */
    const struct wire_directory *(*directory)(const void *state);
    void (*redirect)(void *state, const struct node_port *port, const struct wire_directory *next);
    /* Lines of the status, by node_note. May be NULL. */
    void (*notes)(void *state, const struct order_silence *silence, struct kv_buffer *ret);

    struct node_application_status (*status)(const void *state);
    void (*destroy)(void *state);

    /* Checkpoints (node_checkpoint.c). All of the slots below, or none: then the log is kept for ever. */

    /* Go on from the last checkpoint in `directory`, which is made if it is missing; before all other slots. Append to *ret_mark
     * what `freeze` was given for it, nothing if there is none. A failure is told to a person in error->text. */
    enum status (*open)(void *state, const char *directory, struct kv_buffer *ret_mark,
                        struct node_error *error);
    /* The state of now is to be written, with `mark`, while it goes on changing. */
    void (*freeze)(void *state, kv_slice mark);
    /* [on another thread, beside all slots but freeze and thaw] Make it durable, and read back what was written. NO_SPACE, FULL: the
     * checkpoint before is the last one; anything else: the disk cannot be trusted. */
    enum status (*write)(void *state);
    /* It was written; or it was not, and is part of the next one. STATUS_CORRUPT: it is not what was frozen. */
    enum status (*thaw)(void *state, bool written);
    /* [as write] Free what the last thaw left. */
    void (*sweep)(void *state);
    /* [as write] Give the disk back what the last checkpoint does not need. NO_SPACE, FULL: not now. */
    enum status (*shrink)(void *state);
    /* The size of the last checkpoint's file, and its unused part. Never during a writer's job. */
    void (*sizes)(const void *state, uint64_t *ret_bytes, uint64_t *ret_free_bytes);
    /* Rows written or deleted since the last freeze. */
    uint64_t (*changed_rows)(const void *state);
    /* [as write] Replace that file, durably, by a packed copy. NO_SPACE, FULL, UNAVAILABLE:
     * nothing has changed. After OK the node calls use_packed, between two turns, and then sweep. */
    enum status (*pack)(void *state);
    void (*use_packed)(void *state);
    /* [as write] Read all of the last checkpoint and compare it with its checksums. */
    enum status (*scrub)(void *state);
    /* OK, or the damage on disk that a slot has met: what it answered has not left, and the state is of no use. */
    enum status (*health)(const void *state);

    /* State transfer (node_transfer.c). */

    /* [as write] Write the last checkpoint, its mark included, into a file, and say how many bytes it has and what their XXH3-64 is. */
    enum status (*dump)(void *state, const char *path, uint64_t *ret_bytes, uint64_t *ret_digest);
    /* [as write] Make a checkpoint of such a file, of its bytes from `offset` on, beside the own one. STATUS_CORRUPT: they are no
     * whole image of this group. */
    enum status (*prepare)(void *state, const char *path, uint64_t offset, uint64_t digest);
    /* The state becomes that of the checkpoint that was prepared, durably; append its mark. Whatever else was there is gone. */
    enum status (*adopt)(void *state, struct kv_buffer *ret_mark);

    /* Backups (node_backup.c). */

    /* The last mark. While it is REACHED the rows are those of its cut, whatever else is delivered. */
    struct node_order_mark (*marked)(const void *state);
    /* The state of a mark that is REACHED has been frozen (taken), or cannot be: go on. */
    void (*pass_mark)(void *state, bool taken);
};

struct node_application {
    const struct node_application_ops *ops;
    void *state;
    order_classify *classify; /* order.h; NULL: its messages are delivered in timestamp order */
    void *classify_context;   /* part of `state` */
};

/* Whether this node's leaders log offers (docs/protocol/isolation.md, I2). */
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
        *key_path; /* node_door.h; the file need not exist. NULL: the node knows no keys or users */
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
    uint64_t company_us; /* order.h; not 0: messages wait for company, too (node_outbox.h) */
    bool oracle_first;   /* order.h */
    enum node_isolation isolation;
    uint64_t patience_us; /* order.h; 0: ORDER_PATIENCE_US */
    uint16_t
        level_max; /* to which the feature level may rise (node_level.h); 0: the application has no levels */
    bool balances_leaders; /* node_balance.h */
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

/* Open the log, recover every member, bind the endpoint. Statuses of log_open and net_server_open; *ret is NULL then. */
KV_MUST_CHECK enum status node_open(const struct node_settings *settings, struct node **ret,
                                    struct node_error *error);

/* Serve until stop_fd is readable, hand leaderships over, sync, and return STATUS_OK; or the status of a failed disk, at once.
 * STATUS_CORRUPT (damage), STATUS_END (a doubt): members begin anew when it is opened again. STATUS_FOREIGN: the others are of another cluster. */
KV_MUST_CHECK enum status node_run(struct node *node, struct node_error *error);

void node_close(struct node **node);

#endif
