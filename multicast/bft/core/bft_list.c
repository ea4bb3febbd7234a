/* SPDX-License-Identifier: Apache-2.0 */
/* bft_list: see the header. */
#include "multicast/bft/core/bft_list.h"

#include <endian.h>

static void code_content(struct coder *coder, struct bft_list *list)
{
    coder_u32(coder, &list->epoch, UINT32_MAX - 1);
    coder_u32(coder, &list->faults, BFT_QUORUM_MAX - 1);
    coder_u32(coder, &list->count, BFT_REPLICAS_MAX);
    coder_require(coder,
                  list->epoch > 0 && list->faults > 0 &&
                      (list->count == 2 * list->faults + 1 || list->count == 5 * list->faults - 1));
    for (uint32_t i = 0; i <= list->count; i++) {
        struct bft_replica *replica = &list->replicas[i];
        coder_raw(coder, &replica->key, sizeof replica->key);
        coder_u32(coder, &replica->epoch, list->epoch);
        coder_u64(coder, &replica->born_s);
        coder_word(coder, replica->place, sizeof replica->place);
        coder_word(coder, replica->address, sizeof replica->address);
        coder_require(coder, bft_list_find(list, &replica->key) >= i);
    }
    coder_u32(coder, &list->client_count, BFT_CLIENTS_MAX);
    coder_raw(coder, list->clients, list->client_count * sizeof *list->clients);
}

void bft_code_list(struct coder *coder, struct bft_list *list)
{
    code_content(coder, list);
    coder_u64(coder, &list->ends_s);
    coder_raw(coder, &list->signature, sizeof list->signature);
}

void bft_code_quorum(struct coder *coder, struct bft_quorum *quorum)
{
    coder_u32(coder, &quorum->count, BFT_QUORUM_MAX);
    for (uint32_t i = 0; i < quorum->count; i++) {
        attestation_code(coder, &quorum->attestations[i]);
    }
}

bft_digest bft_list_digest(const struct bft_crypto *crypto, const struct bft_list *list)
{
    struct kv_buffer bytes = {0};
    code_content(CODER_TO(&bytes), (struct bft_list *)list);
    const bft_digest digest =
        crypto->hash(BFT_HASH_OF_LIST, kv_buffer_slice(&bytes), (kv_slice){0});
    kv_buffer_close(&bytes);
    return digest;
}

static bft_digest signed_digest(const struct bft_crypto *crypto, const struct bft_list *list)
{
    const bft_digest digest = bft_list_digest(crypto, list);
    const uint64_t ends = htole64(list->ends_s);
    return crypto->hash(BFT_HASH_OF_LIFE, BFT_BYTES(digest), BFT_BYTES(ends));
}

void bft_list_sign(const struct bft_crypto *crypto, const bft_secret *secret, struct bft_list *list)
{
    list->signature = crypto->sign(secret, signed_digest(crypto, list));
}

bool bft_list_is_signed(const struct bft_trust *trust, const struct bft_list *list)
{
    return trust->crypto->verify(&trust->service, signed_digest(trust->crypto, list),
                                 &list->signature);
}

bool bft_list_follows(const struct bft_trust *trust, const struct bft_list *list,
                      const struct bft_list *next)
{
    uint32_t changed = 0;
    if (next->epoch != list->epoch + 1 || next->count != list->count) {
        return false;
    }
    for (uint32_t i = 0; i < list->count; i++) {
        if (!BFT_SAME(list->replicas[i].key, next->replicas[i].key)) {
            changed++;
        }
    }
    return changed <= 1 && bft_list_is_signed(trust, next);
}

uint32_t bft_list_find(const struct bft_list *list, const bft_public_key *key)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (BFT_SAME(list->replicas[i].key, *key)) {
            return i;
        }
    }
    return BFT_NOBODY;
}

bool bft_list_admits(const struct bft_trust *trust, const struct bft_list *list,
                     const bft_public_key *key)
{
    bool admits = list->client_count == 0 || BFT_SAME(trust->service, *key);
    for (uint32_t i = 0; i < list->client_count; i++) {
        admits = admits || BFT_SAME(list->clients[i], *key);
    }
    return admits;
}

bool bft_list_may_read(const struct bft_list *list, const bft_public_key *key, uint32_t epoch)
{
    return epoch > list->epoch || bft_list_find(list, key) != BFT_NOBODY;
}

bool bft_is_attested(const struct bft_trust *trust, const struct bft_list *list,
                     const struct attestation *attestation, enum attestation_kind kind)
{
    const bool leads =
        attestation->kind == ATTESTATION_LEAD || attestation->kind == ATTESTATION_APPEND;
    const uint64_t term =
        kind == ATTESTATION_PROMISE ? attestation->promised : attestation->mark.term;
    return (attestation->kind == kind || (kind == ATTESTATION_ACCEPT && leads)) &&
           bft_epoch_of(term) == list->epoch && attestation->replica < list->count &&
           trust->crypto->verify(&list->replicas[attestation->replica].key,
                                 attestation_digest_of(trust->crypto, &trust->service, attestation),
                                 &attestation->signature);
}

bool bft_is_quorum(const struct bft_trust *trust, const struct bft_list *list,
                   const struct bft_quorum *quorum, enum attestation_kind kind,
                   struct bft_position mark, uint32_t needed)
{
    bool good = quorum->count == needed;
    for (uint32_t i = 0; good && i < quorum->count; i++) {
        const struct attestation *attestation = &quorum->attestations[i];
        good = (i == 0 || attestation->replica > attestation[-1].replica) &&
               BFT_SAME(attestation->mark, mark) && bft_is_attested(trust, list, attestation, kind);
    }
    return good;
}

bool bft_gather(const struct attestation attestations[BFT_REPLICAS_MAX], struct bft_position mark,
                uint32_t needed, struct bft_quorum *ret)
{
    ret->count = 0;
    for (uint32_t i = 0; i < BFT_REPLICAS_MAX && ret->count < needed; i++) {
        if (attestations[i].kind != ATTESTATION_NONE && BFT_SAME(attestations[i].mark, mark)) {
            ret->attestations[ret->count++] = attestations[i];
        }
    }
    return ret->count == needed;
}
