/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_list: who the members of an era are, and what several of them have signed (docs/protocol/sealed.md). Values; pure. */
#ifndef KV_SEALED_SEALED_LIST_H
#define KV_SEALED_SEALED_LIST_H

#include "multicast/bft/counter/counter.h"

/* Seven replicas tolerate three Byzantine ones, and four of them are a quorum. */
#define SEALED_MEMBERS_MAX 7
#define SEALED_QUORUM_MAX  4

/* In place of a member's number. */
#define SEALED_NOBODY UINT8_MAX

/* Keys of clients: the list travels with every answer. */
#define SEALED_CLIENTS_MAX 16

/* With the final NUL: the name of a place; HOST:PORT. */
#define SEALED_NAME_BYTES    33
#define SEALED_ADDRESS_BYTES 112

struct sealed_member {
    seal_key key;    /* of its counter */
    uint32_t era;    /* in which it joined */
    uint64_t born_s; /* since 1970 */
    char place[SEALED_NAME_BYTES];
    char address[SEALED_ADDRESS_BYTES];
};

struct sealed_list {
    uint32_t era;           /* from 1 */
    uint32_t faults, count; /* count is 2 * faults + 1; or 4, where one machine may be Byzantine */
    /* After the replicas comes the one that left with the previous epoch, or zeros. It may be the only one that has a snapshot. */
    struct sealed_member members[SEALED_MEMBERS_MAX + 1];
    uint32_t client_count; /* 0: anybody is served */
    seal_key clients[SEALED_CLIENTS_MAX];
    /* [C3] When clients stop trusting the list; 0: never. It is signed, but not part of the digest, so that it can be extended. */
    uint64_t ends_s;
    seal_signature signature;
};

/* Seals of different members for one mark. */
struct sealed_quorum {
    uint32_t count;
    struct seal seals[SEALED_QUORUM_MAX];
};

/* The root of trust: everything else is verified against it. */
struct sealed_trust {
    const struct seal_crypto *crypto;
    seal_key service;
};

/* Q; and f+1, the number of replicas among which one is correct. */
static inline uint32_t sealed_quorum_of(const struct sealed_list *list)
{
    return list->count - list->faults;
}
static inline uint32_t sealed_witnesses_of(const struct sealed_list *list)
{
    return list->faults + 1;
}

static inline uint32_t sealed_leader_of(const struct sealed_list *list, uint64_t term)
{
    return (uint32_t)term % list->count;
}

/* Encodings. Decoding rejects a count that does not fit the faults, and a repeated key. */
void sealed_code_list(struct coder *coder, struct sealed_list *list);
void sealed_code_quorum(struct coder *coder, struct sealed_quorum *quorum);

seal_digest sealed_list_digest(const struct seal_crypto *crypto, const struct sealed_list *list);
void sealed_list_sign(const struct seal_crypto *crypto, const seal_secret *secret,
                      struct sealed_list *list);
bool sealed_list_is_signed(const struct sealed_trust *trust, const struct sealed_list *list);

/* [rules 17, 18] Whether `next` may end the era of `list`. */
bool sealed_list_follows(const struct sealed_trust *trust, const struct sealed_list *list,
                         const struct sealed_list *next);

/* The number of the member with this key, or SEALED_NOBODY. */
uint32_t sealed_list_find(const struct sealed_list *list, const seal_key *key);

/* Whether a client with this key is served; the service's own always is. */
bool sealed_list_admits(const struct sealed_trust *trust, const struct sealed_list *list,
                        const seal_key *key);

/* [rule 24] Whether the replica with this counter key, which joins with `era`, may be sent data. */
bool sealed_list_may_read(const struct sealed_list *list, const seal_key *key, uint32_t era);

/* Whether the replica that the attestation names has signed it, in the epoch of the list. LEAD and APPEND also count as ACCEPT [rule 5]. */
bool sealed_is_sealed(const struct sealed_trust *trust, const struct sealed_list *list,
                      const struct seal *seal, enum seal_kind kind);

/* Whether exactly `needed` members have attested this position. */
bool sealed_is_quorum(const struct sealed_trust *trust, const struct sealed_list *list,
                      const struct sealed_quorum *quorum, enum seal_kind kind,
                      struct seal_mark mark, uint32_t needed);

/* Pick `needed` seals with this mark from those of all members; false: there are fewer. */
bool sealed_gather(const struct seal seals[SEALED_MEMBERS_MAX], struct seal_mark mark,
                   uint32_t needed, struct sealed_quorum *ret);

#endif
