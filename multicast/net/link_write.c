/* SPDX-License-Identifier: Apache-2.0 */
/* link_write: from frames to sockets.
 *
 * 1. If nothing waits, head and body leave by one system call. What the kernel does not take is
 *    copied into a queue, and written on when the epoll tells of room.
 * 2. A frame that has begun to leave is finished first; then prompt ones go before bulk.
 * 3. Bytes have left when the other host has confirmed them: on a slow link the kernel alone holds
 *    seconds of them. */
#include <errno.h>
#include <linux/sockios.h>
#include <poll.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "multicast/net/link_internal.h"

/* Frames of one system call: with more of them its own cost no longer counts. */
#define WRITE_FRAMES_MAX 64

/* Fewer unconfirmed bytes say nothing of a link's speed: so a small request to a host that has
 * vanished is sent elsewhere without delay. */
#define BEHIND_BYTES_MIN 2048

/* A set that was not looked at for so long may have missed that the other side has closed, as a
 * libzmq with heartbeats does when its PINGs are not answered. */
#define REST_US 500000

static void push(struct link_queue *queue, struct link_frame *frame)
{
    frame->next = NULL;
    *(queue->first == NULL ? &queue->first : &queue->last->next) = frame;
    queue->last = frame;
}

static struct link_frame *pop(struct link_output *output)
{
    for (size_t priority = 0; priority < LINK_PRIORITIES; priority++) {
        struct link_frame *frame = output->queues[priority].first;
        if (frame != NULL) {
            output->queues[priority].first = frame->next;
            return frame;
        }
    }
    KV_UNREACHABLE();
}

static void free_frame(struct link *link, struct link_frame *frame)
{
    const bool was_full = link->output.bytes > NET_FULL_BYTES;
    link->output.frames--;
    link->output.bytes -= sizeof *frame + frame->size;
    link->set->waiting_bytes -= sizeof *frame + frame->size;
    link->set->relieved = link->set->relieved || (was_full && link->output.bytes <= NET_FULL_BYTES);
    kv_free(frame);
}

void link_forget_output(struct link *link)
{
    while (link->output.frames > 0) {
        free_frame(link, pop(&link->output));
    }
    link->output = (struct link_output){0};
}

ssize_t link_send_parts(const struct link *link, struct iovec *parts, size_t count)
{
    const struct msghdr message = {.msg_iov = parts, .msg_iovlen = count};
    ssize_t size;
    do {
        size = link->tls != NULL ? tls_send(link->tls, parts, count)
                                 : sendmsg(link->fd, &message, MSG_NOSIGNAL);
    } while (size < 0 && errno == EINTR);
    return size;
}

/* Bytes that the kernel has taken; -1: the link has failed. */
static ssize_t write_socket(struct link *link, struct iovec *parts, size_t count)
{
    KV_ASSERT(link->lent == NULL); /* [IO1] Only one thread writes. */
    const ssize_t size = link_send_parts(link, parts, count);
    if (size >= 0) {
        link->output.written += (size_t)size;
        return size;
    }
    if (errno == EAGAIN) {
        return 0;
    }
    link_fail(link, link_error_text(errno));
    return -1;
}

/* One system call; returns whether the kernel took all that it was offered. */
static bool write_queues(struct link *link)
{
    struct link_output *output = &link->output;
    struct iovec parts[WRITE_FRAMES_MAX];
    size_t count = 0;
    size_t offered = 0;
    for (size_t priority = 0; priority < LINK_PRIORITIES; priority++) {
        for (struct link_frame *frame = output->queues[priority].first;
             frame != NULL && count < WRITE_FRAMES_MAX; frame = frame->next) {
            parts[count++] = (struct iovec){frame->bytes + frame->sent, frame->size - frame->sent};
            offered += frame->size - frame->sent;
        }
    }
    const ssize_t taken = write_socket(link, parts, count);
    for (size_t left = taken > 0 ? (size_t)taken : 0; left > 0;) {
        struct link_frame *frame = pop(output);
        const size_t size = net_min(left, frame->size - frame->sent);
        frame->sent += size;
        left -= size;
        if (frame->sent == frame->size) {
            free_frame(link, frame);
        } else {
            push(&output->queues[LINK_BEGUN], frame);
        }
    }
    return taken == (ssize_t)offered;
}

