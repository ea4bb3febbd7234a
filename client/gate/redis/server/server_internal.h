/* SPDX-License-Identifier: Apache-2.0 */
/* server_internal: what the files of the server share.
 *
 *   server.c      accepts connections; before the loop waits, it serves them and then the queues
 *   connection.c  bytes in and out, and their limits
 *   session.c     which command may begin; MULTI and WATCH; replies in order
 *   backlog.c     which connection goes next in overload
 *
 * Each of the other files has a family of commands, a kind of thread, or work in the background.
 *
 * Callbacks only note that a connection has work (server_touch). It is served, and perhaps freed,
 * before the loop next waits. */
#ifndef CLIENT_GATE_REDIS_SERVER_SERVER_INTERNAL_H
#define CLIENT_GATE_REDIS_SERVER_SERVER_INTERNAL_H

#include <pthread.h>

#include "client/gate/access/account.h"
#include "client/gate/access/budget.h"
#include "client/gate/access/request_class.h"
#include "client/gate/redis/batch/queue.h"
#include "client/gate/redis/server/backlog.h"
#include "client/gate/redis/server/channels.h"
#include "client/gate/redis/server/greeting.h"
#include "client/gate/redis/server/jobs.h"
#include "client/gate/redis/server/pubsub.h"
#include "client/gate/redis/server/read_keys.h"
#include "client/gate/redis/server/relay.h"
#include "client/gate/redis/server/sentinel.h"
#include "client/gate/redis/server/server.h"
#include "client/gate/redis/server/session.h"
#include "client/gate/redis/server/sweeper.h"
#include "client/gate/redis/server/switches.h"
#include "client/gate/redis/server/tracking.h"
#include "client/gate/redis/server/waiters.h"
#include "client/gate/access/tls.h"
#include "client/gate/redis/server/key_counts.h"

/* The version of Redis whose commands these are; clients choose theirs by it. */
#define SERVER_REDIS_VERSION "7.0.15"

/* The error of a deletion in steps that has failed after it began; %s is the reason. */
#define SERVER_PARTLY_DELETED "INDOUBT only some of the keys may have been deleted: %s"

/* A client that the loop runs. */
struct server_link {
    kv_client *client; /* NULL: none */
    ev_io readable;
    ev_timer due;
};

enum server_feed_kind { SERVER_FEED_MESSAGES, SERVER_FEED_KEYS, SERVER_FEEDS };

/* The connections of one account share this state. */
struct server_tenant {
    LIST_ENTRY(server_tenant) in_server;
    struct server *server;
    struct gate_account *account; /* NULL: of those who have yet to log in */
    struct server_link link;
    struct gate_queue *queue;
    struct gate_room_user room;
    struct gate_windows windows;
    const struct window *limiting; /* the last one that was seen to limit; may be NULL */
    uint64_t given_up_us;          /* when a client last left a task behind; 0: never */
    TAILQ_HEAD(server_paused, server_connection) paused;
    uint32_t resumed_count;             /* the number of resumed connections */
    uint32_t resumed_round;             /* only those of this round count */
    uint64_t resumed_us;                /* when the last connection was resumed */
    uint32_t waiting_calls;             /* procedures.c */
    uint32_t call_counts[GATE_CLASSES]; /* the non-waiting calls in flight, by class */
    struct gate_tasks held_calls;

    /* For INFO's Keyspace section: the keys that its user sees in each database. [gate.md, GT43] */
    struct key_counts key_counts;
    uint64_t recount_us; /* until then a plain INFO reuses them */

    uint64_t revoked_us; /* when the account was first seen to be invalid; 0: it is valid */
    bool has_ended;      /* the connections have been told of the revocation */

    LIST_HEAD(, server_connection) subscribers;
    uint64_t changes; /* gate_accounts_changes, when their channels were last checked */
    uint64_t heard;   /* the timestamp of the last messages that its feed has brought */
    struct server_feed {
        struct server_link link;
        kv_watch *watch;
        struct gate_account *account; /* channels.c: the lender of the client */
        bool may_open_partly;         /* as kv_watch_open_partly does */
    } feeds[SERVER_FEEDS], tracking_feed;
    uint32_t tracker_count; /* the trackers that tracking_feed serves */
    uint64_t tracking_tick_us;
    uint64_t tracking_silent; /* a bit for each partition that was silent at the last tick */
};

