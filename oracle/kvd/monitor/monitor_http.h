/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_http: a small read-only HTTP server, for a node's monitor and for that of a BFT replica.
 *
 * Threads.  Each connection has a thread, which calls `get`. So a page that waits for a dead node
 *           does not hold up a probe. Open and close it on one thread. */
#ifndef KV_MONITOR_MONITOR_HTTP_H
#define KV_MONITOR_MONITOR_HTTP_H

#include <stdio.h>

#include "multicast/base/status.h"
#include "multicast/net/names.h"

#define MONITOR_METRICS_TYPE "text/plain; version=0.0.4; charset=utf-8"

/* A reply defaults to status 200 and plain text. */
struct monitor_reply {
    FILE *body;
    unsigned code;
    const char *type;
};

/* The caller sets `get` and `context`, and zeroes the rest. */
struct monitor_http {
    void (*get)(void *context, const char *path, struct monitor_reply *reply);
    void *context;
    char address[NAMES_ENDPOINT_BYTES]; /* HOST:PORT as bound; "": it is closed */
    bool loopback;
    struct MHD_Daemon *daemon;
};

/* Listen on HOST:PORT. INVALID: that is no address. NETWORK: *ret_why says why it cannot be
 * used. */
enum status monitor_http_open(struct monitor_http *http, const char *address, const char **ret_why);

/* Waits for the connections' threads. It may be closed already, and can be opened again. */
void monitor_http_close(struct monitor_http *http);

/* One line as the body. */
void monitor_say(struct monitor_reply *reply, unsigned code, const char *text);

/* 200 and "ok" if `why_not` is NULL; else 503 and that text. */
void monitor_say_health(struct monitor_reply *reply, const char *why_not);

#endif