void link_write_on(struct link *link)
{
    bool room = link->tls == NULL || write_socket(link, &(struct iovec){0}, 0) == 0;
    while (room && link->output.frames > 0) {
        room = write_queues(link);
    }
    if (link->input == LINK_INPUT_HELD &&
        link->output.bytes <= link->set->settings.answer_bytes_max) {
        link_note_input(link, LINK_INPUT_READY);
    }
}

/* Keep all but the first `sent` bytes of head and body. */
static void keep(struct link *link, enum link_priority priority, const struct iovec parts[2],
                 size_t sent)
{
    struct link_frame *frame = kv_alloc(sizeof *frame + parts[0].iov_len + parts[1].iov_len - sent);
    *frame = (struct link_frame){0};
    push(&link->output.queues[sent > 0 ? LINK_BEGUN : priority], frame);
    for (size_t i = 0; i < 2; i++) {
        const size_t gone = net_min(sent, parts[i].iov_len);
        if (gone < parts[i].iov_len) {
            memcpy(frame->bytes + frame->size, (uint8_t *)parts[i].iov_base + gone,
                   parts[i].iov_len - gone);
            frame->size += parts[i].iov_len - gone;
        }
        sent -= gone;
    }
    link->output.frames++;
    link->output.bytes += sizeof *frame + frame->size;
    link->set->waiting_bytes += sizeof *frame + frame->size;
}

/* Some of these frames may have begun to leave, so nothing may overtake them. */
void link_keep_unsent(struct link *link, kv_slice bytes)
{
    if (bytes.size > 0) {
        link->output.written -= bytes.size;
        keep(link, LINK_BEGUN, (struct iovec[]){{(void *)bytes.data, bytes.size}, {0}}, 0);
    }
}

/* Return true if an I/O thread has taken the frame. Otherwise the link is not lent. */
static bool hand_over(struct link *link, const struct iovec parts[2])
{
    const size_t size = parts[0].iov_len + parts[1].iov_len;
    link_follow_crowd(link);
    if (link->lent == NULL || !pump_send(link->lent, parts, 2)) {
        link_take_back(link);
        return false;
    }
    link->output.given += size;
    link->output.written += size;
    return true;
}

/* Ask for this before the kernel is asked, so that no byte counts as sent too early. */
static uint64_t bytes_given_to_kernel(const struct link *link)
{
    return link->output.written - (link->lent == NULL ? 0 : pump_unsent(link->lent));
}

static void cut_fullest(struct link_set *set)
{
    static const char why[] = "is not reading what is sent to it";
    struct link *fullest = set->links[0];
    for (uint32_t i = 1; i < set->link_count; i++) {
        fullest = set->links[i]->output.bytes > fullest->output.bytes ? set->links[i] : fullest;
    }
    link_report_stranger(fullest, why);
    link_forget_output(fullest);
    link_fail(fullest, why);
}

void link_set_keep_limit(struct link_set *set)
{
    while (set->waiting_bytes > set->settings.waiting_bytes_max) {
        cut_fullest(set);
    }
}

bool link_write(struct link *link, enum link_priority priority, kv_slice head, kv_slice body)
{
    struct link_set *set = link->set;
    const size_t size = head.size + body.size;
    if (link->output.bytes + size >
        (link->target != NULL ? set->settings.made_bytes_max : set->settings.accepted_bytes_max)) {
        return false;
    }
    struct iovec parts[2] = {{(void *)head.data, head.size}, {(void *)body.data, body.size}};
    if (set->pumps != NULL && hand_over(link, parts)) {
        return true;
    }
    const bool at_once = link->state == LINK_OPEN && link->output.frames == 0;
    const ssize_t sent = at_once ? write_socket(link, parts, 2) : 0;
    if (sent < 0) {
        return false;
    }
    link->output.given += size;
    if ((size_t)sent == size) {
        return true;
    }
    keep(link, priority, parts, (size_t)sent);
    link_set_keep_limit(set);
    return link->output.frames > 0;
}

