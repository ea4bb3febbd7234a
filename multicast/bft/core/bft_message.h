/* SPDX-License-Identifier: Apache-2.0 */
/* bft_message: all that replicas of a BFT service and their clients say, as checked structs
 * (docs/internals/protocol/bft.md).
 *
 * A frame is "KVS1", the number of one message, and its fields (coder.h). It names no sender: a
 * message is believed for its attestations.
 * Ownership.  Slices of a decoded message borrow from the frame. Pure. */
#ifndef KV_BFT_MESSAGE_H
#define KV_BFT_MESSAGE_H

#include "multicast/base/limits.h"
#include "multicast/bft/counter/frost.h"
#include "multicast/bft/core/bft_policy.h"

/* [bft.md, rule 2] Entries ahead of the commit. */
#define BFT_WINDOW_MAX 64

/* A packet has the largest command beside small ones; an entry the largest packet; answers to one
 * the largest body beside others. */
#define BFT_PACKET_BYTES_MAX  (KV_BODY_BYTES_MAX + 128 * 1024)
#define BFT_ENTRY_BYTES_MAX   (BFT_PACKET_BYTES_MAX + 1024)
#define BFT_ANSWERS_BYTES_MAX (KV_BODY_BYTES_MAX + 3 * 1024 * 1024)

/* A message with packets, entries or snapshot data is filled only to this size, so that other
 * messages can pass in between. */
#define BFT_BYTES_WANTED (1024 * 1024)

/* The depth of the tree over an entry's packets is limited, so that checking their signatures takes
 * at most 20 ms. */
#define BFT_DEPTH_MAX   8
#define BFT_PACKETS_MAX (1U << BFT_DEPTH_MAX)

/* X(NAME, name, number, form) Those of the log, then those of its driver. Release 0.2 knows the
 * numbers up to 122, and drops others. */
#define BFT_LOG_MESSAGES(X)                                                                        \
    X(ENTRIES, entries, 105, entries)                                                              \
    X(ACCEPTED, accepted, 106, attestation)                                                        \
    X(SUSPECT, suspect, 107, attestation)                                                          \
    X(PROMISE, promise, 108, promise)                                                              \
    X(NEW_TERM, new_term, 109, choice)                                                             \
    X(OPEN, open, 110, attestation)                                                                \
    X(CHECK, check, 111, attestation)                                                              \
    X(CERTIFIED, certified, 112, certificate)                                                      \
    X(FETCH, fetch, 113, fetch)                                                                    \
    X(GIVE, give, 114, give)
#define BFT_DRIVER_MESSAGES(X)                                                                     \
    X(REQUEST, request, 115, request)                                                              \
    X(ANSWERS, answers, 116, attestation)                                                          \
    X(LIST, list, 117, list)                                                                       \
    X(ASK, ask, 118, nonce)                                                                        \
    X(IMAGE, image, 119, piece)                                                                    \
    X(PIECE, piece, 120, piece)                                                                    \
    X(POLICY, policy, 123, policy)                                                                 \
    X(QUERY, query, 124, nonce)                                                                    \
    X(VOUCH, vouch, 125, vouch)
#define BFT_CLIENT_MESSAGES(X)                                                                     \
    X(REPLY, reply, 121, reply)                                                                    \
    X(REPORT, report, 122, report)                                                                 \
    X(STANDING, standing, 126, standing)                                                           \
    X(SHARE, share, 127, share)
#define BFT_MESSAGES(X) BFT_LOG_MESSAGES(X) BFT_DRIVER_MESSAGES(X) BFT_CLIENT_MESSAGES(X)
/* The labels of a switch, for one of those lists. */
#define BFT_CASE(NAME, name, number, form) case BFT_##NAME:

enum bft_kind {
#define X(NAME, name, number, form) BFT_##NAME = (number),
    BFT_MESSAGES(X)
#undef X
};

/* An entry as it travels: it proves itself to whoever knows its head. */
struct bft_block {
    uint64_t index;
    bft_digest parent;
    kv_slice body;
};

/* Highest first, each the parent of the one before. */
struct bft_blocks {
    uint32_t count;
    struct bft_block at[BFT_WINDOW_MAX];
};

/* [bft.md, rule 8] That `tip` is the leader's word in a term whose start a correct replica has
 * checked. */
struct bft_evidence {
    struct bft_quorum opening; /* none in the first term of an epoch */
    struct attestation lead, tip;
};

struct bft_entries {
    struct bft_evidence evidence;
    struct bft_blocks blocks;
};

struct bft_promise {
    struct attestation attestation;
    struct bft_evidence evidence;
};

/* [bft.md, rule 9] The promises that a leader goes by, by ascending replicas. */
struct bft_choice {
    struct attestation attestation;
    uint32_t count;
    struct bft_promise promises[BFT_QUORUM_MAX];
};

/* A summary of the application's state after an entry. */
struct bft_state {
    bft_digest digest;
    uint64_t bytes; /* no snapshot of it is larger */
};

/* [bft.md, rules 12, 19] A checkpoint; a link, if its list is of the epoch behind that of `at`. */
struct bft_certificate {
    struct bft_position at; /* in the first term of its epoch */
    struct bft_state state;
    struct bft_list list;      /* the list in force after the checkpoint */
    struct bft_position begin; /* the start of that list's epoch */
    struct bft_quorum checks;
};

