/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq_client: one DEALER per node, and one epoll over all of them.
 *
 * 1. A slot is `hot` while something may be received from it: its descriptor was readable, or it
 *    was used in a way that may have swallowed the descriptor's signal (ZeroMQ's descriptors tell
 *    of changes only). Only hot slots are asked.
 * 2. A slot cools when ZeroMQ says that nothing is there; from then on its descriptor tells.
 * 3. Hot slots take turns, one frame each, so that one busy node does not starve the others. */
#include <errno.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "multicast/net/descriptor.h"
#include "multicast/net/zeromq/zeromq_internal.h"

/* Descriptors that one look at the epoll can report; more are reported by the next look. */
#define NET_EPOLL_EVENTS_MAX 64

struct zeromq_client_slot {
    void *socket; /* NULL: free */
    int fd;
    bool hot;
    struct zeromq_dialer dialer;
    struct kv_buffer early; /* frames that wait for the first address, each after its size_t size */
    uint32_t early_count;   /* at most NET_QUEUE_FRAMES_MAX */
};

struct zeromq_client {
    void *context;
    int epoll_fd;
    uint32_t turn; /* slot to ask first */
    uint32_t hot_count;
    uint32_t slot_end; /* above the highest slot ever used */
    zmq_msg_t last;    /* owns what the last receive has handed out */
    struct zeromq_client_slot slots[NET_CLIENT_SLOTS_MAX];
};

static void zeromq_client_close(void *self)
{
    struct zeromq_client *client = self;
    (void)zmq_msg_close(&client->last);
    zeromq_context_end(client->context);
    if (client->epoll_fd >= 0) {
        (void)close(client->epoll_fd);
    }
    kv_free(client);
}

static void *zeromq_client_open(void)
{
    struct zeromq_client *client = kv_alloc_zero(1, sizeof *client);
    (void)zmq_msg_init(&client->last);
    client->epoll_fd = net_raise_descriptor(epoll_create1(EPOLL_CLOEXEC));
    client->context = client->epoll_fd < 0 ? NULL : zeromq_context_new();
    if (client->context == NULL) {
        const int why = errno;
        zeromq_client_close(client);
        errno = why;
        return NULL;
    }
    return client;
}

static void zeromq_client_set_hot(struct zeromq_client *client, struct zeromq_client_slot *slot,
                                  bool hot)
{
    if (slot->hot != hot) {
        slot->hot = hot;
        client->hot_count += hot ? 1U : UINT32_MAX;
    }
}

static enum status zeromq_client_open_slot(struct zeromq_client *client, uint32_t index,
                                           const char *endpoint)
{
    struct zeromq_client_slot *slot = &client->slots[index];
    slot->fd = -1;
    slot->socket = zeromq_socket_new(client->context, ZMQ_DEALER);
    if (slot->socket == NULL) {
        return STATUS_NETWORK;
    }
    slot->dialer = (struct zeromq_dialer){.epoll_fd = client->epoll_fd, .slot = index};
    if (zeromq_dialer_connect(&slot->dialer, slot->socket, endpoint) != 0) {
        return errno == EINVAL ? STATUS_INVALID : STATUS_NETWORK;
    }
    size_t size = sizeof slot->fd;
    struct epoll_event event = {.events = EPOLLIN, .data.u32 = index};
    if (zmq_getsockopt(slot->socket, ZMQ_FD, &slot->fd, &size) != 0 ||
        epoll_ctl(client->epoll_fd, EPOLL_CTL_ADD, slot->fd, &event) != 0) {
        return STATUS_NETWORK;
    }
    zeromq_client_set_hot(client, slot, true);
    return STATUS_OK;
}

static void zeromq_client_disconnect(void *self, uint32_t index)
{
    struct zeromq_client *client = self;
    struct zeromq_client_slot *slot = &client->slots[index];
    if (slot->socket == NULL) {
        return;
    }
    (void)epoll_ctl(client->epoll_fd, EPOLL_CTL_DEL, slot->fd, NULL);
    (void)zmq_close(slot->socket);
    zeromq_client_set_hot(client, slot, false);
    zeromq_dialer_close(&slot->dialer);
    kv_buffer_close(&slot->early);
    *slot = (struct zeromq_client_slot){0};
}

static enum status zeromq_client_connect(void *self, uint32_t index, const char *endpoint)
{
    struct zeromq_client *client = self;
    client->slot_end = client->slot_end > index + 1 ? client->slot_end : index + 1;
    const enum status status = zeromq_client_open_slot(client, index, endpoint);
    if (status != STATUS_OK) {
        const int why = errno;
        zeromq_client_disconnect(client, index);
        errno = why;
    }
    return status;
}

/* A context is lost with its threads, and a child cannot even close it. */
static bool zeromq_client_reopen(void *self, char *const endpoints[NET_CLIENT_SLOTS_MAX])
{
    struct zeromq_client *client = self;
    (void)zmq_msg_init(&client->last);
    client->hot_count = 0;
    client->context = net_replace_epoll(client->epoll_fd) ? zeromq_context_new() : NULL;
    bool connected = client->context != NULL;
    for (uint32_t i = 0; i < client->slot_end && connected; i++) {
        kv_buffer_close(&client->slots[i].early);
        client->slots[i] = (struct zeromq_client_slot){0};
        connected =
            endpoints[i] == NULL || zeromq_client_connect(client, i, endpoints[i]) == STATUS_OK;
    }
    return connected;
}

