/* SPDX-License-Identifier: Apache-2.0 */
/* pipe_requests: the requests of kvctl pipe from their start to their answer, and the count of
 * those that failed.
 *
 * Requests queue for locks as the library's do. When one runs out of time, the oracle is asked
 * whether a lock is why: a read is then LOCKED, and a write, which stays in doubt, names the lock.
 *
 * Threads. That of the client. */
#ifndef KVCTL_PIPE_REQUESTS_H
#define KVCTL_PIPE_REQUESTS_H

#include <sys/queue.h>

#include "client/format/flight.h"
#include "client/kvctl/cli/options.h"

struct pipe_request;

/* Set the first three, and zero the rest. */
struct pipe_requests {
    const struct kvctl_options *options;
    kv_client *client;
    struct kv_buffer *output; /* answers are appended */

    STAILQ_HEAD(, pipe_request) held; /* out of time, until the oracle has told its locks */
    uint32_t held_count;
    bool asking;

    json_t *failures; /* by error: count, the first line numbers, the first text */
    bool any_in_doubt;
};

void pipe_requests_open(struct pipe_requests *requests);

/* Takes the operation and leaves it zeroed. False: the client is busy, and it is untouched. */
bool pipe_requests_start(struct pipe_requests *requests, struct kvctl_operation *operation,
                         uint64_t line);

/* Answer a line that is no request, with the error of the operation. */
void pipe_requests_refuse(struct pipe_requests *requests, const struct kvctl_operation *operation,
                          uint64_t line);

/* After each turn of the client. */
void pipe_requests_turn(struct pipe_requests *requests);

/* Close the client; every request gets its answer. */
void pipe_requests_end(struct pipe_requests *requests);

/* Tell the failures on stderr and free everything. Returns whether there were any. */
bool pipe_requests_close(struct pipe_requests *requests);

#endif
