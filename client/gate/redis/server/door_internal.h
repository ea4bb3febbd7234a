/* SPDX-License-Identifier: Apache-2.0 */
/* door_internal: what the files of the door share.
 *
 *   door.c        accepts connections; before the loop waits, it serves them and then the queues
 *   connection.c  bytes in and out, and their limits
 *   session.c     which command may begin; MULTI and WATCH; replies in order
 *   greeting.c    commands about the connection
 *   info.c        commands about the gateway
 *   errands.c     threads for commands that block
 *   keyspace.c    commands about all keys
 *   channels.c    subscriptions
 *   census.c      PUBSUB
 *   waiters.c     BLPOP and the other blocking commands
 *   scripts.c     SCRIPT
 *   sweeper.c     deletes unused pages
 *   wide.c        an MGET of very many keys
 *   paging.c      the cluster's setting
 *
 * Callbacks only note that a connection has work (door_touch). It is served, and perhaps freed,
 * before the loop next waits. */
#ifndef CLIENT_GATE_DOOR_DOOR_INTERNAL_H
#define CLIENT_GATE_DOOR_DOOR_INTERNAL_H

#include <pthread.h>

#include "client/gate/access/account.h"
#include "client/gate/redis/batch/queue.h"
#include "client/gate/redis/server/census.h"
#include "client/gate/redis/server/door.h"
#include "client/gate/redis/server/paging.h"
#include "client/gate/redis/server/sweeper.h"
#include "client/gate/access/tls.h"

/* The version of Redis whose commands these are; clients choose theirs by it. */
#define DOOR_REDIS_VERSION "7.0.15"

/* A client that the loop runs. */
struct door_link {
    kv_client *client; /* NULL: none */
    ev_io readable;
    ev_timer due;
};

enum door_feed_kind { DOOR_FEED_MESSAGES, DOOR_FEED_KEYS, DOOR_FEEDS };

/* What the connections of one account share. */
struct door_tenant {
    LIST_ENTRY(door_tenant) in_door;
    struct door *door;
    struct gate_account *account; /* NULL: of those who have yet to log in */
    struct door_link link;
    struct gate_queue *queue;
    uint32_t waiting_calls; /* procedures.c */

    /* For INFO's Keyspace section: the keys that its user sees in each database. [gate.md, R43] */
    int64_t key_counts[REDIS_DATABASES];
    uint64_t recount_us; /* until then a plain INFO reuses them */

    uint64_t revoked_us; /* when the account was first seen to be invalid; 0: it is valid */

    LIST_HEAD(, door_connection) subscribers;
    bool reads_messages; /* as of the last turn */
    uint64_t heard;      /* the timestamp of the last messages that its feed has brought */
    struct door_feed {
        struct door_link link;
        kv_watch *watch;
    } feeds[DOOR_FEEDS];
};

/* Work on a thread of errands.c. That of a command is its call's context. */
struct door_errand {
    const struct gate *gate;
    struct gate_account *account;
    kv_client *client;                  /* of the account, if it takes one; it is given back */
    struct gate_account *login;         /* that AUTH has found */
    struct door_feed feeds[DOOR_FEEDS]; /* opened for the tenant */
    uint64_t deadline_us;               /* of its walks over keys; 0: each page has --timeout */
    struct kv_buffer found;             /* for `finish` */
    void *context;
    void (*work)(struct door_errand *errand);   /* NULL: the command of the task */
    void (*finish)(struct door_errand *errand); /* then on the loop's thread; may be NULL */
    struct gate_task *task;
    STAILQ_ENTRY(door_errand) in_line;
};

struct door_connection {
    LIST_ENTRY(door_connection) in_door, in_subscribers;
    STAILQ_ENTRY(door_connection) in_touched;
    struct door *door;
    struct door_tenant *tenant;
    struct gate_stream stream; /* when that is closed, it stays until its tasks are done */
    ev_io io;
    ev_timer stalled, nameless;
    bool touched;
    bool ending; /* nothing more is read; it closes when all is answered */
    bool deaf;   /* sending has failed: its commands still run, and replies are discarded */
    struct kv_buffer input, output;
    size_t input_taken, output_sent;
    size_t memory; /* as the door has counted it */
    struct redis_reader reader;

