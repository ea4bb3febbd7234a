/* SPDX-License-Identifier: Apache-2.0 */
/* outlet: the connection of one watcher of the hub.
 * Nothing here blocks. Threads: whichever has the hub's mutex. */
#ifndef CLIENT_GATE_HTTP_OUTLET_H
#define CLIENT_GATE_HTTP_OUTLET_H

#include <gnutls/gnutls.h>
#include <semaphore.h>
#include <jansson.h>

#include "client/gate/feeds/feeds.h"

/* A response whose head has been sent. */
struct outlet_link {
    int socket;
    bool chunked;
    gnutls_session_t tls; /* borrowed; NULL: none */
    sem_t *ended;         /* posted when `tls` is no longer used */
};

/* Set the link, the watcher and is_ordered, and zero the rest. Without TLS it owns the socket. */
struct outlet {
    struct feeds_watcher watcher; /* first: the core's effects name it by that */
    struct outlet_link link;
    bool is_ordered;
    uint32_t part;          /* the first item's part that is next, from 1; 0: its own data */
    bool has_part;          /* Another one of its parts has been copied before. */
    size_t copied;          /* bytes of those data that are in a piece */
    struct kv_buffer piece; /* being sent */
    size_t sent;
};

/* Does a FEEDS_SEND: it sends what the socket takes, and tells the core. */
void outlet_flush(struct outlet *outlet, struct feeds *feeds, uint64_t now_us);

/* If `in_order`, the response ends as a complete one. */
void outlet_close(struct outlet *outlet, bool in_order);

/* Appends a server-sent event up to its data, and frees the id. An event without data only moves
 * the id with which a browser resumes. Rows have none, so a watcher that is cut off there lists
 * again. */
void outlet_begin_event(struct kv_buffer *text, json_t *id, bool has_data);

#endif
