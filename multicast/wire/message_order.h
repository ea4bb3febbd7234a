/* SPDX-License-Identifier: Apache-2.0 */
/* message_order: what the members of different groups say to each other about messages to several groups: for their order
 * (order.h) and, last, for their execution (engine.h). Part of wire/message.h, which has the table; "rule n" is rule n of
 * docs/internals/protocol/multicast.md. */
#ifndef KV_WIRE_MESSAGE_ORDER_H
#define KV_WIRE_MESSAGE_ORDER_H

#include "multicast/base/bytes.h"
#include "multicast/base/ids.h"

/* Who speaks for another group: in front of every message between groups, so that each side learns who leads the other. */
struct wire_speaker {
    kv_group_id group;
    kv_term term;
    kv_node_id leader; /* believed in that term, or none */
};

/* [multicast rules 8-10] Repeated until the sender knows the final timestamp. */
struct wire_soft {
    struct wire_speaker speaker;
    kv_message_id id;
    kv_group_set destinations;
    uint64_t floor;
    kv_timestamp lts; /* of the speaker's group */
    kv_clock now;     /* of the sender: lifts slower clocks (rule 12) */
    /* The committed proposal of the oracle, if it is a destination and the sender knows it; 0: it is not or does not. A fact
     * is true whoever tells it: so nobody waits for an oracle that has ordered the message and then lost its quorum. */
    kv_clock oracle;
    bool bare; /* [rule 45] the body is left out, and is nil on the wire */
    kv_slice body;
};

/* [rules 13, 15] */
struct wire_fix {
    struct wire_speaker speaker;
    kv_message_id id;
    kv_timestamp lts;
};

/* [rules 16-18] Counted only under the configuration that governs it. */
struct wire_ack {
    struct wire_speaker speaker; /* term: of the entry and of the member when it took it */
    kv_message_id id;
    kv_timestamp lts;
    kv_index index;
    uint64_t config_digest; /* of the configuration in force there: a majority of that one counts */
};

/* [rule 34] */
struct wire_done_request {
    struct wire_speaker speaker;
    kv_message_id id;
};

struct wire_done {
    struct wire_speaker speaker;
    kv_message_id id;
    bool settled; /* [rule 41] the addressee's vote is in the committed log, too */
};

/* [rule 35] Inside of a group. */
struct wire_forget {
    struct wire_speaker speaker;
    kv_message_id id;
    kv_group_set settled; /* [rule 41] groups whose DONE said so */
    kv_slice more;        /* further messages; borrowed */
};

/* Adds a message to a list for `more`. */
void wire_forget_append(struct kv_buffer *more, kv_message_id id, kv_group_set settled);

/* Moves the first message of `more` into `id` and `settled`. False: there is no valid one. */
bool wire_forget_next(struct wire_forget *forget);

/* [placement rule X9] */
struct wire_ask {
    struct wire_speaker speaker;
    kv_message_id id;
    uint64_t nonce;
};

struct wire_tell {
    struct wire_speaker speaker;
    kv_message_id id;
    uint64_t nonce;
    bool unresolved;
};

/* [docs/internals/protocol/placement.md, S1-S6] The vote of a group on a message, from its turn there; repeated until it is acknowledged.
 * The S-SMR paper's word, because Raft has votes of its own. */
struct wire_signal {
    struct wire_speaker speaker;
    kv_message_id id;
    kv_timestamp
        timestamp; /* final, of the message: who has delivered beyond it and does not run it has finished it */
    uint8_t verdict;  /* a wire_verdict: OK, or why not */
    kv_slice payload; /* the machine's; at most KV_BODY_BYTES_MAX - 1 */
};

/* [rule 42] Said once, and no fact: it counts as a SIGNAL of OK only where the message is delivered with this timestamp. */
struct wire_forecast {
    struct wire_speaker speaker;
    kv_message_id id;
    kv_timestamp timestamp;
    kv_slice payload; /* at most WIRE_FORECAST_BYTES_MAX */
};

/* A vote that may be in vain is sent only if it is small. */
#define WIRE_FORECAST_BYTES_MAX 1024

struct wire_signal_request {
    struct wire_speaker speaker;
    kv_message_id id;
};

struct wire_signal_ack {
    struct wire_speaker speaker;
    kv_message_id id;
};

/* [docs/internals/protocol/locks.md, K6] What has the oracle among its destinations enters the order there (placement.md), so a group that
 * wants it asks the oracle's leader; repeated until it is delivered. With an id without a session it is a maintenance command
 * (docs/internals/protocol/elastic.md, B12): said once, to any group, whose leader gives it an id. */
struct wire_forward {
    struct wire_speaker speaker;
    kv_message_id id; /* a group's own */
    kv_group_set destinations;
    kv_slice body;
};

#endif
