/* SPDX-License-Identifier: Apache-2.0 */
/* client_confirmers: a read takes one round trip, because the client itself asks other voters
 * whether its leader still leads. [docs/internals/protocol/confirmers.md]
 *
 * Invariant. C6 An answer that has a term is used only after every confirmer that the read has
 *               named has told that same term, in reply to a question with the read's id.
 *
 * CF7 If the leader has answered and a confirmer disagrees, or is late, the client sends the read
 *     again without confirmers. A confirmer is late after SLACK_US beyond twice the leader's time
 *     or its own surveyed time, whichever is longer. A late one is not asked again before the next
 *     survey. So a slow or dead follower delays one read by a few round trips.
 * CF8 The client chooses its confirmers by a *survey*: a read that takes the leader's round, while
 *     the client asks all voters for their term. It then uses the quickest ones, unless they were
 *     clearly slower than that read. A client surveys a group after SURVEY_READS_FIRST reads there,
 *     three more times soon after, and then at most once in SURVEY_US and once in SURVEY_READS
 *     reads. A client with more than OUTSTANDING_MAX operations in flight names confirmers only for
 *     bundles [bundles.md].
 *
 * Tests. tests/sim/confirmers/test_confirmers.c */
#ifndef CLIENT_CORE_CLIENT_CONFIRMERS_H
#define CLIENT_CORE_CLIENT_CONFIRMERS_H

#include "client/core/client.h"

struct client_leg;
struct client_operation;
struct client_response;

/* [CF8] The last survey of a group: one read that took the leader's round, and asked all voters. */
struct client_survey {
    kv_instant began;
    uint64_t sequence;  /* identifies that read */
    uint64_t round_us;  /* the time that its answer took; 0 until then */
    uint32_t reads;     /* since it began */
    uint32_t reads_due; /* the next one begins after so many; 0 before the first */
    uint32_t count;
    struct client_voter {
        kv_node_id node;
        uint32_t took_us;
    } voters[KV_MEMBERS_MAX]; /* that have told a term, the quickest first */
};

enum client_confirming_phase {
    CLIENT_CONFIRMING_NONE,
    CLIENT_CONFIRMING_SURVEYS,
    CLIENT_CONFIRMING_ASKED, /* the first sending has named confirmers */
    CLIENT_CONFIRMING_HOLDS, /* the leader's answer waits in the operation's `body` */
    CLIENT_CONFIRMING_FAILED /* only an answer without a term will do */
};

/* This is one read's state. */
struct client_confirming {
    enum client_confirming_phase phase;
    struct wire_confirmers awaited; /* a confirmer that has answered is cleared */
    kv_term term;                   /* that all answers so far have had; 0 before the first */
    uint32_t expected_us;           /* the time of the slowest confirmer */
    kv_node_id from;                /* these three are of the answer that is held */
    kv_timestamp timestamp;
    kv_index index;
};

/* Call this for each sending of a READ. It sends the questions, and returns whom to name. */
struct wire_confirmers client_confirmers_ask(struct client *client,
                                             struct client_operation *operation,
                                             const struct client_leg *leg);

/* Call this for an answer to an operation that has a phase, or with a term. Return whether it may
 * be used now. Otherwise it is held or dropped. */
bool client_confirmers_admit(struct client *client, struct client_operation *operation,
                             const struct client_response *response);

void client_confirmers_on_term(struct client *client, const struct wire_message *message);

/* The leg's time has come. Return whether the read was sent again for a late confirmer. */
bool client_confirmers_on_time(struct client *client, struct client_operation *operation);

#endif
