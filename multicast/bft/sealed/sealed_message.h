/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_message: all that members of a sealed service and their clients say, as checked structs (docs/protocol/sealed.md).
 *
 * A frame is "KVS1", the number of one message, and its fields (coder.h). It names no sender: a message is believed for its seals.
 * Ownership.  Slices of a decoded message borrow from the frame. Pure. */
#ifndef KV_SEALED_SEALED_MESSAGE_H
#define KV_SEALED_SEALED_MESSAGE_H

#include "multicast/base/limits.h"
#include "multicast/bft/counter/frost.h"
#include "multicast/bft/sealed/sealed_policy.h"

/* [rule 2] Entries ahead of the commit. */
#define SEALED_WINDOW_MAX 64

/* A packet has the largest command beside small ones; an entry the largest packet; answers to one the largest body beside others. */
#define SEALED_PACKET_BYTES_MAX  (KV_BODY_BYTES_MAX + 128 * 1024)
#define SEALED_ENTRY_BYTES_MAX   (SEALED_PACKET_BYTES_MAX + 1024)
#define SEALED_ANSWERS_BYTES_MAX (KV_BODY_BYTES_MAX + 3 * 1024 * 1024)

/* Who gathers packets, entries or an image stops at this size, so that other messages pass in between. */
#define SEALED_BYTES_WANTED (1024 * 1024)

/* Of the tree over the packets of an entry: their signatures take a member 20 ms at most. */
#define SEALED_DEPTH_MAX   8
#define SEALED_PACKETS_MAX (1U << SEALED_DEPTH_MAX)

/* X(NAME, name, number, form) Those of the log, then those of its driver. Release 0.2 knows the numbers up to 122, and drops others. */
#define SEALED_LOG_MESSAGES(X)                                                                     \
    X(ENTRIES, entries, 105, entries)                                                              \
    X(ACCEPTED, accepted, 106, seal)                                                               \
    X(SUSPECT, suspect, 107, seal)                                                                 \
    X(PROMISE, promise, 108, promise)                                                              \
    X(NEW_TERM, new_term, 109, choice)                                                             \
    X(OPEN, open, 110, seal)                                                                       \
    X(CHECK, check, 111, seal)                                                                     \
    X(CERTIFIED, certified, 112, certificate)                                                      \
    X(FETCH, fetch, 113, fetch)                                                                    \
    X(GIVE, give, 114, give)
#define SEALED_DRIVER_MESSAGES(X)                                                                  \
    X(REQUEST, request, 115, request)                                                              \
    X(ANSWERS, answers, 116, seal)                                                                 \
    X(LIST, list, 117, list)                                                                       \
    X(ASK, ask, 118, nonce)                                                                        \
    X(IMAGE, image, 119, piece)                                                                    \
    X(PIECE, piece, 120, piece)                                                                    \
    X(POLICY, policy, 123, policy)                                                                 \
    X(QUERY, query, 124, nonce)                                                                    \
    X(VOUCH, vouch, 125, vouch)
#define SEALED_CLIENT_MESSAGES(X)                                                                  \
    X(REPLY, reply, 121, reply)                                                                    \
    X(REPORT, report, 122, report)                                                                 \
    X(STANDING, standing, 126, standing)                                                           \
    X(SHARE, share, 127, share)
#define SEALED_MESSAGES(X)                                                                         \
    SEALED_LOG_MESSAGES(X) SEALED_DRIVER_MESSAGES(X) SEALED_CLIENT_MESSAGES(X)
#define SEALED_CASE(NAME, name, number, form) case SEALED_##NAME:

enum sealed_kind {
#define X(NAME, name, number, form) SEALED_##NAME = (number),
    SEALED_MESSAGES(X)
#undef X
};

/* An entry as it travels: it proves itself to whoever knows its head. */
struct sealed_block {
    uint64_t index;
    seal_digest parent;
    kv_slice body;
};

/* Highest first, each the parent of the one before. */
struct sealed_blocks {
    uint32_t count;
    struct sealed_block at[SEALED_WINDOW_MAX];
};

/* [rule 8] That `tip` is the leader's word in a term whose start an honest member has checked. */
struct sealed_evidence {
    struct sealed_quorum opening; /* none in the first term of an era */
    struct seal lead, tip;
};

struct sealed_entries {
    struct sealed_evidence evidence;
    struct sealed_blocks blocks;
};

struct sealed_promise {
    struct seal seal;
    struct sealed_evidence evidence;
};

/* [rule 9] The promises that a leader goes by, by ascending members. */
struct sealed_choice {
    struct seal seal;
    uint32_t count;
    struct sealed_promise promises[SEALED_QUORUM_MAX];
};

/* What the application has behind an entry. */
struct sealed_state {
    seal_digest digest;
    uint64_t bytes; /* no image of it is larger */
};

/* [rules 12, 19] A checkpoint; a link, if its list is of the era behind that of `at`. */
struct sealed_certificate {
    struct seal_mark at; /* in the first term of its era */
    struct sealed_state state;
    struct sealed_list list; /* in force behind it */
    struct seal_mark begin;  /* of the era of that list */
    struct sealed_quorum checks;
};

struct sealed_fetch {
    uint32_t era;
    uint64_t commit, certified; /* indexes that the asker has */
    struct seal_mark wanted;    /* index 0: whatever is committed next */
};

