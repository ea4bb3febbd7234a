/* SPDX-License-Identifier: Apache-2.0 */
/* bft_packet: see the header. */
#include "multicast/bft/core/bft_packet.h"

void bft_code_packet(struct coder *coder, struct bft_packet *packet)
{
    coder_raw(coder, &packet->key, sizeof packet->key);
    coder_raw(coder, &packet->instance, sizeof packet->instance);
    coder_slice(coder, &packet->calls, BFT_PACKET_BYTES_MAX);
    coder_raw(coder, &packet->signature, sizeof packet->signature);
}

static void code_timestamp(struct coder *coder, kv_timestamp *timestamp)
{
    uint32_t group = coder->out != NULL ? timestamp->group.value : 0;
    coder_u64(coder, &timestamp->clock.value);
    coder_u32(coder, &group, KV_GROUPS_MAX - 1);
    timestamp->group.value = (uint16_t)group;
}

static void code_id(struct coder *coder, kv_message_id *id)
{
    code_timestamp(coder, &id->session.registered);
    coder_u64(coder, &id->sequence);
    coder_u32(coder, &id->attempt, KV_ATTEMPT_LAST);
}

void bft_code_call(struct coder *coder, struct bft_call *call)
{
    code_id(coder, &call->id);
    coder_u64(coder, &call->floor);
    coder_bool(coder, &call->reads);
    coder_slice(coder, &call->body, KV_BODY_BYTES_MAX);
}

void bft_code_answer(struct coder *coder, struct bft_answer *answer)
{
    code_id(coder, &answer->id);
    coder_raw(coder, &answer->request, sizeof answer->request);
    coder_u32(coder, &answer->outcome, BFT_UNSUPPORTED);
    code_timestamp(coder, &answer->timestamp);
    coder_slice(coder, &answer->body, KV_BODY_BYTES_MAX);
}

bft_digest bft_packet_client(const struct bft_trust *trust, const struct bft_packet *packet)
{
    const bft_public_key keys[] = {trust->service, packet->key};
    return trust->crypto->hash(BFT_HASH_OF_CLIENT, BFT_BYTES(keys), BFT_BYTES(packet->instance));
}

bft_digest bft_packet_digest(const struct bft_trust *trust, const struct bft_packet *packet)
{
    const bft_digest client = bft_packet_client(trust, packet);
    return trust->crypto->hash(BFT_HASH_OF_PACKET, BFT_BYTES(client), packet->calls);
}

bft_digest bft_leaf(const struct bft_crypto *crypto, bft_digest client, kv_slice answers)
{
    return crypto->hash(BFT_HASH_OF_LEAF, BFT_BYTES(client), answers);
}

static bft_digest branch(const struct bft_crypto *crypto, bft_digest left, bft_digest right)
{
    return crypto->hash(BFT_HASH_OF_BRANCH, BFT_BYTES(left), BFT_BYTES(right));
}

void bft_tree_grow(const struct bft_crypto *crypto, bft_digest *tree, uint32_t depth)
{
    for (size_t i = (1U << depth) - 1; i > 0; i--) {
        tree[i] = branch(crypto, tree[2 * i], tree[2 * i + 1]);
    }
}

void bft_tree_path(const bft_digest *tree, struct bft_reply *reply)
{
    const uint32_t leaf = (1U << reply->depth) + reply->position;
    for (uint32_t i = 0; i < reply->depth; i++) {
        reply->path[i] = tree[(leaf >> i) ^ 1];
    }
}

static bft_digest root_of(const struct bft_crypto *crypto, const struct bft_reply *reply)
{
    bft_digest digest = bft_leaf(crypto, reply->client, reply->answers);
    for (uint32_t i = 0; i < reply->depth; i++) {
        digest = (reply->position >> i & 1) != 0 ? branch(crypto, reply->path[i], digest)
                                                 : branch(crypto, digest, reply->path[i]);
    }
    return digest;
}

struct bft_position bft_answers_mark(const struct bft_crypto *crypto, const struct bft_list *list,
                                     uint64_t index, bft_digest root)
{
    const bft_digest digest = bft_list_digest(crypto, list);
    return (struct bft_position){
        bft_first_term(list->epoch), index,
        crypto->hash(BFT_HASH_OF_ANSWERS, BFT_BYTES(digest), BFT_BYTES(root))};
}

/* Saves the check of a signature with nearly every answer. */
static bool is_known_list(const struct bft_verifier *verifier, const struct bft_list *list)
{
    const bft_digest known = bft_list_digest(verifier->trust.crypto, &verifier->list);
    const bft_digest shown = bft_list_digest(verifier->trust.crypto, list);
    return BFT_SAME(known, shown) && list->ends_s == verifier->list.ends_s &&
           BFT_SAME(list->signature, verifier->list.signature);
}

const char *bft_doubt(struct bft_verifier *verifier, const struct bft_reply *reply, uint64_t now_s)
{
    const struct bft_trust *trust = &verifier->trust;
    struct coder coder = {.rest = reply->list};
    struct bft_list list = {0};
    bft_code_list(&coder, &list);
    if (!coder_is_done(&coder) ||
        !(is_known_list(verifier, &list) || bft_list_is_signed(trust, &list))) {
        return "its membership list is not signed with the service's signing key";
    }
    if (list.epoch < verifier->list.epoch) {
        return "its membership list is from an earlier configuration epoch";
    }
    if (list.ends_s != 0 && list.ends_s < now_s) {
        return "its membership list has expired; sign it again with 'kvctl service deploy'";
    }
    const struct bft_position mark =
        bft_answers_mark(trust->crypto, &list, reply->attestations.attestations[0].mark.index,
                         root_of(trust->crypto, reply));
    if (!bft_is_quorum(trust, &list, &reply->attestations, ATTESTATION_ANSWERS, mark,
                       bft_witnesses_of(&list))) {
        return "too few replicas signed this answer";
    }
    verifier->list = list;
    return NULL;
}
