/* SPDX-License-Identifier: Apache-2.0 */
/* outlet: the connection of one watcher of the hub, with the events that it has yet to take.
 * Nothing here blocks. Threads: whichever has the hub's mutex. */
#ifndef CLIENT_GATE_HTTP_OUTLET_H
#define CLIENT_GATE_HTTP_OUTLET_H

#include <gnutls/gnutls.h>
#include <semaphore.h>
#include <sys/queue.h>

#include "client/request/request_watch.h"

/* A quiet watch says where it is: proxies keep the connection, and a watcher that has gone is
 * noticed. */
#define OUTLET_QUIET_US 5000000

/* A change, a gap, or only positions. All its watchers share it. */
struct outlet_event {
    STAILQ_ENTRY(outlet_event) in_feed;
    uint32_t references;
    size_t bytes, *total_bytes; /* its size, and the sum in which it and its references count */
    uint64_t made_us;
    uint32_t group; /* 0: it has only positions */
    uint64_t after; /* a watcher at this position of the group has had it */
    bool reserved;  /* the key is one of the gateway's */
    kv_slice key;   /* empty: it concerns all watchers */
    kv_slice data;  /* JSON and the end of the event, or empty */
    uint32_t position_count;
    kv_watch_position positions[]; /* of its watch, just after it */
};

/* For the change that the watch has just given, or NULL. The caller has one reference. */
struct outlet_event *outlet_event_new(const kv_watch *watch, const kv_change *change,
                                      size_t *total_bytes);
void outlet_event_release(struct outlet_event *event);

/* A response whose head has been sent. */
struct outlet_link {
    int socket;
    bool chunked;
    gnutls_session_t tls; /* borrowed; NULL: none */
    sem_t *ended;         /* posted when `tls` is no longer used */
};

/* Set the link, and zero the rest. Without TLS it owns the socket. */
struct outlet {
    struct outlet_link link;
    uint32_t start_count;
    uint64_t start[KV_GROUPS_MAX]; /* for partition i + 1: the watcher has had everything before */
    struct kv_buffer queue;        /* of pointers to events */
    size_t taken;                  /* bytes of the queue that are done */
    size_t copied;                 /* bytes of the next event's data that are */
    struct kv_buffer piece;        /* being sent */
    size_t sent;
    size_t lag_bytes;    /* of the events in the queue */
    uint64_t blocked_us; /* since when the socket has taken nothing; 0: nothing is left to send */
};

/* Raises the start to these positions, of partitions 1 to `count`. No event may be queued. */
void outlet_advance(struct outlet *outlet, const kv_watch_position *positions, uint32_t count);

/* Queues an event, unless the watcher has had it. */
void outlet_add(struct outlet *outlet, struct outlet_event *event);

/* Sends what the socket takes. False: the connection has failed. */
bool outlet_flush(struct outlet *outlet);

/* If `in_order` and nothing is left to send, the response ends as a complete one. */
void outlet_close(struct outlet *outlet, bool in_order);

/* Appends a server-sent event up to its data, and frees the id. An event without data only moves
 * the id with which a browser resumes. Rows have none, so a watcher that is cut off there lists
 * again. */
void outlet_begin_event(struct kv_buffer *text, json_t *id, bool has_data);

#endif
