/* SPDX-License-Identifier: Apache-2.0 */
/* outlet: writes the events of one HTTP watcher to its connection, as server-sent events. The feeds
 * core (feeds.h) queues the watcher's events, which it calls items. No function blocks.
 *
 * Threads: any thread that holds the hub's mutex. */
#ifndef CLIENT_GATE_HTTP_OUTLET_H
#define CLIENT_GATE_HTTP_OUTLET_H

#include <gnutls/gnutls.h>
#include <semaphore.h>
#include <jansson.h>

#include "client/gate/feeds/feeds.h"

/* The connection of an HTTP response whose headers have already been sent. */
struct outlet_link {
    int socket;
    bool chunked;
    gnutls_session_t tls; /* borrowed; NULL without TLS */
    sem_t *ended;         /* posted when `tls` is no longer used */
};

/* The caller sets `link`, `watcher` and `is_ordered`, and zeroes the other fields. Without TLS, the
 * outlet owns the socket and closes it.
 *
 * The outlet copies the oldest queued item into `piece`, a few KiB at a time: first the item's own
 * data, and then its parts, which are the changes of a transaction. */
struct outlet {
    struct feeds_watcher watcher; /* must be first: effects point to this field */
    struct outlet_link link;
    bool is_ordered;
    uint32_t part;          /* the part to copy next, from 1; 0: the item's own data */
    bool has_part;          /* a part of this item is copied, so the next needs a comma */
    size_t copied;          /* bytes of the current part that have been copied */
    struct kv_buffer piece; /* the bytes that are being sent */
    size_t sent;
};

/* Carry out the effect FEEDS_SEND: write as much as the socket accepts, and report the progress to
 * the feeds core. */
void outlet_flush(struct outlet *outlet, struct feeds *feeds, uint64_t now_us);

/* Close the outlet. If `in_order`, end the HTTP response properly, so that the client does not see
 * a broken connection. */
void outlet_close(struct outlet *outlet, bool in_order);

/* Append the start of a server-sent event to `text`: the line with the id, unless `id` is NULL, and
 * then "data: " if `has_data`. Release `id`.
 *
 * An event without data only updates the id from which a browser resumes. The rows of an initial
 * listing have no id, so a watcher that is disconnected during the listing starts it again. */
void outlet_begin_event(struct kv_buffer *text, json_t *id, bool has_data);

#endif