    /* session.c */
    STAILQ_HEAD(, gate_task) tasks; /* begun, in the order of their replies */
    struct gate_task *held;         /* the next task, which has to wait for earlier ones */
    uint32_t task_count, unordered_count, reading_count;
    size_t task_bytes;
    bool blocked; /* by the last task */
    bool in_multi, multi_failed;
    struct redis_call *queued, **queued_end;
    size_t queued_bytes;
    struct gate_watched *watched;
    uint32_t watched_count;
    bool watch_failed;
    uint32_t database, queued_database; /* queued: after the SELECTs since MULTI */
    bool lacks_database;                /* its last SELECT was refused */
    struct door_waiter *waiter;         /* of its last task */

    int64_t id;
    ev_tstamp opened_at;
    bool resp3;
    struct kv_buffer name;
    struct door_subscription *subscriptions;
    uint32_t subscription_count;
};

/* Places for commands by name: a power of two, and half of them stay free. */
#define DOOR_COMMAND_SLOTS 1024

/* The size of notify-keyspace-events: Redis has 15 letters. */
#define DOOR_EVENTS_BYTES 16

/* Parameters of CONFIG that tune encodings which the gateway does not have. */
#define DOOR_TUNINGS 9

struct door {
    struct gate *gate;
    struct ev_loop *loop;
    ev_io listener;
    ev_timer listener_pause;
    ev_timer look; /* makes a turn, in which revoked accounts are noticed */
    ev_prepare turn;
    ev_idle again;
    LIST_HEAD(, door_connection) connections;
    STAILQ_HEAD(door_touched, door_connection) touched;
    LIST_HEAD(, door_tenant) tenants;
    struct door_errands *errands;
    struct door_waiters *waiters;
    struct door_census *census;
    struct door_sweeper *sweeper;
    struct door_paging paging;
    struct redis_cache *pages, *scripts;
    const struct redis_command *commands[DOOR_COMMAND_SLOTS];
    uint32_t command_count, connection_count, connections_max, blocked_count;
    struct gate_room room;
    int64_t accepted, processed;
    ev_tstamp opened_at;
    int64_t maxmemory; /* CONFIG SET */
    int64_t tunings[DOOR_TUNINGS];
    char events[DOOR_EVENTS_BYTES];

    /* channels.c */
    uint32_t publishing_count;          /* tasks with a PUBLISH that have begun and are not done */
    STAILQ_HEAD(, gate_task) published; /* such tasks that the store has answered */
    struct door_subscription *departed; /* ended subscriptions that they may still count */
    uint32_t departed_count;
};

extern const struct redis_command door_session_commands[], door_greeting_commands[],
    door_server_commands[], door_keyspace_commands[], door_channel_commands[],
    door_procedure_commands[], door_script_commands[], door_census_commands[];

/* ---- door.c ---- */

void door_touch(struct door_connection *connection);

/* Names are compared without regard to case. NULL: there is no such command. */
const struct redis_command *door_command_find(const struct door *door, kv_slice name);

struct door_tenant *door_tenant_of(struct door *door, struct gate_account *account);

/* Give the tenant a client and a queue, unless it has them. False: that has failed, and the task is
 * done, with its error. */
bool door_tenant_open(struct door_tenant *tenant);
bool door_tenant_connect(struct door_tenant *tenant, struct gate_task *task);
/* Give a task with keys to the tenant's queue. */
void door_tenant_add(struct door_tenant *tenant, struct gate_task *task);

/* Have the loop run link->client; wake it for the client's next deadline, or after `most_ms` if
 * that is not negative. */
