/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_packet: what a client signs, and what it believes [rules 1, C1, C3 of docs/protocol/sealed.md].
 *
 * A packet has all requests that a client sends in one turn, under one signature; their answers are one leaf of the entry's tree.
 * Ownership.  What is read borrows from its bytes. Pure. */
#ifndef KV_SEALED_SEALED_PACKET_H
#define KV_SEALED_SEALED_PACKET_H

#include "multicast/base/ids.h"
#include "multicast/bft/sealed/sealed_message.h"

/* Requests of a packet that are looked at: what a session may have in flight. */
#define SEALED_CALLS_MAX KV_SESSION_OUTSTANDING_MAX

struct sealed_packet {
    seal_key key;
    seal_digest instance; /* random: tells clients with one key apart */
    kv_slice calls;       /* one sealed_call after the other */
    seal_signature signature;
};

struct sealed_call {
    kv_message_id id;
    uint64_t floor;
    bool reads;
    kv_slice body;
};

enum sealed_outcome {
    SEALED_ANSWERED,
    SEALED_NO_ROOM,    /* for its answer in this entry; not executed */
    SEALED_UNSUPPORTED /* never executed */
};

struct sealed_answer {
    kv_message_id id;
    seal_digest request; /* of the call's body */
    uint32_t outcome;    /* enum sealed_outcome */
    kv_timestamp timestamp;
    kv_slice body;
};

/* Forms. */
void sealed_code_packet(struct coder *coder, struct sealed_packet *packet);
void sealed_code_call(struct coder *coder, struct sealed_call *call);
void sealed_code_answer(struct coder *coder, struct sealed_answer *answer);

/* Who sends it, to which service; and what its signature is of. */
seal_digest sealed_packet_client(const struct sealed_trust *trust,
                                 const struct sealed_packet *packet);
seal_digest sealed_packet_digest(const struct sealed_trust *trust,
                                 const struct sealed_packet *packet);

/* A tree is an array of 2 << depth digests: the root at 1, leaves from 1 << depth on. Growing fills in what is above the leaves. */
seal_digest sealed_leaf(const struct seal_crypto *crypto, seal_digest client, kv_slice answers);
void sealed_tree_grow(const struct seal_crypto *crypto, seal_digest *tree, uint32_t depth);

/* Fill in the path of a reply that has position and depth. */
void sealed_tree_path(const seal_digest *tree, struct sealed_reply *reply);

/* What ANSWERS seals. It has the list in it, since one that the operator has signed may never have come into force. */
struct seal_mark sealed_answers_mark(const struct seal_crypto *crypto,
                                     const struct sealed_list *list, uint64_t index,
                                     seal_digest root);

/* What a client remembers: the newest list under which an answer was confirmed. Zero, but for `trust`, at first. */
struct sealed_belief {
    struct sealed_trust trust;
    struct sealed_list list;
};

/* NULL: an honest member has given these answers, and the belief has the reply's list. Else a fixed text that says why not.
 * `now_s`: since 1970. */
const char *sealed_doubt(struct sealed_belief *belief, const struct sealed_reply *reply,
                         uint64_t now_s);

#endif
