/* SPDX-License-Identifier: Apache-2.0 */
/* message_request: a client's requests to a group, and their replies. Part of message.h. */
#ifndef KV_WIRE_MESSAGE_REQUEST_H
#define KV_WIRE_MESSAGE_REQUEST_H

#include <string.h>

#include "multicast/wire/entry.h"

/* A request is served in one of these ways. */
enum wire_request_mode {
    WIRE_REQUEST_ORDERED = 1, /* multicast, exactly once */
    WIRE_REQUEST_READ =
        2, /* linearizable read without the log; safe to repeat; id only matches the reply */
    WIRE_REQUEST_STALE = 3 /* from this member's state as it is */
};

/* Beside its leader, the largest group needs so many voters for a majority. */
#define WIRE_CONFIRMERS_MAX (KV_MEMBERS_MAX / 2)

/* These are the voters that a client asks for their term [confirmers.md]. Unused places are 0. */
struct wire_confirmers {
    uint8_t nodes[WIRE_CONFIRMERS_MAX];
};

static inline bool wire_confirmers_any(struct wire_confirmers confirmers)
{
    return memcmp(&confirmers, &(struct wire_confirmers){0}, sizeof confirmers) != 0;
}

/* A tally is what the answer to a request adds to the node's counts of operations. It decides no
 * result, and never enters a log. [counting.md] */
struct wire_tally {
    uint16_t operations;
    uint16_t spanning;   /* operations that ask several partitions; an earlier request may have
                            counted them among its `operations` */
    bool is_transaction; /* The operations are TXNs, whichever command the request has. */
    bool is_guessed;     /* The frame's level has no tallies, so this is one command's own. */
    /* The buckets of one of the operations, if the body does not show them; else 0
     * (placement_sample.h). */
    uint64_t sample;
};

/* Return whether the groups include several partitions. The oracle is none. */
static inline bool wire_spans_partitions(kv_group_set groups)
{
    const uint64_t partitions = kv_group_set_without(groups, KV_GROUP_ORACLE).bits;
    return (partitions & (partitions - 1)) != 0;
}

struct wire_request {
    kv_message_id id;
    enum wire_request_mode mode;
    kv_group_set destinations; /* one group for reads */
    uint64_t floor;
    uint32_t
        budget_ms; /* the client has given up after this; the server may drop the request then */
    struct wire_confirmers confirmers; /* only a READ has them  */
    kv_clock after; /* [watches.md, OW7] the highest clock that its client has been answered with */
    uint64_t turn;  /* [turns.md, TU6] the turn of its transaction; 0: none */
    struct wire_tally tally;
    kv_slice body; /* a command: partition/command/command.h */
};

/* An outcome says what became of a request. Only ANSWERED is a verdict (placement rule X2). The
 * others do not say whether an earlier sending of the same id has taken or will take effect. */
enum wire_outcome {
    WIRE_OUTCOME_ANSWERED = 1, /* body holds the answer: partition/command/command.h */
    WIRE_OUTCOME_NOT_LEADER =
        2,                 /* this sending was not ordered; leader: the believed one or none */
    WIRE_OUTCOME_BUSY = 3, /* this sending was not ordered: a queue is full */
    WIRE_OUTCOME_SESSION_UNKNOWN = 4, /* this sending was not ordered: the session has ended */
    WIRE_OUTCOME_REFUSED = 5,   /* this sending was not ordered: sequence at or below the floor */
    WIRE_OUTCOME_MALFORMED = 6, /* this sending was not ordered: the body is not a valid command */
    WIRE_OUTCOME_WRONG_GROUP =
        7,                     /* this sending was not ordered: no member of that group is here */
    WIRE_OUTCOME_NO_SPACE = 8, /* this sending was not ordered: a full disk, or body: why */
    WIRE_OUTCOME_FORBIDDEN = 9 /* this sending was not ordered: not for this user; body: why */
};

struct wire_reply {
    kv_message_id id;
    enum wire_outcome outcome;
    kv_node_id leader;
    kv_timestamp timestamp; /* ANSWERED to an ordered request: gts */
    kv_index index;         /* ANSWERED: log index of the command, or up to which a read has read */
    kv_term term; /* not 0: the answer to a read holds only if its confirmers tell this term */
    uint64_t
        ahead_us; /* [OW7] the command's changes have clocks at most so far after `timestamp` */
    kv_slice body;
};

struct wire_term_request {
    uint64_t sequence; /* as in the read's id */
};

struct wire_term_reply {
    uint64_t sequence;
    kv_term term; /* 0: this replica is no confirmer now */
};

#endif