void door_link_start(struct door *door, struct door_link *link);
void door_link_arm(struct door *door, struct door_link *link, int most_ms);
void door_link_stop(struct door *door, struct door_link *link);

/* ---- connection.c ---- */

void door_connection_open(struct door *door, int socket);

/* Read requests, start commands and send replies as far as possible. This may free the
 * connection. */
void door_connection_turn(struct door_connection *connection);

/* Close the socket now, and discard unsent replies. */
void door_connection_drop(struct door_connection *connection);

/* Append a reply to the connection's output. */
void door_connection_send(struct door_connection *connection, const struct redis_reply *reply);

/* ---- session.c ---- */

/* Whether the connection takes another request; take what the reader has just finished. */
bool door_session_has_room(const struct door_connection *connection);
void door_session_on_request(struct door_connection *connection, enum redis_read read);

/* Send the replies that are next and ready, and begin what has waited for them. */
void door_session_advance(struct door_connection *connection);
void door_session_on_done(struct gate_task *task);

/* As door_session_on_done, without the wait of a task that publishes. */
void door_session_finish(struct gate_task *task);

/* Leave MULTI, and watch nothing. */
void door_session_discard(struct door_connection *connection);

/* ---- errands.c ---- */

struct door_errands *door_errands_new(struct door *door);
void door_errands_add(struct door_errands *errands, struct gate_task *task);

/* Work that is no command. Its `finish` is always called, and has to end the task, if there is
 * one. */
void door_errands_start(struct door_errands *errands, struct door_errand errand);

/* On an errand's thread: an operation with the gateway's own identity. */
kv_status door_execute_as_gate(const struct gate *gate, const kv_op *op, kv_result **ret);

/* Waits for the errands that are running. All their tasks are done then. */
void door_errands_destroy(struct door_errands **errands);

/* ---- channels.c ---- */

/* Pass on what the tenant's watches have seen; close them when nobody listens. */
void door_channels_turn(struct door_tenant *tenant);
void door_channels_leave(struct door_connection *connection);

/* Finish the tasks in door->published whose messages have reached this gateway's subscribers. */
void door_channels_settle(struct door *door);

/* Count this gateway's subscriptions that cover a channel; visit all of its subscriptions. */
int64_t door_channels_count(void *door, kv_slice channel);
void door_channels_each(const struct door *door,
                        void (*visit)(void *context, bool pattern, kv_slice name), void *context);

/* ---- keyspace.c ---- */

/* On an errand's thread, as its user. False: the call has its error. */
bool door_delete_own_keys(struct redis_call *call, kv_slice prefix);

/* Whether the task is an INFO that needs new counts of keys; count them, and finish the task. */
bool door_keyspace_is_due(const struct gate_task *task);
void door_keyspace_count(struct gate_task *task);

/* ---- server.c ---- */

/* Whether the call is an INFO that prints this section. */
bool door_info_has_section(const struct redis_call *call, const char *name);

/* ---- wide.c ---- */

/* Make an errand of a bound call that is an MGET with too many keys for one command of the
 * store. */
void door_maybe_widen(struct redis_call *call);

/* ---- waiters.c ---- */

struct door_waiters *door_waiters_new(struct door *door);
void door_waiters_destroy(struct door_waiters **waiters);

/* Add a task that may block before it goes to the queue, and park it when it is back. True: the
 * task waits, and is not done. */
void door_waiters_add(struct gate_task *task);
bool door_waiters_park(struct gate_task *task);

void door_waiters_on_change(void *door, kv_slice key);

/* End the wait of a connection whose client or user has gone. */
void door_waiters_check(struct door_connection *connection);

/* Give the waiters of keys that have changed to their queues. */
void door_waiters_turn(struct door_waiters *waiters);

/* ---- scripts.c: true if they have taken the task. ---- */

/* A task with scripts or SCRIPT begins; one with scripts is back from the queue. */
bool door_scripts_begin(struct gate_task *task);
bool door_scripts_store(struct gate_task *task);

#endif
