/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_list: see the header. */
#include "multicast/bft/sealed/sealed_list.h"

#include <endian.h>

static void code_content(struct coder *coder, struct sealed_list *list)
{
    coder_u32(coder, &list->era, UINT32_MAX - 1);
    coder_u32(coder, &list->faults, SEALED_QUORUM_MAX - 1);
    coder_u32(coder, &list->count, SEALED_MEMBERS_MAX);
    coder_require(coder,
                  list->era > 0 && list->faults > 0 &&
                      (list->count == 2 * list->faults + 1 || list->count == 5 * list->faults - 1));
    for (uint32_t i = 0; i <= list->count; i++) {
        struct sealed_member *member = &list->members[i];
        coder_raw(coder, &member->key, sizeof member->key);
        coder_u32(coder, &member->era, list->era);
        coder_u64(coder, &member->born_s);
        coder_word(coder, member->place, sizeof member->place);
        coder_word(coder, member->address, sizeof member->address);
        coder_require(coder, sealed_list_find(list, &member->key) >= i);
    }
    coder_u32(coder, &list->client_count, SEALED_CLIENTS_MAX);
    coder_raw(coder, list->clients, list->client_count * sizeof *list->clients);
}

void sealed_code_list(struct coder *coder, struct sealed_list *list)
{
    code_content(coder, list);
    coder_u64(coder, &list->ends_s);
    coder_raw(coder, &list->signature, sizeof list->signature);
}

void sealed_code_quorum(struct coder *coder, struct sealed_quorum *quorum)
{
    coder_u32(coder, &quorum->count, SEALED_QUORUM_MAX);
    for (uint32_t i = 0; i < quorum->count; i++) {
        seal_code(coder, &quorum->seals[i]);
    }
}

seal_digest sealed_list_digest(const struct seal_crypto *crypto, const struct sealed_list *list)
{
    struct kv_buffer bytes = {0};
    code_content(CODER_TO(&bytes), (struct sealed_list *)list);
    const seal_digest digest = crypto->hash(SEAL_OF_LIST, kv_buffer_slice(&bytes), (kv_slice){0});
    kv_buffer_close(&bytes);
    return digest;
}

static seal_digest signed_digest(const struct seal_crypto *crypto, const struct sealed_list *list)
{
    const seal_digest digest = sealed_list_digest(crypto, list);
    const uint64_t ends = htole64(list->ends_s);
    return crypto->hash(SEAL_OF_LIFE, SEAL_BYTES(digest), SEAL_BYTES(ends));
}

void sealed_list_sign(const struct seal_crypto *crypto, const seal_secret *secret,
                      struct sealed_list *list)
{
    list->signature = crypto->sign(secret, signed_digest(crypto, list));
}

bool sealed_list_is_signed(const struct sealed_trust *trust, const struct sealed_list *list)
{
    return trust->crypto->verify(&trust->service, signed_digest(trust->crypto, list),
                                 &list->signature);
}

bool sealed_list_follows(const struct sealed_trust *trust, const struct sealed_list *list,
                         const struct sealed_list *next)
{
    uint32_t changed = 0;
    if (next->era != list->era + 1 || next->count != list->count) {
        return false;
    }
    for (uint32_t i = 0; i < list->count; i++) {
        if (!SEAL_SAME(list->members[i].key, next->members[i].key)) {
            changed++;
        }
    }
    return changed <= 1 && sealed_list_is_signed(trust, next);
}

uint32_t sealed_list_find(const struct sealed_list *list, const seal_key *key)
{
    for (uint32_t i = 0; i < list->count; i++) {
        if (SEAL_SAME(list->members[i].key, *key)) {
            return i;
        }
    }
    return SEALED_NOBODY;
}

bool sealed_list_admits(const struct sealed_trust *trust, const struct sealed_list *list,
                        const seal_key *key)
{
    bool admits = list->client_count == 0 || SEAL_SAME(trust->service, *key);
    for (uint32_t i = 0; i < list->client_count; i++) {
        admits = admits || SEAL_SAME(list->clients[i], *key);
    }
    return admits;
}

bool sealed_list_may_read(const struct sealed_list *list, const seal_key *key, uint32_t era)
{
    return era > list->era || sealed_list_find(list, key) != SEALED_NOBODY;
}

bool sealed_is_sealed(const struct sealed_trust *trust, const struct sealed_list *list,
                      const struct seal *seal, enum seal_kind kind)
{
    const bool leads = seal->kind == SEAL_LEAD || seal->kind == SEAL_APPEND;
    const uint64_t term = kind == SEAL_PROMISE ? seal->promised : seal->mark.term;
    return (seal->kind == kind || (kind == SEAL_ACCEPT && leads)) && seal_era(term) == list->era &&
           seal->member < list->count &&
           trust->crypto->verify(&list->members[seal->member].key,
                                 seal_digest_of(trust->crypto, &trust->service, seal),
                                 &seal->signature);
}

bool sealed_is_quorum(const struct sealed_trust *trust, const struct sealed_list *list,
                      const struct sealed_quorum *quorum, enum seal_kind kind,
                      struct seal_mark mark, uint32_t needed)
{
    bool good = quorum->count == needed;
    for (uint32_t i = 0; good && i < quorum->count; i++) {
        const struct seal *seal = &quorum->seals[i];
        good = (i == 0 || seal->member > seal[-1].member) && SEAL_SAME(seal->mark, mark) &&
               sealed_is_sealed(trust, list, seal, kind);
    }
    return good;
}

bool sealed_gather(const struct seal seals[SEALED_MEMBERS_MAX], struct seal_mark mark,
                   uint32_t needed, struct sealed_quorum *ret)
{
    ret->count = 0;
    for (uint32_t i = 0; i < SEALED_MEMBERS_MAX && ret->count < needed; i++) {
        if (seals[i].kind != SEAL_NONE && SEAL_SAME(seals[i].mark, mark)) {
            ret->seals[ret->count++] = seals[i];
        }
    }
    return ret->count == needed;
}
