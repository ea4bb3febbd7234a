/* SPDX-License-Identifier: Apache-2.0 */
/* bft_list: who the replicas of an epoch are, and what several of them have signed
 * (docs/internals/protocol/bft.md). Values; pure. */
#ifndef KV_BFT_LIST_H
#define KV_BFT_LIST_H

#include "multicast/bft/counter/counter.h"

/* Seven replicas tolerate three Byzantine ones, and four of them are a quorum. */
#define BFT_REPLICAS_MAX 7
#define BFT_QUORUM_MAX   4

/* In place of a replica's number. */
#define BFT_NOBODY UINT8_MAX

/* Keys of clients: the list travels with every answer. */
#define BFT_CLIENTS_MAX 16

/* With the final NUL: the name of a place; HOST:PORT. */
#define BFT_NAME_BYTES    33
#define BFT_ADDRESS_BYTES 112

struct bft_replica {
    bft_public_key key; /* the key of the replica's counter */
    uint32_t epoch;     /* the epoch in which the replica joined */
    uint64_t born_s;    /* since 1970 */
    char place[BFT_NAME_BYTES];
    char address[BFT_ADDRESS_BYTES];
};

struct bft_list {
    uint32_t epoch;         /* from 1 */
    uint32_t faults, count; /* count is 2 * faults + 1; or 4, where one machine may be Byzantine */
    /* After the replicas comes the one that left with the previous epoch, or zeros. It may be the
     * only one that has a snapshot. */
    struct bft_replica replicas[BFT_REPLICAS_MAX + 1];
    uint32_t client_count; /* 0: anybody is served */
    bft_public_key clients[BFT_CLIENTS_MAX];
    /* [AT3] When clients stop trusting the list; 0: never. It is signed, but not part of the
     * digest, so that it can be extended. */
    uint64_t ends_s;
    bft_signature signature;
};

/* Attestations of different replicas for one mark. */
struct bft_quorum {
    uint32_t count;
    struct attestation attestations[BFT_QUORUM_MAX];
};

/* The root of trust: everything else is verified against it. */
struct bft_trust {
    const struct bft_crypto *crypto;
    bft_public_key service;
};

/* Q; and f+1, the number of replicas among which one is correct. */
static inline uint32_t bft_quorum_of(const struct bft_list *list)
{
    return list->count - list->faults;
}
static inline uint32_t bft_witnesses_of(const struct bft_list *list)
{
    return list->faults + 1;
}

static inline uint32_t bft_leader_of(const struct bft_list *list, uint64_t term)
{
    return (uint32_t)term % list->count;
}

/* Encodings. Decoding rejects a count that does not fit the faults, and a repeated key. */
void bft_code_list(struct coder *coder, struct bft_list *list);
void bft_code_quorum(struct coder *coder, struct bft_quorum *quorum);

bft_digest bft_list_digest(const struct bft_crypto *crypto, const struct bft_list *list);
void bft_list_sign(const struct bft_crypto *crypto, const bft_secret *secret,
                   struct bft_list *list);
bool bft_list_is_signed(const struct bft_trust *trust, const struct bft_list *list);

/* [bft.md, rules 17, 18] Return whether `next` may end the epoch of `list`. */
bool bft_list_follows(const struct bft_trust *trust, const struct bft_list *list,
                      const struct bft_list *next);

/* The number of the replica with this key, or BFT_NOBODY. */
uint32_t bft_list_find(const struct bft_list *list, const bft_public_key *key);

/* Return whether a client with this key is served; the service's own always is. */
bool bft_list_admits(const struct bft_trust *trust, const struct bft_list *list,
                     const bft_public_key *key);

/* [bft.md, rule 24] Return whether the replica with this counter key, which joins with `epoch`, may
 * be sent data. */
bool bft_list_may_read(const struct bft_list *list, const bft_public_key *key, uint32_t epoch);

/* Return whether the attestation was signed by the replica that it names, in the list's epoch. LEAD
 * and APPEND also count as ACCEPT [bft.md, rule 5]. */
bool bft_is_attested(const struct bft_trust *trust, const struct bft_list *list,
                     const struct attestation *attestation, enum attestation_kind kind);

/* Return whether exactly `needed` replicas have attested this position. */
bool bft_is_quorum(const struct bft_trust *trust, const struct bft_list *list,
                   const struct bft_quorum *quorum, enum attestation_kind kind,
                   struct bft_position mark, uint32_t needed);

/* Pick `needed` attestations with this mark from those of all replicas; false: there are fewer. */
bool bft_gather(const struct attestation attestations[BFT_REPLICAS_MAX], struct bft_position mark,
                uint32_t needed, struct bft_quorum *ret);

#endif