/* Work on a thread of jobs.c. That of a command is its call's context. */
struct server_job {
    const struct gate *gate;
    enum server_pool pool;
    uint64_t arrived_us; /* a time from kv_now_us */
    struct gate_account *account;
    kv_client *client;                      /* borrowed from the account if the job needs one */
    struct gate_account *login;             /* the account that AUTH has found */
    struct server_feed feeds[SERVER_FEEDS]; /* opened for the tenant */
    uint64_t deadline_us;   /* the deadline for walks over keys; 0: each page has --timeout */
    struct kv_buffer found; /* for `finish` */
    bool has_listed;        /* DBSIZE's reply, or the keys in `found`, show one moment */
    void *context;
    void (*work)(struct server_job *job);   /* NULL: the command of the task */
    void (*finish)(struct server_job *job); /* then on the loop's thread; may be NULL */
    struct gate_task *task;
    STAILQ_ENTRY(server_job) in_line;
};

struct server_connection {
    LIST_ENTRY(server_connection) in_server, in_subscribers, in_backlog;
    STAILQ_ENTRY(server_connection) in_touched;
    TAILQ_ENTRY(server_connection) in_paused;
    struct server *server;
    struct server_tenant *tenant;
    struct gate_stream stream; /* when that is closed, it stays until its tasks are done */
    ev_io io;
    ev_timer stalled, nameless;
    uint32_t stalled_s; /* for so long the client has taken no byte of its replies */
    bool touched;
    struct server_tenant *paused_in; /* the tenant in which a request waits for room, or NULL */
    uint64_t paused_us;              /* when that request began to wait; 0: it has not */
    /* The tenant that lets a request finish in a full room, or NULL. */
    struct server_tenant *resumed_in;
    uint32_t resumed_round; /* that tenant's round when the connection was resumed */
    uint32_t buffer_bytes;  /* state for gate_fit_socket */
    bool ending;            /* nothing more is read; it closes when all is answered */
    bool is_dismissed;      /* the gateway has begun that, and not the client */
    bool deaf; /* the client has gone: its writes still run, and replies are discarded */
    struct kv_buffer input, output;
    size_t input_taken, output_sent;
    size_t memory; /* as the server has counted it */
    struct redis_reader reader;

    /* session.c */
    STAILQ_HEAD(, gate_task) tasks; /* begun, in the order of their replies */
    struct gate_task *held;         /* the next task, which has to wait for earlier ones */
    struct gate_task *unrelayed;    /* the first of `tasks` that relay.c has yet to look at */
    uint32_t task_count, unordered_count, reading_count;
    uint64_t answered_count;
    uint64_t muted_count; /* CLIENT REPLY: replies are dropped while answered_count is below this */
    size_t task_bytes;
    bool waits_for_window; /* `held` does */
    bool blocked;          /* by the last task */
    bool in_multi, multi_failed;
    struct redis_call *queued, **queued_end;
    size_t queued_bytes;
    struct gate_watched *watched;
    uint32_t watched_count;
    bool watch_failed;
    uint32_t database, queued_database; /* queued: after the SELECTs since MULTI */
    bool lacks_database;                /* the last SELECT was refused */
    struct server_waiter *waiter;       /* the last task's waiter */
    struct gate_task *waiting_call;     /* a KV.CALL with WAIT that is in flight, or NULL */

    int64_t id;
    ev_tstamp opened_at, asked_at, active_at; /* active: its last iteration */
    const struct redis_command *last_command; /* NULL: none, or an unknown one */
    bool resp3, has_logged_in;
    struct kv_buffer name, library, library_version;
    struct server_subscription *subscriptions;
    uint32_t subscription_count, subscription_counts[SERVER_BY_KINDS];
    struct server_tracker *tracker; /* NULL: CLIENT TRACKING is off */
};

/* Places for commands by name: a power of two, and half of them stay free. */
#define SERVER_COMMAND_SLOTS 1024

/* Parameters of CONFIG that tune encodings which the gateway does not have. */
#define SERVER_TUNINGS 9

