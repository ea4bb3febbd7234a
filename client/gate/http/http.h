/* SPDX-License-Identifier: Apache-2.0 */
/* http: the server for HTTP and JSON (docs/clients/http.md, openapi.json), on threads of its
 * own. */
#ifndef CLIENT_GATE_HTTP_HTTP_H
#define CLIENT_GATE_HTTP_HTTP_H

#include "client/gate/access/gate.h"

struct http;

/* Takes a socket that listens; the gate is borrowed until it is destroyed. NULL: libmicrohttpd has
 * not started. */
struct http *http_new(struct gate *gate, int listener);

/* When gate->draining is set: accept no more connections. Returns whether every request has been
 * answered; call it until then. NULL is fine. */
bool http_drain(struct http *http);

/* When gate->stopping is set. Waits for requests that are under way; NULL inside is fine. */
void http_destroy(struct http **http);

#endif
