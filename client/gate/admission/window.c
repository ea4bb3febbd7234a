/* SPDX-License-Identifier: Apache-2.0 */
/* window: see the header. By Little's law, requests take the target time when as many run as are
 * answered within that time. If they take less, each answer makes room for more than itself. */
#include "client/gate/admission/window.h"

#include <stddef.h>
#include <sys/param.h>

#include "multicast/base/assert.h"

/* So much may always run. With two requests, the store works while one answer travels. */
#define RUNNING_BYTES_MIN ((uint64_t)128 * 1024)
#define RUNNING_COUNT_MIN 2

/* The target is at least so many times the quickest answer, which shows distance and slow disks. */
#define TARGET_FACTOR 3

/* Answers must be late for this long, so that the end of one stall does not count as a queue. */
#define LATE_US 125000

/* A window opens when nobody has waited for this long. It also does when nothing has been answered,
 * because then its requests wait for a lock or a failure, and must not keep others out. */
#define OPEN_AFTER_US 2000000

/* A caller that goes after waiting so long has lost patience. One that goes sooner may never have
 * wanted an answer. */
#define WAITED_US 250000

/* For this time afterwards, requests whose callers have gone fill only this part of a window. If
 * that always held, it could shrink the window of a distant store for good. */
#define SPARED_US 10000000
#define GONE_PART 2

/* The newest reply has this part in the average. */
#define REPLY_PARTS 4

void window_init(struct window *window)
{
    *window = (struct window){.least_us = UINT64_MAX, .patience_us = UINT64_MAX};
    TAILQ_INIT(&window->line);
}

static void maybe_open(struct window *window, uint64_t now_us)
{
    if (!TAILQ_EMPTY(&window->line)) {
        window->full_us = now_us;
    }
    if (now_us > window->answered_us + OPEN_AFTER_US ||
        (window->limits && now_us > window->full_us + OPEN_AFTER_US)) {
        window->limits = false;
        window->late_bytes = 0;
    }
}

static bool has_room(const struct window *window)
{
    return !window->limits || window->running_count < RUNNING_COUNT_MIN ||
           window->running_bytes < MAX(window->answered_bytes, RUNNING_BYTES_MIN);
}

static void run(struct window *window, struct window_ticket *ticket)
{
    KV_ASSERT(has_room(window));
    ticket->state = WINDOW_RUNS;
    ticket->bytes += window->reply_bytes;
    window->running_bytes += ticket->bytes;
    window->running_count++;
}

void window_enter(struct window *window, struct window_ticket *ticket, uint64_t request_bytes,
                  uint64_t now_us)
{
    KV_ASSERT(ticket->state == WINDOW_OUTSIDE);
    *ticket =
        (struct window_ticket){.window = window, .bytes = request_bytes, .entered_us = now_us};
    maybe_open(window, now_us);
    /* [GW2] A ticket waits only for a full window. */
    if (TAILQ_EMPTY(&window->line) && has_room(window)) {
        run(window, ticket);
        return;
    }
    ticket->state = WINDOW_WAITS;
    window->full_us = now_us;
    TAILQ_INSERT_TAIL(&window->line, ticket, in_line);
}

void window_backdate(struct window_ticket *ticket, uint64_t since_us)
{
    if (ticket->state == WINDOW_WAITS && ticket->entered_us >= since_us + WAITED_US) {
        TAILQ_REMOVE(&ticket->window->line, ticket, in_line);
        TAILQ_INSERT_HEAD(&ticket->window->line, ticket, in_line);
    }
    ticket->entered_us = since_us;
}

void window_note_gone(struct window_ticket *ticket, uint64_t now_us)
{
    KV_ASSERT(ticket->state != WINDOW_OUTSIDE);
    if (!ticket->gone) {
        ticket->gone = true;
        ticket->window->given_up_us = now_us;
        if (now_us >= ticket->entered_us + WAITED_US) {
            ticket->window->impatient_us = now_us;
        }
    }
}

