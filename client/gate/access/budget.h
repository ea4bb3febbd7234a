/* SPDX-License-Identifier: Apache-2.0 */
/* budget: the memory that HTTP and ZeroMQ requests may take together. [gate.md, R23]
 *
 * A request reserves its worst case before it parses or executes anything, and gives back the rest
 * once the size of its answer is known. So a request without room has not been executed. Large
 * reservations leave a part of the budget to small ones.
 *
 * Threads: any, one at a time for each share. */
#ifndef CLIENT_GATE_BUDGET_H
#define CLIENT_GATE_BUDGET_H

#include "client/format/operation.h"
#include "client/gate/access/gate.h"

#define GATE_MIB          ((size_t)1024 * 1024)

#define GATE_BUDGET_BYTES (320 * GATE_MIB)

#define GATE_NO_ROOM      "the gateway's request memory is exhausted; not executed, try again"

/* What one request has reserved. Set it to 0 at the end. */
struct gate_share {
    struct gate *gate;
    size_t bytes;
};

/* Reserve more, and wait for room up to the gateway's timeout. False: nothing has changed. */
bool gate_share_add(struct gate_share *share, size_t bytes);

/* The same for the event of a watch. One change reaches all watches at once, so they leave as much
 * to others as a large reservation does. */
bool gate_share_add_event(struct gate_share *share, size_t bytes);

/* As gate_share_set, after the memory has been freed. Much of it is returned to the system. */
void gate_share_release(struct gate_share *share, size_t kept_bytes);

/* Never fails: for giving back, and for memory that is in use already. */
void gate_share_set(struct gate_share *share, size_t bytes);

/* The most that an operation's answer takes as JSON values. Lowers the limit of a scan to the rows
 * that one answer may have. */
size_t gate_answer_bytes(kv_op *op);

/* About what these JSON values take. */
size_t gate_json_bytes(const json_t *json);

enum gate_line {
    GATE_LINE_READY,
    GATE_LINE_INVALID,   /* see format_flight_refusal */
    GATE_LINE_TOO_LARGE, /* the same */
    GATE_LINE_NO_ROOM    /* the operation has its id, if the line could be parsed */
};

struct gate_line_options {
    const char *op; /* of a request without one; may be NULL */
    /* It is run while the line waits for room. NULL: do not wait, and leave more room to others. */
    kv_client *client;
    bool sends_at_once; /* answers are not held, so only a scan's pages need room */
};

/* Parse a JSON request, and add to the share what it needs until it is answered. Close *ret, which
 * begins as zero, in any case. */
enum gate_line gate_line_parse(struct gate_share *share, kv_slice line,
                               struct gate_line_options options, struct kvctl_operation *ret);

/* The answer for GATE_LINE_NO_ROOM. */
json_t *gate_no_room_json(const struct kvctl_operation *operation);

#endif
