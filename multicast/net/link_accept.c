/* SPDX-License-Identifier: Apache-2.0 */
/* link_accept: listening, and what the operator hears of those who were turned away. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/resource.h>
#include <unistd.h>
#include <xxhash.h>

#include "multicast/file/resources.h"
#include "multicast/net/link_internal.h"
#include "multicast/net/socket_buffer.h"

/* Connections accepted at one look: those that are there already are served in between. */
#define ACCEPTS_MAX 32

/* Descriptors that no client gets: the node must still open its files and reach its peers. */
#define DESCRIPTORS_SPARE 64

/* Accepting pauses this long when descriptors run out. Connections wait in the backlog. */
#define ACCEPT_PAUSE_US 100000

/* Links expire together, at most this often: that bounds the rate at which they come back. */
#define EXPIRE_US (NET_RECONNECT_MS_MAX * NET_US_PER_MS)

/* Between two looks at the clients' buffers. A node has usually named itself by the first. */
#define FIT_US 100000

/* One line for each address, user and reason in this time. */
#define STRANGER_QUIET_US (60 * KV_US_PER_S)

/* Bytes of such a line: a host and a sentence. */
#define LINE_BYTES (NAMES_HOST_BYTES + 2 * TLS_WHY_BYTES)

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

static void report_once(struct link_set *set, const char *line)
{
    const uint64_t digest = XXH3_64bits(line, strlen(line));
    struct link_stranger *place = NULL;
    for (size_t i = 0; i < LINK_STRANGERS_MAX; i++) {
        struct link_stranger *stranger = &set->strangers[i];
        if (stranger->quiet_until_us <= set->now_us) {
            place = stranger;
        } else if (stranger->digest == digest) {
            return;
        }
    }
    if (place != NULL && set->settings.report != NULL) {
        place->digest = digest;
        place->quiet_until_us = set->now_us + STRANGER_QUIET_US;
        set->settings.report(line, set->settings.report_context);
    }
}

void link_report_refusal(const struct link *link, const char *why, const char *consequence)
{
    static const char *const kinds[] = {
        [KEYS_NOBODY] = "a connection", [KEYS_NODE] = "node ", [KEYS_USER] = "user "};
    struct names_endpoint from;
    char line[LINE_BYTES];
    if (link->target != NULL) {
        return;
    }
    const bool known = names_of_socket(link->fd, true /* other_side */, &from);
    link->set->refused++;
    (void)snprintf(line, sizeof line, "%s%s from %s: %s; %s", kinds[link_who(link)->kind],
                   link_who(link)->name, known ? from.host : "somewhere", why, consequence);
    report_once(link->set, line);
}

void link_report_stranger(const struct link *link, const char *why)
{
    link_report_refusal(link, why, "closed");
}

uint64_t link_set_refused(const struct link_set *set)
{
    return set->refused;
}

static void watch_listeners(struct link_set *set, uint32_t events)
{
    for (uint32_t i = 0; i < set->listener_count; i++) {
        struct epoll_event event = {.events = events, .data.u64 = i};
        (void)epoll_ctl(set->epoll_fd, EPOLL_CTL_MOD, set->listeners[i], &event);
    }
}

/* A new descriptor has the lowest free number, so that tells how many the whole process uses. */
bool link_has_descriptors(int any)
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
    report_once(set, "out of file descriptors, so new connections must wait; raise ulimit -n");
}

static void fit_buffers_soon(struct link_set *set)
{
    if (set->fit_us == 0 && resources_memory_bytes() != 0) {
        set->fit_us = set->now_us + FIT_US;
        link_set_wake_at(set, set->fit_us);
    }
}

/* While any buffer is limited, this repeats: clients leave, and a link may turn out to be a node's.
 * A link in its handshake has sent too little for its buffer to grow. */
static void fit_buffers(struct link_set *set)
{
    struct link *link;
    uint64_t count = 0;
    TAILQ_FOREACH(link, &set->accepted, by_state)
    {
        count += !link->trusted;
    }
    const uint32_t share = socket_buffer_share(resources_memory_bytes(), count);
    TAILQ_FOREACH(link, &set->accepted, by_state)
    {
        socket_buffer_fit(link->fd, link->trusted ? 0 : share, &link->buffer_bytes);
    }
    set->fit_us = 0;
    if (share != 0 || set->greeting_count > 0) {
        fit_buffers_soon(set);
    }
}

void link_accept(struct link_set *set, int listener)
{
    for (uint32_t i = 0; i < ACCEPTS_MAX; i++) {
        if (set->greeting_count > ACCEPTS_MAX && !link_has_descriptors(listener)) {
            link_close(
                TAILQ_FIRST(&set->greeting)); /* those who never finish must not keep others out */
        }
        if (!link_has_descriptors(listener)) {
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
        fit_buffers_soon(set);
    }
}

void link_expire(struct link *link, const char *why)
{
    struct link_set *set = link->set;
    if (!link->expires) {
        link->expires = true;
        link_report_stranger(link, why);
    }
    if (set->expire_us == 0) {
        set->expire_us = set->now_us + EXPIRE_US;
        link_set_wake_at(set, set->expire_us);
    }
}

void link_accept_on_time(struct link_set *set)
{
    if (set->fit_us > set->now_us) {
        link_set_wake_at(set, set->fit_us);
    } else if (set->fit_us != 0) {
        fit_buffers(set);
    }
    if (set->expire_us > set->now_us) {
        link_set_wake_at(set, set->expire_us);
    } else if (set->expire_us != 0) {
        set->expire_us = 0;
        for (uint32_t i = 0; i < set->link_count; i++) {
            if (set->links[i]->expires) {
                link_close(set->links[i]);
            }
        }
    }
    if (set->accept_us > set->now_us) {
        link_set_wake_at(set, set->accept_us);
    } else if (set->accept_us != 0) {
        set->accept_us = 0;
        watch_listeners(set, EPOLLIN);
    }
}
