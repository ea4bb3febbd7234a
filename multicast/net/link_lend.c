/* SPDX-License-Identifier: Apache-2.0 */
/* link_lend: links whose sockets are lent to the I/O threads (pump.h).
 *
 * 1. A lent link is open, and has no queue. So every rule for slow links meets only links that the
 *    loop serves itself.
 * 2. A lent socket stays in the set's epoll, without events. Asking for them again cannot fail, and
 *    reports the socket's present state, so no edge is lost. */
#include <errno.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#include "multicast/net/link_internal.h"

static_assert(2 * PUMP_READ_BYTES <= LINK_READ_BYTES, "a lent link gets no longer turn");

/* ---- On an I/O thread, which uses only the link's descriptor and session ---- */

static ssize_t receive(void *owner, uint8_t *bytes)
{
    const struct link *link = owner;
    if (link->tls == NULL) {
        return recv(link->fd, bytes, PUMP_READ_BYTES, 0);
    }
    uint8_t sealed[PUMP_READ_BYTES - TLS_RECORD_BYTES];
    const ssize_t size = recv(link->fd, sealed, sizeof sealed, 0);
    if (size <= 0) {
        return size;
    }
    const ssize_t opened = tls_open(link->tls, kv_slice_of(sealed, (size_t)size), bytes);
    errno = opened < 0 ? EPROTO : EAGAIN;
    return opened > 0 ? opened : -1;
}

static bool transmit(void *owner, kv_slice *bytes)
{
    const struct link *link = owner;
    const ssize_t size =
        link_send_parts(link, &(struct iovec){(void *)bytes->data, bytes->size}, 1);
    if (size > 0) {
        *bytes = kv_slice_of(bytes->data + size, bytes->size - (size_t)size);
    }
    return bytes->size == 0 && !tls_has_unsent(link->tls);
}

/* ---- On the loop ---- */

void link_set_start_threads(struct link_set *set, uint32_t count)
{
    static const struct pump_calls calls = {.receive = receive, .send = transmit};
    KV_ASSERT(set->pumps == NULL);
    set->pumps = pumps_new(count, &calls);
    if (set->pumps != NULL && !link_set_add(set, pumps_fd(set->pumps), EPOLLIN, LINK_ID_PUMPS)) {
        pumps_destroy(&set->pumps);
    }
    if (set->pumps != NULL) { /* [IO3] The limit on all queues includes the threads. */
        set->settings.waiting_bytes_max -=
            net_min(pumps_bytes_max(), set->settings.waiting_bytes_max / 2);
    }
}

struct pumps *link_set_threads(const struct link_set *set)
{
    return set->pumps;
}

static void ask_for(const struct link *link, uint32_t events)
{
    (void)epoll_ctl(link->set->epoll_fd, EPOLL_CTL_MOD, link->fd,
                    &(struct epoll_event){.events = events, .data.u64 = link_id(link)});
}

static bool may_lend(const struct link *link)
{
    return link->lent == NULL && link->ahead == NULL && link->state == LINK_OPEN &&
           link->output.frames == 0 && !link->hung_up && !tls_has_unsent(link->tls);
}

void link_follow_crowd(struct link *link)
{
    struct link_set *set = link->set;
    const enum pump_advice advice = pumps_advise(set->pumps, &link->mark, set->now_us);
    if (advice == PUMP_TAKE_BACK) {
        link_take_back(link);
    } else if (advice == PUMP_LEND && may_lend(link)) {
        link->lent = pump_lend(set->pumps, link->fd, link);
        if (link->lent != NULL) {
            ask_for(link, EPOLLET);
        }
    }
}

void link_take_back(struct link *link)
{
    if (link->lent == NULL) {
        return;
    }
    KV_ASSERT(link->output.frames == 0 && link->ahead == NULL);
    struct kv_buffer rest = pump_take_back(link->lent);
    link->ahead = link->lent;
    link->lent = NULL;
    link_keep_unsent(link, kv_buffer_slice(&rest));
    kv_buffer_close(&rest);
    ask_for(link, LINK_SOCKET_EVENTS);
    if (link->input == LINK_INPUT_NONE) {
        link_note_input(link, LINK_INPUT_READY);
    }
}

static void on_news(void *owner)
{
    struct link *link = owner;
    if (pump_has_stopped(link->lent)) {
        link_take_back(link);
    } else if (link->input == LINK_INPUT_NONE) {
        link_note_input(link, LINK_INPUT_READY);
    }
}

void link_set_on_news(struct link_set *set)
{
    pumps_visit(set->pumps, on_news);
}
