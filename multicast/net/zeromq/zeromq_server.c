/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq_server: the ROUTER on which everything arrives, and one DEALER to each peer's ROUTER.
 *
 * 1. A received message is [route][frame]; anything else is read to its end, dropped and counted.
 * 2. The ZeroMQ message of the last frame is kept, so handing the frame out copies nothing.
 * 3. Nothing is ever received on the DEALERs: they only send, so they need no polling. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/net/zeromq/zeromq_internal.h"

struct zeromq_server {
    void *context;
    void *router;
    int router_fd;
    void *peers[KV_NODES_MAX + 1]; /* by node id; NULL: not connected */
    struct zeromq_dialer dialers[KV_NODES_MAX + 1];
    zmq_msg_t last; /* owns what the last receive has handed out */
    bool drained;   /* the last thing done with the ROUTER was to find it empty */
    int wake_fd;
    uint64_t *dropped_in;
};

static void zeromq_server_close(void *self)
{
    struct zeromq_server *server = self;
    (void)zmq_msg_close(&server->last);
    for (uint32_t i = 0; i <= KV_NODES_MAX; i++) {
        if (server->peers[i] != NULL) {
            zeromq_dialer_close(&server->dialers[i]);
            (void)zmq_close(server->peers[i]);
        }
    }
    if (server->router != NULL) {
        (void)zmq_close(server->router);
    }
    zeromq_context_end(server->context);
    kv_free(server);
}

/* Without ROUTER_HANDOVER: who claims the name of another connection must not get its answers. */
static bool zeromq_server_open_router(struct zeromq_server *server)
{
    size_t size = sizeof server->router_fd;
    server->router = zeromq_socket_new(server->context, ZMQ_ROUTER);
    return server->router != NULL &&
           zeromq_socket_set(server->router, ZMQ_ROUTER_MANDATORY, 1) == 0 &&
           zeromq_socket_set(server->router, ZMQ_IMMEDIATE, 1) == 0 &&
           zmq_getsockopt(server->router, ZMQ_FD, &server->router_fd, &size) == 0;
}

static void *zeromq_server_open(const struct net_settings *settings, uint64_t *dropped_in)
{
    (void)settings;
    struct zeromq_server *server = kv_alloc_zero(1, sizeof *server);
    (void)zmq_msg_init(&server->last);
    server->wake_fd = -1;
    server->dropped_in = dropped_in;
    server->context = zeromq_context_new();
    if (server->context == NULL || !zeromq_server_open_router(server)) {
        const int why = errno;
        zeromq_server_close(server);
        errno = why;
        return NULL;
    }
    return server;
}

static int zeromq_server_bind(void *self, const union names_address *address)
{
    struct zeromq_server *server = self;
    struct names_endpoint endpoint;
    char text[NAMES_ENDPOINT_BYTES];
    size_t size = sizeof text;
    if (!names_of_address(address, &endpoint)) {
        errno = EAFNOSUPPORT;
        return -1;
    }
    names_format(&endpoint, text);
    const bool bound = zeromq_socket_attach(server->router, zmq_bind, text) == 0 &&
                       zmq_getsockopt(server->router, ZMQ_LAST_ENDPOINT, text, &size) == 0 &&
                       names_parse(text, &endpoint);
    return bound ? endpoint.port : -1;
}

static void zeromq_server_disconnect(void *self, uint32_t peer)
{
    struct zeromq_server *server = self;
    if (server->peers[peer] != NULL) {
        zeromq_dialer_close(&server->dialers[peer]);
        (void)zmq_close(server->peers[peer]);
        server->peers[peer] = NULL;
    }
}

static enum status zeromq_server_connect(void *self, uint32_t peer, const char *endpoint)
{
    struct zeromq_server *server = self;
    void *socket = zeromq_socket_new(server->context, ZMQ_DEALER);
    if (socket == NULL) {
        return STATUS_NETWORK;
    }
    /* One frame at most waits to be received where nobody ever receives. */
    int failed = zeromq_socket_set(socket, ZMQ_IMMEDIATE, 1);
    failed |= zeromq_socket_set(socket, ZMQ_RCVHWM, 1);
    struct zeromq_dialer dialer = {.epoll_fd = -1};
    failed = failed != 0 ? failed : zeromq_dialer_connect(&dialer, socket, endpoint);
    if (failed != 0) {
        const int why = errno;
        (void)zmq_close(socket);
        errno = why;
        return why == EINVAL ? STATUS_INVALID : STATUS_NETWORK;
    }
    zeromq_server_disconnect(server, peer);
    server->peers[peer] = socket;
    server->dialers[peer] = dialer;
    return STATUS_OK;
}