static void note_answer(struct window *window, uint64_t bytes, const struct window_answer *answer,
                        uint64_t now_us)
{
    maybe_open(window, now_us);
    /* Later estimates of the distance would include the queue, and justify a longer one. */
    window->least_us = MIN(window->least_us, answer->took_us);
    window->patience_us = MIN(window->patience_us, answer->patience_us);
    const uint64_t target_us = MAX(window->patience_us, TARGET_FACTOR * window->least_us);
    const uint64_t gap_us = now_us - MIN(now_us, window->answered_us);
    KV_ASSERT(target_us > 0);
    /* Late answers count less, or those of one large commit would make room for the next one. */
    window->answered_bytes = window->answered_bytes * target_us / (target_us + gap_us) +
                             bytes * target_us / MAX(target_us, answer->took_us);
    window->answered_us += gap_us;
    window->reply_bytes =
        (window->reply_bytes * (REPLY_PARTS - 1) + answer->reply_bytes) / REPLY_PARTS;
    if (answer->took_us <= target_us) {
        window->late_bytes -= MIN(window->late_bytes, bytes);
        return;
    }
    /* A queue gives late answers all the time. A lock gives none for most of its callers' wait. */
    if (now_us - MIN(now_us, window->last_late_us) > answer->took_us / 2) {
        window->late_bytes = 0;
    }
    if (window->late_bytes == 0) {
        window->late_us = now_us;
    }
    window->last_late_us = now_us;
    window->late_bytes += bytes;
    if (!window->limits && now_us >= window->late_us + LATE_US) {
        window->limits = true;
        window->full_us = now_us;
    }
}

void window_leave(struct window_ticket *ticket, const struct window_answer *answer, uint64_t now_us)
{
    struct window *window = ticket->window;
    KV_ASSERT(ticket->state != WINDOW_OUTSIDE);
    if (ticket->state == WINDOW_WAITS) {
        TAILQ_REMOVE(&window->line, ticket, in_line);
    } else {
        /* [GW1] The counts cover the running tickets. */
        KV_ASSERT(window->running_count > 0 && window->running_bytes >= ticket->bytes);
        window->running_bytes -= ticket->bytes;
        window->running_count--;
        /* [GW1] The counts cover the running tickets. */
        KV_ASSERT(window->running_count > 0 || window->running_bytes == 0);
        if (answer != NULL) {
            note_answer(window, ticket->bytes, answer, now_us);
        }
    }
    ticket->state = WINDOW_OUTSIDE;
}

/* [GW3] The line has one ticket for each connection at most, so it is simply searched. */
static struct window_ticket *choose(const struct window *window, uint64_t now_us)
{
    const bool newest = window_is_impatient(window->given_up_us, now_us);
    struct window_ticket *ticket =
        newest ? TAILQ_LAST(&window->line, window_line) : TAILQ_FIRST(&window->line);
    while (ticket != NULL && ticket->gone) {
        ticket = newest ? TAILQ_PREV(ticket, window_line, in_line) : TAILQ_NEXT(ticket, in_line);
    }
    return ticket != NULL ? ticket : TAILQ_FIRST(&window->line);
}

struct window_ticket *window_next(struct window *window, uint64_t now_us)
{
    if (TAILQ_EMPTY(&window->line)) {
        return NULL;
    }
    maybe_open(window, now_us);
    if (!has_room(window)) {
        /* [GW2] A ticket waits only for a full window. */
        KV_ASSERT(window->limits && window->running_count > 0);
        return NULL;
    }
    struct window_ticket *ticket = choose(window, now_us);
    KV_ASSERT(ticket->state == WINDOW_WAITS);
    /* [GW3] A full window would make the next caller wait, and then give up too. */
    if (ticket->gone && window->limits && window->impatient_us != 0 &&
        now_us < window->impatient_us + SPARED_US && window->running_count > 0 &&
        window->running_bytes >= window->answered_bytes / GONE_PART) {
        return NULL;
    }
    TAILQ_REMOVE(&window->line, ticket, in_line);
    run(window, ticket);
    return ticket;
}
