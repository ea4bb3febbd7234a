/* SPDX-License-Identifier: Apache-2.0 */
/* counter: holds a replica's only signing key, and attests each position of the log once
 * (docs/internals/protocol/bft.md).
 *
 * A Byzantine replica may say anything, but not two things for one position. This is the pure part:
 * the rules, and the attestations that they allow. counter_file.h keeps the state, counter_socket.h
 * puts it into a process of its own.
 *
 * Ownership.  All types are values. Threads: one at a time for a state. */
#ifndef KV_COUNTER_COUNTER_H
#define KV_COUNTER_COUNTER_H

#include "multicast/bft/counter/coder.h"

typedef struct {
    uint8_t bytes[32];
} bft_digest;
typedef struct {
    uint8_t bytes[32];
} bft_public_key;
typedef struct {
    uint8_t bytes[64];
} bft_signature;
typedef struct {
    uint8_t seed[32];
    bft_public_key key;
} bft_secret;

/* Equality of two of the above, or of two marks: none has padding. */
#define BFT_SAME(a, b) (memcmp(&(a), &(b), sizeof(a)) == 0)
#define BFT_BYTES(a)   kv_slice_of(&(a), sizeof(a))

/* Every hash input begins with its purpose, so that one kind cannot pass for another. */
enum bft_purpose {
    BFT_HASH_OF_ATTESTATION = 1,
    BFT_HASH_OF_ENTRY,
    BFT_HASH_OF_HEAD,
    BFT_HASH_OF_LIST,
    BFT_HASH_OF_LIFE,
    BFT_HASH_OF_CHOICE,
    BFT_HASH_OF_CHECKPOINT,
    BFT_HASH_OF_PACKET,
    BFT_HASH_OF_CLIENT,
    BFT_HASH_OF_REQUEST,
    BFT_HASH_OF_LEAF,
    BFT_HASH_OF_BRANCH,
    BFT_HASH_OF_ANSWERS,
    BFT_HASH_OF_REPORT,
    BFT_HASH_OF_STATE,
    BFT_HASH_OF_ROW,
    BFT_HASH_OF_FILE,
    BFT_HASH_OF_POLICY,
    BFT_HASH_OF_STANDING,
    BFT_HASH_OF_VOTE,
    BFT_HASH_OF_MODULE,
    BFT_HASH_OF_BACKUP,
    BFT_HASH_OF_DEALING,
    BFT_HASH_OF_COEFFICIENT
};

/* Pure functions, for any thread: libsodium's (counter_sodium.h), or the simulator's cheap ones. */
struct bft_crypto {
    /* Hash `a` followed by `b`. For each purpose, `a` has a fixed size or encodes its size. */
    bft_digest (*hash)(enum bft_purpose purpose, kv_slice a, kv_slice b);
    bft_signature (*sign)(const bft_secret *secret, bft_digest digest);
    bool (*verify)(const bft_public_key *key, bft_digest digest, const bft_signature *signature);
};

/* A place in the log, in a term; the head hashes all entries up to it. */
struct bft_position {
    uint64_t term, index;
    bft_digest head;
};

/* A term has its epoch in the upper half. */
static inline uint32_t bft_epoch_of(uint64_t term)
{
    return (uint32_t)(term >> 32);
}
static inline uint64_t bft_first_term(uint32_t epoch)
{
    return (uint64_t)epoch << 32;
}

enum attestation_kind {
    ATTESTATION_NONE,
    ATTESTATION_PROMISE, /* to attest nothing below term `promised`; shows the last position */
    ATTESTATION_LEAD,    /* the start of a term, once */
    ATTESTATION_APPEND,  /* the leader's next entry */
    ATTESTATION_ACCEPT,  /* this replica has the log up to here */
    /* Notes, which do not change the counter's state. */
    ATTESTATION_SUSPECT,
    ATTESTATION_CHOICE,
    ATTESTATION_OPEN,
    ATTESTATION_CHECK,
    ATTESTATION_ANSWERS,
    ATTESTATION_REPORT
};

/* A statement that a counter has signed. */
struct attestation {
    enum attestation_kind kind;
    uint32_t replica;  /* whose key to try; not signed */
    uint64_t promised; /* PROMISE; else 0 */
    struct bft_position mark;
    bft_signature signature;
};

/* PROMISE uses only the mark's term. APPEND uses the term, and the entry's digest as the head. */
struct counter_request {
    enum attestation_kind kind;
    struct bft_position mark;
};

/* The public part of a counter's state. */
struct counter_view {
    bft_public_key service, key;
    uint64_t promised;
    struct attestation last; /* LEAD, APPEND, ACCEPT or none */
};

struct counter {
    bft_secret secret;
    struct counter_view view;
};

/* Sign, if the rules allow it; false: refused, nothing has changed. Unless it is a note, the state
 * has to be durable before *ret leaves. */
bool counter_sign(struct counter *counter, const struct bft_crypto *crypto,
                  const struct counter_request *request, struct attestation *ret);

static inline bool attestation_is_note(enum attestation_kind kind)
{
    return kind >= ATTESTATION_SUSPECT;
}

/* The digest that an attestation signs. */
bft_digest attestation_digest_of(const struct bft_crypto *crypto, const bft_public_key *service,
                                 const struct attestation *attestation);

/* The head after one more entry. */
bft_digest bft_next_head(const struct bft_crypto *crypto, bft_digest head, bft_digest entry);

/* Forms. */
void bft_code_position(struct coder *coder, struct bft_position *mark);
void attestation_code(struct coder *coder, struct attestation *attestation);
void counter_code_view(struct coder *coder, struct counter_view *view);
void counter_code_request(struct coder *coder, struct counter_request *request);

#endif
