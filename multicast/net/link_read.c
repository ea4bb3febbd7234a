/* SPDX-License-Identifier: Apache-2.0 */
/* link_read: from sockets to frames.
 *
 * 1. The epoll tells of changes only, so a link stays ready until a read was short. Ready links
 *    take turns, one read each. Those of peers go first: a late heartbeat costs an election, and
 *    the protocols bound what a peer sends.
 * 2. All read into one buffer, and frames are handed out of it. The rest of an unfinished frame is
 *    read straight into that frame's memory.
 * 3. A client gets that memory for the whole frame or waits for it, so those who have it can always
 *    finish. One who has it and stalls is cut when others wait. */
#include <errno.h>
#include <sys/socket.h>

#include "multicast/net/link_internal.h"

/* Reads between two looks at the epoll, and in one receive that finds no frame: a link that never
 * runs dry keeps neither other links nor the caller from their turn. */
#define READS_MAX 64

/* The interval between checks for stalled frames while others wait for memory. */
#define STALL_LOOK_US 100000

static struct link_list *list_of(const struct link *link)
{
    switch (link->input) {
    case LINK_INPUT_READY:
        return &link->set->ready;
    case LINK_INPUT_PARKED:
        return &link->set->parked;
    case LINK_INPUT_QUEUED:
        return &link->set->queued;
    case LINK_INPUT_NONE:
    case LINK_INPUT_HELD:
        break;
    }
    return NULL;
}

void link_note_input(struct link *link, enum link_input input)
{
    struct link_list *list = list_of(link);
    if (list != NULL) {
        TAILQ_REMOVE(list, link, by_input);
    }
    link->input = input;
    list = list_of(link);
    if (input == LINK_INPUT_READY && link->trusted) {
        TAILQ_INSERT_HEAD(list, link, by_input);
    } else if (list != NULL) {
        TAILQ_INSERT_TAIL(list, link, by_input);
    }
}

static bool reserve(struct link *link)
{
    struct link_set *set = link->set;
    if (set->unfinished_bytes + link->reader.size > set->settings.unfinished_bytes_max) {
        return false;
    }
    link->reserved = link->reader.size;
    link->read_us = set->now_us; /* the time that it waited is not held against it */
    set->unfinished_bytes += link->reserved;
    return true;
}

static void release(struct link *link)
{
    struct link_set *set = link->set;
    set->unfinished_bytes -= link->reserved;
    link->reserved = 0;
    while (!TAILQ_EMPTY(&set->parked) && reserve(TAILQ_FIRST(&set->parked))) {
        link_note_input(TAILQ_FIRST(&set->parked), LINK_INPUT_READY);
    }
}

void link_forget_input(struct link *link)
{
    if (link->set->reading == link) {
        link->set->reading = NULL;
    }
    pump_socket_destroy(&link->ahead);
    link_note_input(link, LINK_INPUT_NONE);
    release(link);
    zmtp_reader_close(&link->reader);
    link->unfinished_us = 0;
}

void link_cut_stalled(struct link_set *set)
{
    for (uint32_t i = 0; i < set->link_count && !TAILQ_EMPTY(&set->parked); i++) {
        struct link *link = set->links[i];
        if (link->reserved > 0 && link->input != LINK_INPUT_READY &&
            set->now_us - link->read_us >= set->settings.patience_us) {
            link_report_stranger(link,
                                 "stalled in the middle of a frame while others were waiting");
            link_close(link);
        }
    }
    if (!TAILQ_EMPTY(&set->parked)) {
        link_set_wake_at(set, set->now_us + STALL_LOOK_US);
    }
}

bool link_is_backed_up(const struct link *link)
{
    return link->output.bytes > link->set->settings.answer_bytes_max;
}

/* The bounds on clients. A frame that is no larger than one read is as cheap to finish as to
 * park. */
static bool may_read(struct link *link)
{
    struct link_set *set = link->set;
    if (link->target != NULL || link->trusted) {
        return true;
    }
    if (link_is_backed_up(link)) {
        link_note_input(link, LINK_INPUT_HELD);
        return false;
    }
    const bool needs_memory = zmtp_missing(&link->reader) > 0 &&
                              link->reader.size > LINK_READ_BYTES && link->reserved == 0;
    if (needs_memory && !(TAILQ_EMPTY(&set->parked) && reserve(link))) {
        link_note_input(link, LINK_INPUT_PARKED);
        link_set_wake_at(set, set->now_us + STALL_LOOK_US);
        return false;
    }
    return true;
}

static ssize_t read_socket(struct link *link, size_t missing)
{
    if (missing == 0) {
        return recv(link->fd, link->set->buffer, LINK_READ_BYTES, 0);
    }
    struct iovec parts[] = {{zmtp_room(&link->reader), missing},
                            {link->set->buffer, LINK_READ_BYTES}};
    return recvmsg(link->fd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2}, 0);
}

static const char broken_tls[] = "closed TLS, or its data was altered in transit";

/* These bytes were not read straight into the memory of an unfinished frame. */
static void set_input(struct link *link, kv_slice input)
{
    link->set->input = input;
    if (zmtp_missing(&link->reader) > 0) {
        (void)zmtp_room(&link->reader); /* all at once, not piece by piece */
    }
}