struct sealed_give {
    struct sealed_quorum proof;
    struct sealed_blocks blocks;
};

struct sealed_request {
    bool to_all;     /* the leader has got it, too */
    bool passed;     /* on, by a member: nobody waits for an answer this way */
    kv_slice packet; /* sealed_packet.h */
};

/* IMAGE asks by index and offset. Index 0 means a recent one whose index is at least `total`. PIECE has the rest, too. */
struct sealed_piece {
    uint64_t index, offset, total;
    kv_slice certificate, bytes;
};

/* [C1] */
struct sealed_reply {
    uint32_t leader; /* a hint */
    kv_slice list;   /* encoded */
    seal_digest client;
    kv_slice answers;
    uint32_t position, depth; /* of its leaf */
    seal_digest path[SEALED_DEPTH_MAX];
    struct sealed_quorum seals;
};

/* How a member is, in its own words. */
struct sealed_report {
    seal_digest nonce; /* of the ASK */
    seal_key key;
    uint64_t term, executed, certified;
    uint32_t accused; /* a bit for each member whose lie it has seen */
    bool ready;       /* it has a state of its era */
    struct sealed_list list;
    struct seal seal; /* none if it is no member, or the nonce is zero */
};

/* Why a replica does not execute its next entry. */
enum sealed_hold {
    SEALED_HOLD_NONE,
    SEALED_HOLD_RUNNING, /* the entry's procedure calls are running */
    SEALED_HOLD_LACKING, /* a procedure file is missing */
    SEALED_HOLD_CRASHED  /* [rule 33] those calls have ended the process twice */
};

/* [rule 22] What a REPORT has no room for, because released clients parse that strictly. */
struct sealed_standing {
    seal_digest nonce; /* of the QUERY */
    seal_key key;
    uint32_t version; /* SEALED_VERSION; one less if its certificate does not name it [rule 24] */
    uint32_t hold;    /* enum sealed_hold */
    uint64_t executed;
    bool suspended;
    bool dealt;                         /* it has its share of the receipt key */
    char monitor[SEALED_ADDRESS_BYTES]; /* where it serves HTTP, or "" */
    struct sealed_policy policy;
    struct seal seal; /* none if it is no member */
};

/* [rule 37] The public side of the shares of one membership list; signed with the service key. */
struct sealed_dealing {
    seal_digest list;
    seal_key group;
    seal_key keys[SEALED_MEMBERS_MAX];
    seal_signature signature;
};

/* [rule 40] A client asks for a commitment, with an empty round, or for a part of a signature. */
struct sealed_vouch {
    seal_digest nonce;
    kv_slice key, reply; /* the key that was read, and the frame of the REPLY */
    struct frost_round round;
};

struct sealed_share {
    seal_digest nonce;
    struct sealed_dealing dealing;
    struct frost_answer answer;
};

struct sealed_message {
    enum sealed_kind kind;
    union {
        struct seal seal;
        struct sealed_entries entries;
        struct sealed_promise promise;
        struct sealed_choice choice;
        struct sealed_certificate certificate;
        struct sealed_fetch fetch;
        struct sealed_give give;
        struct sealed_request request;
        struct sealed_list list;
        seal_digest nonce;
        struct sealed_piece piece;
        struct sealed_reply reply;
        struct sealed_report report;
        struct sealed_policy policy;
        struct sealed_standing standing;
        struct sealed_vouch vouch;
        struct sealed_share share;
    };
};

/* Append its frame; read one, false: it is none. */
void sealed_encode(const struct sealed_message *message, struct kv_buffer *ret);
bool sealed_decode(kv_slice frame, struct sealed_message *ret);

/* Of a frame of sealed_encode: its kind, and whether it can hold keys or values [rule 24]. */
enum sealed_kind sealed_frame_kind(kv_slice frame);
bool sealed_frame_has_data(kv_slice frame);

/* What the signature of a dealing is of; and whether it is the operator's, for this list. */
seal_digest sealed_dealing_digest(const struct seal_crypto *crypto,
                                  const struct sealed_dealing *dealing);
bool sealed_dealing_is_for(const struct sealed_trust *trust, const struct sealed_dealing *dealing,
                           const struct sealed_list *list);

/* [rule 35] Whether f+1 members of the list have certified a checkpoint after this index. */
bool sealed_certifies(const struct sealed_trust *trust, const struct sealed_list *list,
                      const struct sealed_certificate *certificate, uint64_t after);

/* Forms that are on disk, too. */
void sealed_code_block(struct coder *coder, struct sealed_block *block);
void sealed_code_evidence(struct coder *coder, struct sealed_evidence *evidence);
void sealed_code_certificate(struct coder *coder, struct sealed_certificate *certificate);

/* The marks that CHECK, CHOICE and REPORT seal. */
struct seal_mark sealed_check_mark(const struct seal_crypto *crypto,
                                   const struct sealed_certificate *certificate);
struct seal_mark sealed_choice_mark(const struct seal_crypto *crypto,
                                    const struct sealed_choice *choice);
struct seal_mark sealed_report_mark(const struct seal_crypto *crypto,
                                    const struct sealed_report *report);
struct seal_mark sealed_standing_mark(const struct seal_crypto *crypto, uint32_t era,
                                      const struct sealed_standing *standing);

#endif
