/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq_socket: makes sockets that have every limit set, and reads and writes single parts without
 * waiting.
 *
 * 1. ZeroMQ's defaults are unlimited or endless in places (frame size, linger, dead hosts); none
 *    is left.
 * 2. MAXMSGSIZE is checked against the length that a peer claims, before memory is taken for it.
 * 3. It holds per part: what a peer sends of a message that it never ends is kept by ZeroMQ out of
 *    our sight. Only a memory limit on the process bounds that. */
#include "multicast/net/zeromq/zeromq_internal.h"

#include <errno.h>
#include <string.h>

#include "multicast/base/assert.h"

void *zeromq_context_new(void)
{
    void *context = zmq_ctx_new();
    if (context == NULL) {
        return NULL;
    }
    (void)zmq_ctx_set(context, ZMQ_IO_THREADS, NET_IO_THREADS);
    (void)zmq_ctx_set(context, ZMQ_MAX_SOCKETS, NET_CLIENT_SLOTS_MAX + 1);
    (void)zmq_ctx_set(context, ZMQ_BLOCKY, 0);
    return context;
}

void zeromq_context_end(void *context)
{
    bool again = context != NULL;
    while (again) {
        again = zmq_ctx_term(context) != 0 && errno == EINTR;
    }
}

int zeromq_socket_set(void *socket, int option, int value)
{
    return zmq_setsockopt(socket, option, &value, sizeof value);
}

void *zeromq_socket_new(void *context, int type)
{
    /* Not ZeroMQ's heartbeats: they count whole messages, and so take a slow link for a dead
     * one. */
    const int keepalive_s = type == ZMQ_ROUTER ? NET_KEEPALIVE_ACCEPTED_S : NET_KEEPALIVE_MADE_S;
    const struct {
        int option;
        int value;
    } options[] = {
        {ZMQ_LINGER, 0},
        {ZMQ_SNDHWM, NET_QUEUE_FRAMES_MAX},
        {ZMQ_RCVHWM, NET_QUEUE_FRAMES_MAX},
        {ZMQ_HANDSHAKE_IVL, NET_HANDSHAKE_MS},
        {ZMQ_TCP_KEEPALIVE, 1},
        {ZMQ_TCP_KEEPALIVE_IDLE, keepalive_s},
        {ZMQ_TCP_KEEPALIVE_INTVL, keepalive_s},
        {ZMQ_TCP_MAXRT, type == ZMQ_ROUTER ? NET_SILENCE_ACCEPTED_MS : NET_SILENCE_MADE_MS},
        {ZMQ_RECONNECT_IVL, NET_RECONNECT_MS},
        {ZMQ_RECONNECT_IVL_MAX, NET_RECONNECT_MS_MAX},
        {ZMQ_CONNECT_TIMEOUT, NET_HANDSHAKE_MS},
        {ZMQ_BACKLOG, NET_BACKLOG},
    };
    void *socket = zmq_socket(context, type);
    if (socket == NULL) {
        return NULL;
    }
    const int64_t frame_bytes_max = KV_FRAME_BYTES_MAX;
    int failed = zmq_setsockopt(socket, ZMQ_MAXMSGSIZE, &frame_bytes_max, sizeof frame_bytes_max);
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        failed |= zeromq_socket_set(socket, options[i].option, options[i].value);
    }
    /* libzmq takes any junk for ZMTP 1.0, and from 4.3.5 on keeps that connection open. It refuses
     * ZMTP before 3.0 on a socket with a ZAP domain, which needs no handler. */
    if (type == ZMQ_ROUTER) {
        failed |= zmq_setsockopt(socket, ZMQ_ZAP_DOMAIN, "kv", strlen("kv"));
    }
    KV_ASSERT(failed == 0); /* constants that every libzmq since 4.2 accepts */
    return socket;
}

int zeromq_socket_attach(void *socket, int (*attach)(void *, const char *), const char *endpoint)
{
    (void)zeromq_socket_set(socket, ZMQ_IPV6, strchr(endpoint, '[') != NULL);
    int failed;
    do {
        failed = attach(socket, endpoint);
    } while (failed != 0 && errno == EINTR);
    return failed;
}

bool zeromq_socket_readable(void *socket)
{
    int events = 0;
    size_t size = sizeof events;
    while (zmq_getsockopt(socket, ZMQ_EVENTS, &events, &size) != 0) {
        if (errno != EINTR) {
            return false;
        }
    }
    return (events & ZMQ_POLLIN) != 0;
}

int zeromq_socket_send(void *socket, const void *data, size_t size, int flags)
{
    int sent;
    do {
        sent = zmq_send(socket, data, size, flags | ZMQ_DONTWAIT);
    } while (sent < 0 && errno == EINTR);
    return sent < 0 ? -1 : 0;
}

int zeromq_socket_receive(void *socket, zmq_msg_t *message)
{
    int received;
    do {
        received = zmq_msg_recv(message, socket, ZMQ_DONTWAIT);
    } while (received < 0 && errno == EINTR);
    return received < 0 ? -1 : 0;
}

void zeromq_socket_skip_parts(void *socket, zmq_msg_t *message)
{
    bool received = true;
    while (received && zmq_msg_more(message)) {
        received = zeromq_socket_receive(socket, message) == 0;
    }
}