/* Two counts tell how old bytes are, so that frames which leave at once need no record. */
static void note_time(struct link_output *output, uint64_t now_us)
{
    const uint64_t period = now_us / (NET_BEHIND_US / 2);
    if (period != output->period) {
        output->given_before[1] =
            period == output->period + 1 ? output->given_before[0] : output->given;
        output->given_before[0] = output->given;
        output->period = period;
    }
}

/* A frame into a connection that is closed already would cost its sender a time-out. */
static void renew_if_closed(struct link *link)
{
    struct pollfd descriptor = {.fd = link->fd, .events = POLLRDHUP};
    if (link->target != NULL && poll(&descriptor, 1, 0) > 0) {
        link_fail(link, link_error_text(ECONNRESET));
        link_hurry(link);
    }
}

bool link_send(struct link *link, enum net_priority priority, kv_slice frame)
{
    const uint64_t now_us = kv_monotonic_us();
    if (link->state == LINK_OPEN && now_us - link->set->now_us >= REST_US) {
        renew_if_closed(link);
    }
    if (link->state != LINK_OPEN &&
        (!link->set->settings.keeps_frames || link->output.frames >= NET_QUEUE_FRAMES_MAX)) {
        return false;
    }
    uint8_t head[ZMTP_HEAD_BYTES_MAX];
    note_time(&link->output, now_us);
    return link_write(link, priority == NET_BULK ? LINK_BULK : LINK_PROMPT,
                      zmtp_head(frame.size, link->reader.delimited, head), frame);
}

size_t link_waiting(const struct link *link)
{
    return link->output.bytes;
}

/* The kernel is asked only when the bytes since the last question could be too many. */
bool link_is_congested(struct link *link)
{
    struct link_output *output = &link->output;
    int unsent = 0;
    if (output->given - output->pace.left <= NET_CONGESTED_BYTES) {
        return false;
    }
    net_pace_note_time(&output->pace, link->set->now_us);
    if (net_pace_is_exceeded(&output->pace, output->given) && link->state == LINK_OPEN) {
        const uint64_t written = bytes_given_to_kernel(link);
        /* If the kernel does not tell, as under gVisor, all that it has accepted counts as sent. */
        (void)ioctl(link->fd, SIOCOUTQNSD, &unsent);
        if (written > output->pace.left + (uint64_t)unsent) {
            output->pace.left = written - (uint64_t)unsent;
        }
    }
    /* A client may collect its answers later. That says nothing about its link. */
    return link_is_backed_up(link) || (net_pace_is_exceeded(&output->pace, output->given) &&
                                       (link->target != NULL || !link_receiver_is_full(link)));
}

static bool has_old_bytes(const struct link_output *output)
{
    return output->given_before[1] >= output->confirmed + BEHIND_BYTES_MIN;
}

bool link_is_behind(struct link *link)
{
    struct link_output *output = &link->output;
    const uint64_t now_us = kv_monotonic_us();
    const uint64_t written = bytes_given_to_kernel(link);
    int unconfirmed = 0;
    note_time(output, now_us);
    if (link->state != LINK_OPEN || !has_old_bytes(output) ||
        ioctl(link->fd, SIOCOUTQ, &unconfirmed) != 0) {
        return false;
    }
    if (written > output->confirmed + (uint64_t)unconfirmed) {
        output->confirmed = written - (uint64_t)unconfirmed;
        output->confirmed_us = now_us;
    }
    return has_old_bytes(output) && now_us - output->confirmed_us < LINK_STALL_US;
}
