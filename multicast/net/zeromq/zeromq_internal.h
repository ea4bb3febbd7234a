/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq_internal: what zeromq_server.c and zeromq_client.c share: how sockets are made, and how
 * one frame is read. */
#ifndef KV_NET_ZEROMQ_INTERNAL_H
#define KV_NET_ZEROMQ_INTERNAL_H

#include <zmq.h>

#include "multicast/net/net_internal.h"

/* ZeroMQ's own threads per object: one moves more than one loop can use. */
#define NET_IO_THREADS 1

/* A context with its limits, or NULL (errno). */
void *zeromq_context_new(void);

/* End a context whose sockets are closed; NULL is fine. */
void zeromq_context_end(void *context);

/* A socket of this type with every limit of net.h set, or NULL (errno). */
void *zeromq_socket_new(void *context, int type);

/* Set an integer option; -1 and errno as zmq_setsockopt. */
int zeromq_socket_set(void *socket, int option, int value);

/* zmq_connect or zmq_bind, until no signal interrupts it. The socket speaks IPv6 if the endpoint
 * does: an address in brackets. Not otherwise, so that a name which has both kinds of addresses
 * means the IPv4 one everywhere. */
int zeromq_socket_attach(void *socket, int (*attach)(void *, const char *), const char *endpoint);

/* Something can be received from the socket at once. Asking also lets ZeroMQ carry out what its I/O
 * thread has told the socket, so that the socket's descriptor is quiet afterwards. */
bool zeromq_socket_readable(void *socket);

/* The parts of `message` that follow its last one: read and forget them, so that the socket is at a
 * message's start again. ZeroMQ shows a message only when all of it has arrived, so this never
 * waits. */
void zeromq_socket_skip_parts(void *socket, zmq_msg_t *message);

/* Queue one part without waiting. 0, or -1 with errno as zmq_send. */
int zeromq_socket_send(void *socket, const void *data, size_t size, int flags);

/* Receive one part without waiting. 0, or -1 with errno as zmq_msg_recv. */
int zeromq_socket_receive(void *socket, zmq_msg_t *message);

/* A dialer connects one DEALER. It belongs to the socket's thread, and no call blocks. The owner
 * sets the first three fields, and zeroes the others. */
struct zeromq_dialer {
    int epoll_fd; /* reports `slot` when a lookup has ended; -1: none */
    uint32_t slot;
    bool is_alive; /* there was a sign of life, so the next lookup is skipped */
    bool has_name;
    struct names_endpoint name;
    struct names_lookup *lookup;        /* NULL: none is under way */
    uint64_t next_us;                   /* no lookup begins before, by kv_monotonic_us */
    char address[NAMES_ENDPOINT_BYTES]; /* the resolved name; empty until it is known */
};

/* Connect to an address, or begin to look up a name. 0, or -1 with errno as zmq_connect. */
int zeromq_dialer_connect(struct zeromq_dialer *dialer, void *socket, const char *endpoint);

/* With each send: look the name up again, if that is due. */
void zeromq_dialer_maybe_look_up(struct zeromq_dialer *dialer);

/* Use the answer of a lookup, if it has come. Returns whether the socket has an address. */
bool zeromq_dialer_advance(struct zeromq_dialer *dialer, void *socket);

/* Abandon the lookup that is under way, if any. */
void zeromq_dialer_close(struct zeromq_dialer *dialer);

#endif
