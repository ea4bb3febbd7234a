/* SPDX-License-Identifier: Apache-2.0 */
/* pipe_requests: the requests of kvctl pipe from their start to their answer, and the count of
 * those that failed.
 *
 * Threads. That of the client. */
#ifndef KVCTL_PIPE_REQUESTS_H
#define KVCTL_PIPE_REQUESTS_H

#include "client/request/request.h"
#include "client/kvctl/cli/options.h"

/* Set the first three, and zero the rest. */
struct pipe_requests {
    const struct kvctl_options *options;
    kv_client *client;
    struct kv_buffer *output; /* answers are appended */

    json_t *failures; /* by error: count, the first line numbers, the first text */
    bool any_in_doubt;
    bool any_fenced; /* a write was refused by KF1 of fence.h */
};

void pipe_requests_open(struct pipe_requests *requests);

/* Takes the operation and leaves it zeroed. False: the client is busy, and it is untouched. */
bool pipe_requests_start(struct pipe_requests *requests, struct kvctl_operation *operation,
                         uint64_t line);

/* Answer a line that is no request, with the error of the operation. */
void pipe_requests_refuse(struct pipe_requests *requests, const struct kvctl_operation *operation,
                          uint64_t line);

/* Tell the failures on stderr and free everything. Returns whether there were any. */
bool pipe_requests_close(struct pipe_requests *requests);

#endif