struct bft_fetch {
    uint32_t epoch;
    uint64_t commit, certified; /* indexes that the asker has */
    struct bft_position wanted; /* index 0: whatever is committed next */
};

struct bft_give {
    struct bft_quorum proof;
    struct bft_blocks blocks;
};

struct bft_request {
    bool to_all;     /* the leader has got it, too */
    bool passed;     /* on, by a replica: nobody waits for an answer this way */
    kv_slice packet; /* bft_packet.h */
};

/* IMAGE asks by index and offset. Index 0 means a recent one whose index is at least `total`. PIECE
 * has the rest, too. */
struct bft_piece {
    uint64_t index, offset, total;
    kv_slice certificate, bytes;
};

/* [AT1] A reply counts only with f+1 attestations. */
struct bft_reply {
    uint32_t leader; /* a hint */
    kv_slice list;   /* encoded */
    bft_digest client;
    kv_slice answers;
    uint32_t position, depth; /* locate the reply's leaf in the tree */
    bft_digest path[BFT_DEPTH_MAX];
    struct bft_quorum attestations;
};

/* A replica's report on its own state. */
struct bft_report {
    bft_digest nonce; /* copied from the ASK */
    bft_public_key key;
    uint64_t term, executed, certified;
    uint32_t accused; /* a bit for each replica whose lie it has seen */
    bool ready;       /* the replica needs no snapshot */
    struct bft_list list;
    struct attestation attestation; /* none if it is no member, or the nonce is zero */
};

/* The reason why a replica does not execute its next entry. */
enum bft_hold {
    BFT_HOLD_NONE,
    BFT_HOLD_RUNNING, /* the entry's procedure calls are running */
    BFT_HOLD_LACKING, /* a procedure file is missing */
    BFT_HOLD_CRASHED  /* [bft.md, rule 33] those calls have ended the process twice */
};

/* [bft.md, rule 22] Further status fields. A REPORT cannot grow, since released clients parse it
 * strictly. */
struct bft_standing {
    bft_digest nonce; /* copied from the QUERY */
    bft_public_key key;
    uint32_t version; /* BFT_VERSION, or BFT_VERSION_UNNAMED */
    uint32_t hold;    /* enum bft_hold */
    uint64_t executed;
    bool suspended;
    bool dealt;                      /* the replica has its share of the receipt key */
    char monitor[BFT_ADDRESS_BYTES]; /* the replica's HTTP address, or "" */
    struct bft_policy policy;
    struct attestation attestation; /* none if it is no member */
};

/* [bft.md, rule 37] The public side of the shares of one membership list; signed with the service
 * key. */
struct bft_dealing {
    bft_digest list;
    bft_public_key group;
    bft_public_key keys[BFT_REPLICAS_MAX];
    bft_signature signature;
};

/* [bft.md, rule 40] A client asks for a commitment, with an empty round, or for a part of a
 * signature. */
struct bft_vouch {
    bft_digest nonce;
    kv_slice key, reply; /* the key that was read, and the frame of the REPLY */
    struct frost_round round;
};

struct bft_share {
    bft_digest nonce;
    struct bft_dealing dealing;
    struct frost_answer answer;
};

struct bft_message {
    enum bft_kind kind;
    union {
        struct attestation attestation;
        struct bft_entries entries;
        struct bft_promise promise;
        struct bft_choice choice;
        struct bft_certificate certificate;
        struct bft_fetch fetch;
        struct bft_give give;
        struct bft_request request;
        struct bft_list list;
        bft_digest nonce;
        struct bft_piece piece;
        struct bft_reply reply;
        struct bft_report report;
        struct bft_policy policy;
        struct bft_standing standing;
        struct bft_vouch vouch;
        struct bft_share share;
    };
};

/* Append its frame; read one, false: it is none. */
void bft_encode(const struct bft_message *message, struct kv_buffer *ret);
bool bft_decode(kv_slice frame, struct bft_message *ret);

/* Return the kind of an encoded frame, and whether it can hold keys or values [bft.md, rule 24]. */
enum bft_kind bft_frame_kind(kv_slice frame);
bool bft_frame_has_data(kv_slice frame);

/* Return the digest that is signed for a dealing; check that the operator signed it for this
 * list. */
bft_digest bft_dealing_digest(const struct bft_crypto *crypto, const struct bft_dealing *dealing);
bool bft_dealing_is_for(const struct bft_trust *trust, const struct bft_dealing *dealing,
                        const struct bft_list *list);

/* [bft.md, rule 35] Return whether f+1 replicas of the list have certified a checkpoint after this
 * index. */
bool bft_certifies(const struct bft_trust *trust, const struct bft_list *list,
                   const struct bft_certificate *certificate, uint64_t after);

/* Forms that are on disk, too. */
void bft_code_block(struct coder *coder, struct bft_block *block);
void bft_code_evidence(struct coder *coder, struct bft_evidence *evidence);
void bft_code_certificate(struct coder *coder, struct bft_certificate *certificate);

/* The marks that CHECK, CHOICE and REPORT attest. */
struct bft_position bft_check_mark(const struct bft_crypto *crypto,
                                   const struct bft_certificate *certificate);
struct bft_position bft_choice_mark(const struct bft_crypto *crypto,
                                    const struct bft_choice *choice);
struct bft_position bft_report_mark(const struct bft_crypto *crypto,
                                    const struct bft_report *report);
struct bft_position bft_standing_mark(const struct bft_crypto *crypto, uint32_t epoch,
                                      const struct bft_standing *standing);

#endif
