/* SPDX-License-Identifier: Apache-2.0 */
/* bft_packet: what a client signs, and what it believes [rules 1, AT1, AT3 of
 * docs/internals/protocol/bft.md].
 *
 * A packet has all requests that a client sends in one iteration, under one signature; their
 * answers are one leaf of the entry's tree.
 * Ownership.  What is read borrows from its bytes. Pure. */
#ifndef KV_BFT_PACKET_H
#define KV_BFT_PACKET_H

#include "multicast/base/ids.h"
#include "multicast/bft/core/bft_message.h"

/* Requests of a packet that are looked at: what a session may have in flight. */
#define BFT_CALLS_MAX KV_SESSION_OUTSTANDING_MAX

struct bft_packet {
    bft_public_key key;
    bft_digest instance; /* random: tells clients with one key apart */
    kv_slice calls;      /* one bft_call after the other */
    bft_signature signature;
};

struct bft_call {
    kv_message_id id;
    uint64_t floor;
    bool reads;
    kv_slice body;
};

enum bft_outcome {
    BFT_ANSWERED,
    /* This entry has no result for the call. Either it was not begun, as when its answer would not
     * fit, or it is a procedure call that has begun, whose result comes later [bft.md, rule 32]. */
    BFT_NO_ROOM,
    BFT_UNSUPPORTED /* never executed */
};

struct bft_answer {
    kv_message_id id;
    bft_digest request; /* digest of the call's body */
    uint32_t outcome;   /* enum bft_outcome */
    kv_timestamp timestamp;
    kv_slice body;
};

/* Forms. */
void bft_code_packet(struct coder *coder, struct bft_packet *packet);
void bft_code_call(struct coder *coder, struct bft_call *call);
void bft_code_answer(struct coder *coder, struct bft_answer *answer);

/* Return a digest of the packet's sender and service, and the digest that the sender signs. */
bft_digest bft_packet_client(const struct bft_trust *trust, const struct bft_packet *packet);
bft_digest bft_packet_digest(const struct bft_trust *trust, const struct bft_packet *packet);

/* A tree is an array of 2 << depth digests: the root at 1, leaves from 1 << depth on. Growing fills
 * in what is above the leaves. */
bft_digest bft_leaf(const struct bft_crypto *crypto, bft_digest client, kv_slice answers);
void bft_tree_grow(const struct bft_crypto *crypto, bft_digest *tree, uint32_t depth);

/* Fill in the path of a reply that has position and depth. */
void bft_tree_path(const bft_digest *tree, struct bft_reply *reply);

/* Return the position that ANSWERS attests. It covers the list, because a list that the operator
 * has signed may never have come into force. */
struct bft_position bft_answers_mark(const struct bft_crypto *crypto, const struct bft_list *list,
                                     uint64_t index, bft_digest root);

/* The state with which a client verifies replies: the newest list under which an answer was
 * confirmed. Zero-initialise, and set `trust`. */
struct bft_verifier {
    struct bft_trust trust;
    struct bft_list list;
};

/* NULL: a correct replica has given these answers, and the verifier has the reply's list. Else a
 * fixed text that says why not. `now_s`: since 1970. */
const char *bft_doubt(struct bft_verifier *verifier, const struct bft_reply *reply, uint64_t now_s);

#endif