/* Returns whether the slot has an address; the frames that waited for it are then queued. */
static bool zeromq_client_advance(struct zeromq_client_slot *slot)
{
    if (!zeromq_dialer_advance(&slot->dialer, slot->socket)) {
        return false;
    }
    for (const uint8_t *next = slot->early.data; slot->early_count > 0; slot->early_count--) {
        size_t size;
        memcpy(&size, next, sizeof size);
        (void)zeromq_socket_send(slot->socket, next + sizeof size, size, 0);
        next += sizeof size + size;
    }
    kv_buffer_close(&slot->early);
    return true;
}

static bool zeromq_client_hold(struct zeromq_client_slot *slot, kv_slice frame)
{
    if (slot->early_count == NET_QUEUE_FRAMES_MAX || slot->early.size >= NET_PEER_BYTES_MAX) {
        return false;
    }
    kv_buffer_append(&slot->early, &frame.size, sizeof frame.size);
    kv_buffer_append(&slot->early, frame.data, frame.size);
    slot->early_count++;
    return true;
}

static bool zeromq_client_send(void *self, uint32_t index, kv_slice frame)
{
    struct zeromq_client *client = self;
    struct zeromq_client_slot *slot = &client->slots[index];
    zeromq_dialer_maybe_look_up(&slot->dialer);
    if (!zeromq_client_advance(slot)) {
        return zeromq_client_hold(slot, frame);
    }
    const int sent = zeromq_socket_send(slot->socket, frame.data, frame.size, 0);
    zeromq_client_set_hot(client, slot,
                          true); /* sending may have swallowed the signal of a frame that came */
    return sent == 0;
}

/* Mark the slots whose descriptors are readable. */
static void zeromq_client_look(struct zeromq_client *client)
{
    struct epoll_event events[NET_EPOLL_EVENTS_MAX];
    const int count = epoll_wait(client->epoll_fd, events, NET_EPOLL_EVENTS_MAX, 0);
    for (int i = 0; i < count; i++) {
        struct zeromq_client_slot *slot = &client->slots[events[i].data.u32];
        (void)zeromq_client_advance(slot);
        zeromq_client_set_hot(client, slot, true);
    }
}

/* A frame of one part from the slot, into client->last. False: there is none, the slot is cold
 * now. */
static bool zeromq_client_take(struct zeromq_client *client, struct zeromq_client_slot *slot)
{
    while (zeromq_socket_receive(slot->socket, &client->last) == 0) {
        slot->dialer.is_alive = true;
        if (!zmq_msg_more(&client->last)) {
            return true;
        }
        zeromq_socket_skip_parts(slot->socket, &client->last);
    }
    zeromq_client_set_hot(client, slot, false);
    return false;
}

/* A frame from one of the hot slots, each asked at most once. */
static bool zeromq_client_take_any(struct zeromq_client *client, uint32_t *ret_slot)
{
    for (uint32_t i = 0; i < client->slot_end && client->hot_count > 0; i++) {
        const uint32_t index = (client->turn + i) % client->slot_end;
        if (client->slots[index].hot && zeromq_client_take(client, &client->slots[index])) {
            client->turn = index + 1;
            *ret_slot = index;
            return true;
        }
    }
    return false;
}

static bool zeromq_client_receive(void *self, uint32_t *ret_slot, kv_slice *ret_frame)
{
    struct zeromq_client *client = self;
    if (!zeromq_client_take_any(client, ret_slot)) {
        zeromq_client_look(client);
        if (!zeromq_client_take_any(client, ret_slot)) {
            return false;
        }
    }
    *ret_frame = kv_slice_of(zmq_msg_data(&client->last), zmq_msg_size(&client->last));
    return true;
}

/* Cool the hot slots from which nothing can be received. True: one remains. */
static bool zeromq_client_readable(struct zeromq_client *client)
{
    for (uint32_t i = 0; i < client->slot_end && client->hot_count > 0; i++) {
        struct zeromq_client_slot *slot = &client->slots[i];
        if (slot->hot) {
            if (zeromq_socket_readable(slot->socket)) {
                return true;
            }
            zeromq_client_set_hot(client, slot, false);
        }
    }
    return false;
}

static void zeromq_client_wait(void *self, uint64_t timeout_us)
{
    struct zeromq_client *client = self;
    struct pollfd descriptor = {.fd = client->epoll_fd, .events = POLLIN};
    const uint64_t until = kv_monotonic_us() + timeout_us;
    while (!zeromq_client_readable(client)) {
        const uint64_t now = kv_monotonic_us();
        const struct timespec rest = net_timespec(until > now ? until - now : 0);
        if (ppoll(&descriptor, 1, &rest, NULL) <= 0) {
            return;
        }
        zeromq_client_look(client);
    }
}

static int zeromq_client_fd(void *self)
{
    struct zeromq_client *client = self;
    return client->epoll_fd;
}

const struct net_client_transport zeromq_client_transport = {
    .open = zeromq_client_open,
    .reopen = zeromq_client_reopen,
    .close = zeromq_client_close,
    .connect = zeromq_client_connect,
    .disconnect = zeromq_client_disconnect,
    .send = zeromq_client_send,
    .receive = zeromq_client_receive,
    .wait = zeromq_client_wait,
    .fd = zeromq_client_fd,
};
