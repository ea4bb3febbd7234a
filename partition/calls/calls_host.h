/* SPDX-License-Identifier: Apache-2.0 */
/* calls_host: where the batches of a node run: never on its own thread, which a procedure could
 * keep. [docs/internals/protocol/calls.md, Q3, Q7, Q8]
 *
 *     calls_seat_add -> queued -> running -> done -> calls_seat_take
 *                          \-> held: its file is missing, or it is set aside; looked at again now
 *                          and then
 *
 * Threads.  The node's. `report` is called on others. */
#ifndef PARTITION_CALLS_CALLS_HOST_H
#define PARTITION_CALLS_CALLS_HOST_H

#include <pthread.h>
#include <stdatomic.h>

#include "partition/calls/calls_batch.h"

/* A batch that has not ended after this time ends the process, with this status. */
#define CALLS_SECONDS      60
#define CALLS_EXIT_ENDLESS 70 /* sysexits EX_SOFTWARE */

struct calls_host;

struct calls_host_settings {
    const char *directory;      /* the operator's; NULL: none */
    const char *data_directory; /* not touched before the first question or batch */
    uint32_t seconds;           /* 0: CALLS_SECONDS */
    bool checks; /* each batch runs twice, and has FAILED if that makes a difference */
    void (*report)(const char *line, void *context);
};

/* The texts are borrowed for its life. No seat is left when it is destroyed. */
struct calls_host *calls_host_new(const struct calls_host_settings *settings);
void calls_host_destroy(struct calls_host **host);

/* Return whether the host has all these procedure files. */
bool calls_host_has(struct calls_host *host, const struct wire_procedures *procedures);

/* False: the command closes a batch that needs a file which the node does not have. */
bool calls_host_can_run(struct calls_host *host, kv_slice command);

/* Lines of the node's status:
 *     problem.procedure_missing=TEXT    one of these two questions has just had the answer no
 *     module.NAME=HASH PROCEDURE...     or 0, and why it cannot be used
 *     module_looks=N                    how often it has looked for those
 *     module_limit=TEXT                 there are more files than it looks at
 *     aside.HASH=CLOCK                  a batch that is set aside, by the XXH3-64 of its tag
 *     calls_alarm=TEXT                  why a batch is held
 *     calls=CALLS REDONE BATCHES...     since the start; batches for each mode */
void calls_host_notes(struct calls_host *host,
                      void (*note)(struct kv_buffer *notes, const char *format, ...),
                      struct kv_buffer *ret);

/* A member's place at the host. */
struct calls_seat {
    struct calls_host *host; /* NULL: it runs no calls */
    pthread_mutex_t latch;
    uint32_t out;     /* batches that have not been taken back */
    atomic_uint done; /* those that have finished */
    atomic_uint held; /* those whose file is missing, or that are set aside */
};

void calls_seat_open(struct calls_seat *seat, struct calls_host *host);
/* All its batches are cancelled: waits for them, and frees them. */
void calls_seat_close(struct calls_seat *seat);

/* Around whatever reads or changes the member's rows; no batch is added or taken in between. */
static inline void calls_seat_enter(struct calls_seat *seat)
{
    if (seat->out > 0) {
        pthread_mutex_lock(&seat->latch);
    }
}
static inline void calls_seat_leave(struct calls_seat *seat)
{
    if (seat->out > 0) {
        pthread_mutex_unlock(&seat->latch);
    }
}

/* [CW2] Return the threads that the seat can count on: an equal share, or all that the others
 * leave. A batch that is held takes none, and so counts as a further thread. */
uint32_t calls_seat_threads(const struct calls_seat *seat);

/* `bell_fd` is an eventfd, and is rung when it is done. */
void calls_seat_add(struct calls_seat *seat, struct calls_batch *batch, int bell_fd);
/* NULL: none is done. */
struct calls_batch *calls_seat_take(struct calls_seat *seat);

#endif
