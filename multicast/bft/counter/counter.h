/* SPDX-License-Identifier: Apache-2.0 */
/* counter: holds a replica's only signing key, and attests each position of the log once (docs/protocol/sealed.md).
 *
 * A Byzantine replica may say anything, but not two things for one position. This is the pure part: the rules, and the attestations that they allow.
 * counter_file.h keeps the state, counter_socket.h puts it into a process of its own.
 *
 * Ownership.  All types are values. Threads: one at a time for a state. */
#ifndef KV_COUNTER_COUNTER_H
#define KV_COUNTER_COUNTER_H

#include "multicast/bft/counter/coder.h"

typedef struct {
    uint8_t bytes[32];
} seal_digest;
typedef struct {
    uint8_t bytes[32];
} seal_key;
typedef struct {
    uint8_t bytes[64];
} seal_signature;
typedef struct {
    uint8_t seed[32];
    seal_key key;
} seal_secret;

/* Equality of two of the above, or of two marks: none has padding. */
#define SEAL_SAME(a, b) (memcmp(&(a), &(b), sizeof(a)) == 0)
#define SEAL_BYTES(a)   kv_slice_of(&(a), sizeof(a))

/* What is hashed begins with its purpose, so that nothing passes for something else. */
enum seal_purpose {
    SEAL_OF_SEAL = 1,
    SEAL_OF_ENTRY,
    SEAL_OF_HEAD,
    SEAL_OF_LIST,
    SEAL_OF_LIFE,
    SEAL_OF_CHOICE,
    SEAL_OF_CHECKPOINT,
    SEAL_OF_PACKET,
    SEAL_OF_CLIENT,
    SEAL_OF_REQUEST,
    SEAL_OF_LEAF,
    SEAL_OF_BRANCH,
    SEAL_OF_ANSWERS,
    SEAL_OF_REPORT,
    SEAL_OF_STATE,
    SEAL_OF_ROW,
    SEAL_OF_FILE,
    SEAL_OF_POLICY,
    SEAL_OF_STANDING,
    SEAL_OF_VOTE,
    SEAL_OF_MODULE,
    SEAL_OF_BACKUP,
    SEAL_OF_DEALING,
    SEAL_OF_COEFFICIENT
};

/* Pure functions, for any thread: libsodium's (counter_sodium.h), or the simulator's cheap ones. */
struct seal_crypto {
    /* Of `a` followed by `b`; for each purpose `a` has one size, or tells its own. */
    seal_digest (*hash)(enum seal_purpose purpose, kv_slice a, kv_slice b);
    seal_signature (*sign)(const seal_secret *secret, seal_digest digest);
    bool (*verify)(const seal_key *key, seal_digest digest, const seal_signature *signature);
};

/* A place in the log, in a term; the head hashes all entries up to it. */
struct seal_mark {
    uint64_t term, index;
    seal_digest head;
};

/* A term has its era in the upper half. */
static inline uint32_t seal_era(uint64_t term)
{
    return (uint32_t)(term >> 32);
}
static inline uint64_t seal_first_term(uint32_t era)
{
    return (uint64_t)era << 32;
}

enum seal_kind {
    SEAL_NONE,
    SEAL_PROMISE, /* to attest nothing below term `promised`; shows the last position */
    SEAL_LEAD,    /* the start of a term, once */
    SEAL_APPEND,  /* the leader's next entry */
    SEAL_ACCEPT,  /* this member has the log up to here */
    /* Notes, which do not change the counter's state. */
    SEAL_SUSPECT,
    SEAL_CHOICE,
    SEAL_OPEN,
    SEAL_CHECK,
    SEAL_ANSWERS,
    SEAL_REPORT
};

/* What a counter has signed. */
struct seal {
    enum seal_kind kind;
    uint32_t member;   /* whose key to try; not signed */
    uint64_t promised; /* PROMISE; else 0 */
    struct seal_mark mark;
    seal_signature signature;
};

/* Of PROMISE only the term counts; of APPEND the term, and the digest of the entry as the head. */
struct counter_request {
    enum seal_kind kind;
    struct seal_mark mark;
};

/* What anybody may know of a counter. */
struct counter_view {
    seal_key service, key;
    uint64_t promised;
    struct seal last; /* LEAD, APPEND, ACCEPT or none */
};

struct counter {
    seal_secret secret;
    struct counter_view view;
};

/* Sign, if the rules allow it; false: refused, nothing has changed. Unless it is a note, the state has to be durable before *ret leaves. */
bool counter_sign(struct counter *counter, const struct seal_crypto *crypto,
                  const struct counter_request *request, struct seal *ret);

static inline bool seal_is_note(enum seal_kind kind)
{
    return kind >= SEAL_SUSPECT;
}

/* The digest that an attestation signs. */
seal_digest seal_digest_of(const struct seal_crypto *crypto, const seal_key *service,
                           const struct seal *seal);

/* The head after one more entry. */
seal_digest seal_next_head(const struct seal_crypto *crypto, seal_digest head, seal_digest entry);

/* Forms. */
void seal_code_mark(struct coder *coder, struct seal_mark *mark);
void seal_code(struct coder *coder, struct seal *seal);
void counter_code_view(struct coder *coder, struct counter_view *view);
void counter_code_request(struct coder *coder, struct counter_request *request);

#endif
