/* SPDX-License-Identifier: Apache-2.0 */
/* os_sockets: blocking local sockets that carry records, as between a BFT replica and its counter.
 * A machine has one listener, whatever its path. A record that was sent outlives its sender. */
#include <errno.h>
#include <string.h>
#include <sys/socket.h>

#include "multicast/base/assert.h"
#include "tests/sim/node/os.h"
#include "tests/sim/node/os_children.h"

/* Connections that wait to be accepted. */
#define BACKLOG_MAX 8

/* A socket's address is the channel on which its owner waits. */
struct local_socket {
    bool is_closed;
    struct local_socket *peer;
    struct kv_buffer record; /* received data; the product sends one record and awaits the answer */
    struct local_socket *backlog[BACKLOG_MAX];
    uint32_t backlog_count;
};

static struct local_socket *listeners[OS_MACHINES];

static void on_close(void *context)
{
    struct local_socket *socket = context;
    socket->is_closed = true;
    if (socket->peer != NULL) {
        os_wake(socket->peer, os.now);
    }
    for (uint32_t i = 0; i < socket->backlog_count; i++) {
        on_close(socket->backlog[i]);
    }
}

OS_WRAP(socket, int, (int family, int type, int protocol), (family, type, protocol))
{
    KV_ASSERT(family == AF_UNIX && type == (SOCK_SEQPACKET | SOCK_CLOEXEC) && protocol == 0);
    return os_open_object(kv_alloc_zero(1, sizeof(struct local_socket)), on_close);
}

OS_IGNORE(bind, int, (int fd, const struct sockaddr *address, socklen_t size), (fd, address, size))
OS_IGNORE(setsockopt, int, (int fd, int level, int name, const void *value, socklen_t size),
          (fd, level, name, value, size))

OS_WRAP(listen, int, (int fd, int backlog), (fd, backlog))
{
    (void)backlog;
    listeners[os.self->machine->number] = os_object_of(fd);
    return 0;
}

OS_WRAP(connect, int, (int fd, const struct sockaddr *address, socklen_t size), (fd, address, size))
{
    struct local_socket *listener = listeners[os.self->machine->number];
    struct local_socket *socket = os_object_of(fd);
    (void)address, (void)size;
    if (listener == NULL || listener->is_closed || listener->backlog_count == BACKLOG_MAX) {
        errno = ECONNREFUSED;
        return -1;
    }
    socket->peer = kv_alloc_zero(1, sizeof *socket);
    socket->peer->peer = socket;
    listener->backlog[listener->backlog_count++] = socket->peer;
    os_wake(listener, os.now);
    return 0;
}

OS_WRAP(accept4, int, (int fd, struct sockaddr *ret, socklen_t *ret_size, int flags),
        (fd, ret, ret_size, flags))
{
    struct local_socket *listener = os_object_of(fd);
    (void)ret, (void)flags;
    if (ret_size != NULL) {
        *ret_size = 0; /* the peer has no address */
    }
    while (listener->backlog_count == 0) {
        (void)os_wait(listener, OS_NEVER);
    }
    struct local_socket *accepted = listener->backlog[0];
    listener->backlog_count--;
    for (uint32_t i = 0; i < listener->backlog_count; i++) {
        listener->backlog[i] = listener->backlog[i + 1];
    }
    return os_open_object(accepted, on_close);
}

OS_WRAP(send, ssize_t, (int fd, const void *data, size_t size, int flags), (fd, data, size, flags))
{
    const struct local_socket *socket = os_object_of(fd);
    (void)flags;
    if (os_child_of(fd) != NULL) {
        return os_child_send(os_child_of(fd), data, size);
    }
    if (socket->peer->is_closed) {
        errno = EPIPE;
        return -1;
    }
    KV_ASSERT(socket->peer->record.size == 0);
    kv_buffer_append(&socket->peer->record, data, size);
    os_wake(socket->peer, os.now);
    return (ssize_t)size;
}

OS_WRAP(recv, ssize_t, (int fd, void *ret, size_t size, int flags), (fd, ret, size, flags))
{
    struct local_socket *socket = os_object_of(fd);
    (void)flags;
    if (os_child_of(fd) != NULL) {
        return os_child_receive(os_child_of(fd), ret, size);
    }
    while (socket->record.size == 0) {
        if (socket->peer->is_closed) {
            return 0;
        }
        (void)os_wait(socket, OS_NEVER);
    }
    const size_t arrived = socket->record.size;
    KV_ASSERT(arrived <= size);
    memcpy(ret, socket->record.data, arrived);
    kv_buffer_clear(&socket->record);
    return (ssize_t)arrived;
}
