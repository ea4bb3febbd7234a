/* SPDX-License-Identifier: Apache-2.0 */
/* message_inspect: what an admin asks the observer of a node (node/node_observer.h). A part of
 * message.h.
 *
 * They touch no log and no state, so they need no feature level: a client sends them only to nodes
 * whose status has the note "version". */
#ifndef MULTICAST_WIRE_MESSAGE_INSPECT_H
#define MULTICAST_WIRE_MESSAGE_INSPECT_H

#include "multicast/base/bytes.h"

/* The longest key in hexadecimal, and some words. */
#define WIRE_QUESTION_BYTES_MAX 2048

struct wire_inspect_request {
    uint64_t
        number; /* comes back, so that a late reply is not taken for that to the next question */
    kv_slice question; /* at most WIRE_QUESTION_BYTES_MAX */
};

struct wire_inspect_reply {
    uint64_t number;
    kv_slice answer; /* at most KV_VALUE_BYTES_MAX; empty: not understood */
};

#endif