static bool zeromq_server_send(void *self, uint32_t peer, enum net_priority priority,
                               kv_slice frame)
{
    (void)priority;
    struct zeromq_server *server = self;
    void *socket = server->peers[peer];
    struct zeromq_dialer *dialer = &server->dialers[peer];
    if (socket == NULL) {
        return false;
    }
    /* With IMMEDIATE a frame is taken only while the connection stands. */
    const bool sent = zeromq_dialer_advance(dialer, socket) &&
                      zeromq_socket_send(socket, frame.data, frame.size, 0) == 0;
    dialer->is_alive = sent;
    zeromq_dialer_maybe_look_up(dialer);
    return sent;
}

static bool zeromq_server_answer(void *self, const struct net_route *route,
                                 enum net_priority priority, kv_slice frame)
{
    (void)priority;
    struct zeromq_server *server = self;
    /* With MANDATORY the first part tells whether the client is there and has room; once it is
     * taken, the second one is, too (ZeroMQ drops both by itself if the client goes away between
     * them). */
    server->drained = false;
    bool sent = zeromq_socket_send(server->router, route->bytes, route->size, ZMQ_SNDMORE) == 0;
    if (sent) {
        sent = zeromq_socket_send(server->router, frame.data, frame.size, 0) == 0;
    }
    return sent;
}

/* Take the route of the message that begins with server->last, and its frame. False: it has another
 * form and was dropped; the socket is at the start of the next message in either case. */
static bool zeromq_server_take(struct zeromq_server *server, struct net_route *ret_route)
{
    zmq_msg_t *part = &server->last;
    const size_t route_size = zmq_msg_size(part);
    if (route_size == 0 || route_size > NET_ROUTE_BYTES_MAX || !zmq_msg_more(part)) {
        zeromq_socket_skip_parts(server->router, part);
        return false;
    }
    struct net_route route = {.size = (uint8_t)route_size};
    memcpy(route.bytes, zmq_msg_data(part), route_size);
    if (zeromq_socket_receive(server->router, part) != 0) {
        return false;
    }
    if (zmq_msg_more(part)) {
        zeromq_socket_skip_parts(server->router, part);
        return false;
    }
    *ret_route = route;
    return true;
}

static bool zeromq_server_receive(void *self, struct net_route *ret_route, kv_slice *ret_frame)
{
    struct zeromq_server *server = self;
    /* Ends: a message that is dropped was counted against the queue of its sender, which ZeroMQ
     * bounds. */
    while (zeromq_socket_receive(server->router, &server->last) == 0) {
        if (!zeromq_server_take(server, ret_route)) {
            ++*server->dropped_in;
            continue;
        }
        *ret_frame = kv_slice_of(zmq_msg_data(&server->last), zmq_msg_size(&server->last));
        server->drained = false;
        return true;
    }
    server->drained = true;
    return false;
}

static int zeromq_server_last_socket(void *self)
{
    struct zeromq_server *server = self;
    return zmq_msg_get(&server->last, ZMQ_SRCFD);
}

static void zeromq_server_watch(void *self, int wake_fd)
{
    struct zeromq_server *server = self;
    server->wake_fd = wake_fd;
}

static bool zeromq_server_wait(void *self, uint64_t timeout_us)
{
    struct zeromq_server *server = self;
    struct pollfd descriptors[2] = {
        {.fd = server->router_fd, .events = POLLIN},
        {.fd = server->wake_fd, .events = POLLIN}, /* poll ignores a negative one */
    };
    /* ZMQ_FD tells only of changes, so what is there already must be known before a sleep. A
     * receive that found nothing knows it; a send since then may have taken the news of something
     * that came. */
    if (!server->drained && zeromq_socket_readable(server->router)) {
        return false;
    }
    const struct timespec timeout = net_timespec(timeout_us);
    return ppoll(descriptors, 2, &timeout, NULL) > 0 && descriptors[1].revents != 0;
}

const struct net_server_transport zeromq_server_transport = {
    .open = zeromq_server_open,
    .close = zeromq_server_close,
    .bind = zeromq_server_bind,
    .connect = zeromq_server_connect,
    .disconnect = zeromq_server_disconnect,
    .send = zeromq_server_send,
    .answer = zeromq_server_answer,
    .receive = zeromq_server_receive,
    .last_socket = zeromq_server_last_socket,
    .watch = zeromq_server_watch,
    .wait = zeromq_server_wait,
};
