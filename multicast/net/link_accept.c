/* SPDX-License-Identifier: Apache-2.0 */
/* link_accept: listening, and what the operator hears of those who were turned away. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>

#include "multicast/net/link_internal.h"

/* Connections accepted at one look: those that are there already are served in between. */
#define ACCEPTS_MAX 32

/* Descriptors that no client gets: the node must still open its files and reach its peers. */
#define DESCRIPTORS_SPARE 64

/* How long accepting pauses when there are none left; connections wait in the backlog. */
#define ACCEPT_PAUSE_US 100000

/* One line for each address in this time. */
#define STRANGER_QUIET_US (60 * NET_US_PER_S)

/* Bytes of such a line: a host and a sentence. */
#define LINE_BYTES (NAMES_HOST_BYTES + 128)

int link_set_listen(struct link_set *set, const union names_address *address)
{
    static const int yes = 1;
    static const int no = 0;
    KV_ASSERT(set->listener_count < NAMES_ADDRESSES_MAX);
    const int fd = socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -1;
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof no);
    struct names_endpoint bound;
    if (bind(fd, &address->any, sizeof *address) != 0 || listen(fd, NET_BACKLOG) != 0 ||
        !names_of_socket(fd, false /* other_side */, &bound) ||
        !link_set_add(set, fd, EPOLLIN, set->listener_count)) {
        const int error = errno;
        (void)close(fd);
        errno = error;
        return -1;
    }
    set->listeners[set->listener_count++] = fd;
    return bound.port;
}

static void report_once(struct link_set *set, const char *host, const char *line)
{
    struct link_stranger *place = NULL;
    for (size_t i = 0; i < LINK_STRANGERS_MAX; i++) {
        struct link_stranger *stranger = &set->strangers[i];
        if (stranger->quiet_until_us <= set->now_us) {
            place = stranger;
        } else if (strncmp(stranger->host, host, sizeof stranger->host - 1) == 0) {
            return;
        }
    }
    if (place != NULL && set->settings.report != NULL) {
        (void)snprintf(place->host, sizeof place->host, "%.*s", (int)sizeof place->host - 1, host);
        place->quiet_until_us = set->now_us + STRANGER_QUIET_US;
        set->settings.report(line, set->settings.report_context);
    }
}

void link_report_stranger(const struct link *link, const char *why)
{
    struct names_endpoint from;
    char line[LINE_BYTES];
    if (link->target == NULL && names_of_socket(link->fd, true /* other_side */, &from)) {
        (void)snprintf(line, sizeof line, "a connection from %s %s -> closed", from.host, why);
        report_once(link->set, from.host, line);
    }
}

static void watch_listeners(struct link_set *set, uint32_t events)
{
    for (uint32_t i = 0; i < set->listener_count; i++) {
        struct epoll_event event = {.events = events, .data.u64 = i};
        (void)epoll_ctl(set->epoll_fd, EPOLL_CTL_MOD, set->listeners[i], &event);
    }
}

/* A new descriptor has the lowest free number, so that tells how many the whole process uses. */
static bool has_descriptors(int any)
{
    struct rlimit limit;
    const int next = fcntl(any, F_DUPFD_CLOEXEC, 0);
    if (next < 0) {
        return false;
    }
    (void)close(next);
    return getrlimit(RLIMIT_NOFILE, &limit) != 0 ||
           (rlim_t)next < limit.rlim_cur - net_min(DESCRIPTORS_SPARE, limit.rlim_cur / 4);
}

static void pause_accepting(struct link_set *set)
{
    watch_listeners(set, 0);
    set->accept_us = set->now_us + ACCEPT_PAUSE_US;
    link_set_wake_at(set, set->accept_us);
    report_once(set, "" /* host */, "out of descriptors (ulimit -n) -> new connections wait");
}

void link_accept(struct link_set *set, int listener)
{
    for (uint32_t i = 0; i < ACCEPTS_MAX; i++) {
        if (!has_descriptors(listener)) {
            pause_accepting(set);
            return;
        }
        const int fd = accept4(listener, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0) {
            if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM) {
                pause_accepting(set);
            }
            return;
        }
        link_adopt(set, fd);
    }
}

void link_accept_on_time(struct link_set *set)
{
    if (set->accept_us > set->now_us) {
        link_set_wake_at(set, set->accept_us);
    } else if (set->accept_us != 0) {
        set->accept_us = 0;
        watch_listeners(set, EPOLLIN);
    }
}
