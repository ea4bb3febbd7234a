/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq_internal: the state of the ZeroMQ server. Only the server's thread uses it. */
#ifndef CLIENT_GATE_ZEROMQ_INTERNAL_H
#define CLIENT_GATE_ZEROMQ_INTERNAL_H

#include <pthread.h>

#include "client/gate/access/budget.h"
#include "client/gate/access/request_class.h"
#include "client/request/request_watch.h"

/* The requests, or a watch's changes, that one iteration takes. */
#define ITERATION_MAX 512

/* The frames in front of a request: a few brokers' identities. */
#define ENVELOPE_FRAMES_MAX      8
#define ENVELOPE_FRAME_BYTES_MAX 255

/* Each watch has a client of the store. A quiet watch sends its position, which also shows whether
 * its peer has gone. */
#define WATCHES_MAX    256
#define WATCH_QUIET_US 5000000

struct envelope {
    struct zeromq_server *server;
    uint64_t arrived_us;
    int fd;          /* the connection's descriptor, which libzmq owns and may have closed */
    uint64_t caller; /* a hash of the sender's address, and never 0 */
    uint32_t count;
    uint8_t sizes[ENVELOPE_FRAMES_MAX];
    uint8_t frames[ENVELOPE_FRAMES_MAX][ENVELOPE_FRAME_BYTES_MAX];
};

struct watcher {
    struct envelope to;
    json_t *id;
    json_t *unsent;
    uint64_t told_us;
    bool cancelled;          /* while it was being opened */
    struct gate_share share; /* the descriptors of its client */
    kv_client *client;
    struct request_watch listing;

    /* Opening waits for every partition, so a thread does it. Until it is joined, it has the
     * client, the watch and these, and `unsent` is the answer. */
    bool opening;
    pthread_t opener;
    struct kv_buffer prefix;
    struct request_watch_query asked;
    kv_status status;
};

/* A request has a place from its arrival until its answer. */
struct place {
    struct zeromq_class *request_class;
    struct window *window; /* NULL if the request bypasses the windows */
    struct window_ticket ticket;
    uint64_t arrived_us;
    uint64_t due_us;       /* The request waits for its window until then. */
    uint64_t queue_due_us; /* The request waits behind a key's queue until then. */
    json_t *id;            /* With this, a refusal need not parse the request again. */
    struct peer *behind;   /* the peer, if the client has kept it behind an earlier request */
};

struct zeromq_class {
    uint32_t count; /* requests in flight */
    size_t bytes;   /* the total of those requests' shares */
};

struct zeromq_server {
    struct gate *gate;
    void *context, *socket;
    struct gate_account *account; /* the owner of `client` and of the watchers' clients */
    kv_client *client;
    pthread_t thread;
    bool runs;
    atomic_bool drained;
    atomic_size_t held_bytes;
    struct zeromq_class classes[GATE_CLASSES];
    struct gate_windows windows;
    struct peer *peers;             /* those with a request that waits */
    TAILQ_HEAD(, backlog) backlogs; /* in the order of their turns */
    uint64_t parked_serial;
    LIST_HEAD(, running) waiting_calls;
    uint64_t look_at_us; /* the next check of their connections */
    struct gate_share parked;
    bool opens_slowly;          /* the last watch was not opened at once */
    _Atomic uint64_t logged_us; /* state for gate_log_limit */
    uint32_t watcher_count;
    struct watcher *watchers[WATCHES_MAX];
};

/* ---- zeromq.c ---- */

/* 0; EAGAIN: the peer has too many unread; ENOBUFS: all have; anything else: it has gone. */
int zeromq_send_json(const struct envelope *to, const json_t *json, size_t *ret_size);

struct sent {
    size_t bytes;
    bool peer_has_gone;
};

/* Frees the answer. */
struct sent zeromq_answer(const struct envelope *to, json_t *json);

bool zeromq_has_room(const struct zeromq_server *server, const struct zeromq_class *request_class);

/* Run a request that has been parked, or refuse it. Both take the place. */
void zeromq_start(const struct envelope *from, kv_slice line, struct place *place);
void zeromq_expire(const struct envelope *from, struct place *place);

/* Free a place. `answered` is NULL if the store has given no answer. */
void zeromq_leave(struct place *place, bool peer_has_gone, const struct window_answer *answered);

/* ---- zeromq_backlog.c ---- */

/* Return true if a new request has to wait. Its backlog then has its place. */
bool zeromq_maybe_park(const struct envelope *from, kv_slice line,
                       const struct kvctl_operation *operation, struct place *place);

/* Start or refuse the parked requests whose time has come. */
void zeromq_serve_backlogs(struct zeromq_server *server);

/* [ZO3] The client has kept this request behind an earlier one; such a request has ended. */
void zeromq_note_behind(const struct envelope *from, struct place *place);
void zeromq_end_behind(struct zeromq_server *server, struct place *place);

/* Free all parked requests, without answers. */
void zeromq_drop_backlogs(struct zeromq_server *server);

/* ---- zeromq_watch.c ---- */

void zeromq_on_other(const struct envelope *from, const struct kvctl_operation *operation);
bool zeromq_serve_watcher(struct zeromq_server *server, uint32_t i);
void zeromq_remove_watcher(struct zeromq_server *server, uint32_t i);

#endif
