/* SPDX-License-Identifier: Apache-2.0 */
/* zeromq_dialer: connects a DEALER to an endpoint whose host may be a name.
 *
 * libzmq resolves names on its I/O thread, where one silent name server would stop every
 * connection. So it is given only addresses. A name is looked up again while frames are sent to it
 * without a sign of life, because its node may have moved. */
#include <poll.h>
#include <string.h>
#include <sys/epoll.h>

#include "multicast/net/zeromq/zeromq_internal.h"

/* Between two lookups of a name: as often as libzmq tries a dead address. */
#define LOOKUP_PAUSE_US (NET_RECONNECT_MS_MAX * NET_US_PER_MS)

void zeromq_dialer_close(struct zeromq_dialer *dialer)
{
    if (dialer->lookup != NULL && dialer->epoll_fd >= 0) {
        (void)epoll_ctl(dialer->epoll_fd, EPOLL_CTL_DEL, names_lookup_fd(dialer->lookup), NULL);
    }
    names_lookup_destroy(&dialer->lookup);
}

void zeromq_dialer_maybe_look_up(struct zeromq_dialer *dialer)
{
    if (!dialer->has_name || dialer->lookup != NULL || kv_monotonic_us() < dialer->next_us) {
        return;
    }
    dialer->next_us = kv_monotonic_us() + LOOKUP_PAUSE_US;
    dialer->lookup = dialer->is_alive ? NULL : names_lookup_new(&dialer->name);
    dialer->is_alive = false;
    if (dialer->lookup != NULL && dialer->epoll_fd >= 0) {
        struct epoll_event event = {.events = EPOLLIN, .data.u32 = dialer->slot};
        /* If this fails, the next send finds the answer. */
        (void)epoll_ctl(dialer->epoll_fd, EPOLL_CTL_ADD, names_lookup_fd(dialer->lookup), &event);
    }
}

int zeromq_dialer_connect(struct zeromq_dialer *dialer, void *socket, const char *endpoint)
{
    struct names_addresses numeric;
    dialer->has_name = names_parse(endpoint, &dialer->name) && dialer->name.port != 0 &&
                       !names_numeric(&dialer->name, &numeric);
    zeromq_dialer_maybe_look_up(dialer);
    return dialer->has_name ? 0 : zeromq_socket_attach(socket, zmq_connect, endpoint);
}

static void connect_to(struct zeromq_dialer *dialer, void *socket,
                       const union names_address *address)
{
    struct names_endpoint endpoint;
    char text[NAMES_ENDPOINT_BYTES] = "";
    if (!names_of_address(address, &endpoint)) {
        return;
    }
    names_format(&endpoint, text);
    if (strcmp(text, dialer->address) == 0 ||
        zeromq_socket_attach(socket, zmq_connect, text) != 0) {
        return;
    }
    if (dialer->address[0] != '\0') {
        (void)zeromq_socket_attach(socket, zmq_disconnect, dialer->address);
    }
    memcpy(dialer->address, text, sizeof text);
}

bool zeromq_dialer_advance(struct zeromq_dialer *dialer, void *socket)
{
    if (dialer->lookup != NULL &&
        poll(&(struct pollfd){.fd = names_lookup_fd(dialer->lookup), .events = POLLIN}, 1, 0) > 0) {
        struct names_addresses found = {0};
        (void)names_lookup_answer(dialer->lookup, &found); /* after a failure the address stays */
        zeromq_dialer_close(dialer);
        for (uint32_t i = 0; i < found.count && !dialer->is_alive; i++) {
            if (found.at[i].any.sa_family == AF_INET) { /* see zeromq_socket_attach */
                connect_to(dialer, socket, &found.at[i]);
                break;
            }
        }
    }
    return !dialer->has_name || dialer->address[0] != '\0';
}
