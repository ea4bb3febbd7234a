/* SPDX-License-Identifier: Apache-2.0 */
/* window: keeps the backlog of an overloaded store in the gateway, where a request can still be
 * withdrawn, and decides who goes next. [gate.md]
 *
 * A window covers one user's reads or writes of one class. Normally it is open, and only counts. It
 * begins to limit when answers keep coming late, and then lets the store have as many bytes as that
 * has answered within the target time. One lock or a failed partition gives no answers meanwhile,
 * so neither makes it limit. Many locks that end at different times can.
 *
 * The line is served in order while all callers stay: the oldest would otherwise starve. Once they
 * begin to give up, the newest goes first, because it is the likeliest to wait for its answer.
 *
 * Model.      No I/O, clock or allocation; one thread at a time. After window_leave, and now and
 *             then while a ticket waits, call window_next until it returns NULL.
 * Invariants. GW1 `running_bytes` and `running_count` are those of the tickets that run.
 *             GW2 A ticket waits only while the window limits and is full, behind another, or
 *                 for GW3.
 *             GW3 A ticket whose caller has gone leaves the line after all others. While
 *                 callers lose patience, half of the window counts as full for such a ticket.
 * Ownership.  The caller owns windows and tickets. Both stay in place until the ticket has left.
 *
 * GT56 A user's reads and writes of a class each have a *window*, one for each listener. All
 *      classes of several partitions share theirs.
 *      - Its *target* is the least patience so far (request_class.h), or TARGET_FACTOR times its
 *        quickest answer if that is more.
 *      - The window limits once answers later than the target have outweighed the others, by bytes,
 *        for LATE_US. Then as many bytes may be at the store as were answered within the last
 *        target time, with late answers counting less, and at least RUNNING_COUNT_MIN requests or
 *        RUNNING_BYTES_MIN. A request counts its size and an average reply.
 *      - The window opens again after OPEN_AFTER_US without a wait, or without an answer.
 *      - Blocking pops, calls, operations on or under a lock, pipes, snapshot reads, and all that
 *        follows an HTTP request's first write bypass the window. So do small commands behind
 *        others of their connection, while no window of the user limits.
 * GT57 A window's line has at most one request of each connection; for ZeroMQ, of each socket and
 *      class.
 *      - It is served oldest first, but newest first for WINDOW_IMPATIENT_US after a caller has
 *        given up while the window limits. The same holds for a user's claims of GT23, and for its
 *        connections that wait by GT49.
 *      - An HTTP request whose caller has gone leaves the line.
 *      - The commands of a closed Redis connection still run, but they go last, each until
 *        `--timeout`. That time includes the wait of GT49. For SPARED_US after a caller has left
 *        who had waited for WAITED_US, they fill only half of a window (GONE_PART).
 *
 * Tests. tests/unit/gate/test_window.c, tests/gate/impatient.py */
#ifndef CLIENT_GATE_ADMISSION_WINDOW_H
#define CLIENT_GATE_ADMISSION_WINDOW_H

#include <stdint.h>
#include <sys/queue.h>

/* A line serves its newest caller first for this long after one has given up. */
#define WINDOW_IMPATIENT_US 1000000

enum window_state { WINDOW_OUTSIDE, WINDOW_WAITS, WINDOW_RUNS };

/* Zero is outside. */
struct window_ticket {
    struct window *window;
    enum window_state state;
    bool gone; /* the caller has given up */
    uint64_t entered_us;
    uint64_t bytes; /* the request, and once it runs also the expected reply */
    TAILQ_ENTRY(window_ticket) in_line;
};

struct window {
    TAILQ_HEAD(window_line, window_ticket) line; /* the oldest first */
    bool limits;
    uint32_t running_count;
    uint64_t running_bytes;
    uint64_t answered_bytes; /* within about the last target time */
    uint64_t reply_bytes;    /* a moving average */
    uint64_t late_bytes;     /* by which late answers outweigh prompt ones */
    uint64_t last_late_us;   /* when the last late answer came */
    uint64_t least_us;       /* the shortest time that an answer has taken */
    uint64_t patience_us;    /* the least that an answer has come with */
    /* The last answer, the first of `late_bytes`, the last wait, and the last caller to give up. */
    uint64_t answered_us, late_us, full_us, given_up_us;
    uint64_t impatient_us; /* when a caller last gave up after waiting */
};

struct window_answer {
    uint64_t took_us;     /* at the store */
    uint64_t patience_us; /* the least target time */
    uint64_t reply_bytes;
};

void window_init(struct window *window);

/* The ticket then runs or waits. */
void window_enter(struct window *window, struct window_ticket *ticket, uint64_t request_bytes,
                  uint64_t now_us);

/* A ticket that has just entered had been waiting elsewhere since this time. */
void window_backdate(struct window_ticket *ticket, uint64_t since_us);

/* The caller of a ticket that waits or runs has given up. */
void window_note_gone(struct window_ticket *ticket, uint64_t now_us);

/* `answer` is NULL if the store has given none, or the request has failed. */
void window_leave(struct window_ticket *ticket, const struct window_answer *answer,
                  uint64_t now_us);

/* A ticket that has waited, and runs from now on. NULL: there is none, or no room. */
struct window_ticket *window_next(struct window *window, uint64_t now_us);

/* True while a line serves its newest caller first. A `given_up_us` of 0 means never. */
static inline bool window_is_impatient(uint64_t given_up_us, uint64_t now_us)
{
    return given_up_us != 0 && now_us < given_up_us + WINDOW_IMPATIENT_US;
}

#endif
