/* SPDX-License-Identifier: Apache-2.0 */
/* flight: a JSON request on its way to its answer, the same for kvctl pipe and the listeners of
 * kvgate. In the thread of the client. */
#ifndef CLIENT_KVCTL_FLIGHT_H
#define CLIENT_KVCTL_FLIGHT_H

#include "client/format/operation.h"

/* Takes the answer. `in_doubt`: a write may have been executed. */
typedef void (*format_landed)(void *context, kv_status status, bool in_doubt, json_t *answer);

/* `landed` is called once, perhaps at once; the operation is not needed any more. False: the client
 * is busy, and something in flight will make room. */
bool format_flight_start(kv_client *client, struct kvctl_operation *operation, format_landed landed,
                         void *context);

/* The answer to an operation that is not started, with its error. */
json_t *format_flight_refusal(const struct kvctl_operation *operation);

/* A line without byte order mark and CR; empty if it is blank. */
kv_slice format_line_trim(kv_slice line);

/* The same for one of many lines: a JSON array with one request on each is as good as the lines. */
kv_slice kvctl_line_of_pipe(kv_slice line);

/* Append JSON and a line end; frees it. */
void format_line_append(struct kv_buffer *lines, json_t *json);

#endif