struct server {
    struct gate *gate;
    struct ev_loop *loop;
    ev_io listener;
    ev_timer listener_pause;
    ev_timer look; /* makes an iteration, in which revoked accounts are noticed */
    ev_prepare iteration;
    ev_idle again;
    LIST_HEAD(, server_connection) connections, backlog;
    STAILQ_HEAD(server_touched, server_connection) touched;
    LIST_HEAD(, server_tenant) tenants;
    struct server_jobs *jobs;
    struct server_lending *lending;
    struct server_waiters *waiters;
    struct server_pubsub *pubsub;
    struct server_sweeper *sweeper;
    struct server_sentinel sentinel;
    struct server_switches *switches;
    struct redis_cache *pages, *scripts;
    struct kv_buffer unstored; /* scripts.c: SHA-1s that SCRIPT LOAD has yet to store */
    uint64_t store_at_us;      /* when it tries the first of them */
    const struct redis_command *commands[SERVER_COMMAND_SLOTS];
    uint32_t command_count, connection_count, connections_max, blocked_count;
    struct gate_room room;
    struct gate_watch_table watches;
    struct gate_share share; /* the descriptors of its connections */
    _Atomic uint64_t logged_us, lost_logged_us, keys_logged_us; /* state for gate_log_limit */
    int64_t accepted, processed;
    ev_tstamp opened_at, idle_search_at;
    int64_t maxmemory; /* CONFIG SET */
    int64_t tunings[SERVER_TUNINGS];

    /* channels.c */
    uint32_t publishing_count;          /* tasks with a PUBLISH that have begun and are not done */
    STAILQ_HEAD(, gate_task) published; /* such tasks that the store has answered */
    struct server_subscription *departed; /* ended subscriptions that they may still count */
    uint32_t departed_count;

    /* tracking.c */
    LIST_HEAD(, server_tracker) trackers, broadcasts; /* all of them, and those with BCAST */
    struct read_keys read_keys;
    _Atomic uint64_t tracking_logged_us, eviction_logged_us;
};

extern const struct redis_command server_session_commands[], server_greeting_commands[],
    server_info_commands[], server_keyspace_commands[], server_channel_commands[],
    server_procedure_commands[], server_script_commands[], server_pubsub_commands[];

/* ---- server.c ---- */

void server_touch(struct server_connection *connection);

/* Read no more from the present connections, and close each after its last reply. */
void server_end_connections(struct server *server);

/* Names are compared without regard to case. NULL: there is no such command. */
const struct redis_command *server_command_find(const struct server *server, kv_slice name);

struct server_tenant *server_tenant_of(struct server *server, struct gate_account *account);

/* Give the tenant a client and a queue, unless it has them. False: that has failed, and the task is
 * done, with its error. */
bool server_tenant_open(struct server_tenant *tenant);
bool server_tenant_connect(struct server_tenant *tenant, struct gate_task *task);
/* Give a task with keys to the tenant's queue. */
void server_tenant_add(struct server_tenant *tenant, struct gate_task *task);

/* Have the loop run link->client; wake it for the client's next deadline, or after `most_ms` if
 * that is not negative. */
void server_link_start(struct server *server, struct server_link *link);
void server_link_arm(struct server *server, struct server_link *link, int most_ms);
void server_link_stop(struct server *server, struct server_link *link);

/* ---- connection.c ---- */

void server_connection_open(struct server *server, int socket);

/* Read requests, start commands and send replies as far as possible. This may free the
 * connection. */
void server_connection_iterate(struct server_connection *connection);

/* Let one of the tenant's paused connections go on, if there is room for that. */
void server_connection_resume_next(struct server_tenant *tenant);

/* Close the socket now, and discard unsent replies. */
void server_connection_drop(struct server_connection *connection);

/* Append a reply to the connection's output. */
void server_connection_send(struct server_connection *connection, const struct redis_reply *reply);

/* ---- keyspace.c ---- */

/* On a job's thread, as its user. False: the call has its error. */
bool server_delete_own_keys(struct redis_call *call, kv_slice prefix);

/* Test whether the task is an INFO that needs new counts of keys; count them, and finish the
 * task. */
bool server_keyspace_is_due(const struct gate_task *task);
void server_keyspace_count(struct gate_task *task);

/* ---- info.c ---- */

/* Return true if the call is an INFO that prints this section. */
bool server_info_has_section(const struct redis_call *call, const char *name);

/* ---- procedures.c: start the held calls that have room or are late. ---- */
void server_procedures_iterate(struct server_tenant *tenant);

bool server_is_procedure_command(const struct redis_command *command);
void server_procedures_check(struct server_connection *connection); /* as server_waiters_check */

/* ---- wide.c ---- */

/* Make a job of a bound call that is an MGET, DEL or UNLINK with too many keys for one command of
 * the store. */
void server_maybe_widen(struct redis_call *call);

/* ---- scripts.c: true if they have taken the task. ---- */

/* A task with scripts or SCRIPT begins; one with scripts is back from the queue. */
bool server_scripts_begin(struct gate_task *task);
bool server_scripts_store(struct gate_task *task);

void server_scripts_iterate(struct server *server);

#endif