static void decrypt(struct link *link)
{
    struct link_set *set = link->set;
    const ssize_t size = tls_open(link->tls, set->input, set->opened);
    if (size < 0) {
        link_fail(link, broken_tls);
        return;
    }
    set_input(link, kv_slice_of(set->opened, (size_t)size));
}

/* A link that was taken back stays ready, because its socket is read next. */
static void collect(struct link *link)
{
    kv_slice input;
    const ssize_t size = pump_receive(link->lent != NULL ? link->lent : link->ahead, &input);
    if (size == 0 || (size < 0 && errno != EAGAIN)) {
        link_fail(link, size < 0 && errno == EPROTO
                            ? broken_tls
                            : link_error_text(size == 0 ? ECONNRESET : errno));
        return;
    }
    link_note_input(link, link->lent != NULL ? LINK_INPUT_NONE : LINK_INPUT_READY);
    if (size < 0) {
        pump_socket_destroy(&link->ahead);
        return;
    }
    link->set->reading = link;
    link->read_us = link->set->now_us;
    set_input(link, input);
}

static void read_once(struct link *link)
{
    struct link_set *set = link->set;
    if (set->pumps != NULL) {
        link_follow_crowd(link);
        if (link->lent != NULL || link->ahead != NULL) {
            collect(link);
            return;
        }
    }
    const size_t missing = link->tls == NULL ? zmtp_missing(&link->reader) : 0;
    const ssize_t size = read_socket(link, missing);
    if (size < 0 && (errno == EAGAIN || errno == EINTR)) {
        link_note_input(link, errno == EINTR ? LINK_INPUT_READY : LINK_INPUT_NONE);
        return;
    }
    if (size <= 0) {
        link_fail(link, link_error_text(size == 0 ? ECONNRESET : errno));
        return;
    }
    const size_t filled = net_min((size_t)size, missing);
    zmtp_filled(&link->reader, filled);
    set->reading = link;
    set->input = kv_slice_of(set->buffer, (size_t)size - filled);
    link->read_us = set->now_us;
    const bool more = set->input.size == LINK_READ_BYTES || link->hung_up;
    link_note_input(link, more ? LINK_INPUT_READY : LINK_INPUT_NONE);
    if (link->tls != NULL) {
        decrypt(link);
    }
}

static void end_reading(struct link *link)
{
    link->set->reading = NULL;
    if (zmtp_missing(&link->reader) == 0) {
        link->unfinished_us = 0;
    } else if (link->unfinished_us == 0) {
        link->unfinished_us = link->read_us;
    }
}

/* Handle the next thing in what was read; true: it is a frame. */
static bool take_next(struct link *link, kv_slice *ret_frame)
{
    struct link_set *set = link->set;
    const struct zmtp_event event = zmtp_read(&link->reader, &set->input);
    uint8_t pong[ZMTP_PONG_BYTES_MAX];
    kv_free(set->handed);
    set->handed = event.memory;
    switch (event.kind) {
    case ZMTP_FRAME:
        release(link);
        *ret_frame = event.bytes;
        return true;
    case ZMTP_NOTHING:
        end_reading(link);
        break;
    case ZMTP_READY:
        link_on_ready(link);
        break;
    case ZMTP_PING:
        (void)link_write(link, LINK_PROMPT, zmtp_pong(event.bytes, pong), kv_slice_of(NULL, 0));
        break;
    case ZMTP_PASSED:
        if (set->settings.dropped_in != NULL) {
            ++*set->settings.dropped_in;
        }
        break;
    case ZMTP_UNWANTED:
    case ZMTP_BROKEN:
        link_report_stranger(link, event.why);
        if (event.kind == ZMTP_UNWANTED && link->tls == NULL) {
            (void)send(link->fd, zmtp_refusal().data, zmtp_refusal().size, MSG_NOSIGNAL);
        }
        link_fail(link, event.why);
        break;
    }
    return false;
}

struct link *link_set_receive(struct link_set *set, kv_slice *ret_frame)
{
    for (uint32_t reads = 0;; reads++) {
        while (set->reading != NULL) {
            if (take_next(set->reading, ret_frame)) {
                return set->reading;
            }
        }
        if (!set->looked || set->reads >= READS_MAX) {
            link_set_look(set);
        }
        struct link *link = TAILQ_FIRST(&set->ready);
        if (link == NULL) {
            break;
        }
        if (reads == READS_MAX) {
            link_set_wake_at(set,
                             set->now_us); /* a foreign loop has only the descriptor to tell it */
            break;
        }
        if (link->state == LINK_SHAKE) {
            link_shake(link);
        } else if (may_read(link)) {
            set->reads++;
            read_once(link);
        }
    }
    set->looked = false;
    return NULL;
}

void link_set_look_again(struct link_set *set)
{
    set->looked = false;
}

bool link_is_arriving(const struct link *link)
{
    return link->unfinished_us != 0 &&
           kv_monotonic_us() - link->unfinished_us >= NET_BEHIND_US / 2 &&
           kv_monotonic_us() - link->read_us < LINK_STALL_US;
}
