/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_packet: see the header. */
#include "multicast/bft/sealed/sealed_packet.h"

void sealed_code_packet(struct coder *coder, struct sealed_packet *packet)
{
    coder_raw(coder, &packet->key, sizeof packet->key);
    coder_raw(coder, &packet->instance, sizeof packet->instance);
    coder_slice(coder, &packet->calls, SEALED_PACKET_BYTES_MAX);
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

void sealed_code_call(struct coder *coder, struct sealed_call *call)
{
    code_id(coder, &call->id);
    coder_u64(coder, &call->floor);
    coder_bool(coder, &call->reads);
    coder_slice(coder, &call->body, KV_BODY_BYTES_MAX);
}

void sealed_code_answer(struct coder *coder, struct sealed_answer *answer)
{
    code_id(coder, &answer->id);
    coder_raw(coder, &answer->request, sizeof answer->request);
    coder_u32(coder, &answer->outcome, SEALED_UNSUPPORTED);
    code_timestamp(coder, &answer->timestamp);
    coder_slice(coder, &answer->body, KV_BODY_BYTES_MAX);
}

seal_digest sealed_packet_client(const struct sealed_trust *trust,
                                 const struct sealed_packet *packet)
{
    const seal_key keys[] = {trust->service, packet->key};
    return trust->crypto->hash(SEAL_OF_CLIENT, SEAL_BYTES(keys), SEAL_BYTES(packet->instance));
}

seal_digest sealed_packet_digest(const struct sealed_trust *trust,
                                 const struct sealed_packet *packet)
{
    const seal_digest client = sealed_packet_client(trust, packet);
    return trust->crypto->hash(SEAL_OF_PACKET, SEAL_BYTES(client), packet->calls);
}

seal_digest sealed_leaf(const struct seal_crypto *crypto, seal_digest client, kv_slice answers)
{
    return crypto->hash(SEAL_OF_LEAF, SEAL_BYTES(client), answers);
}

static seal_digest branch(const struct seal_crypto *crypto, seal_digest left, seal_digest right)
{
    return crypto->hash(SEAL_OF_BRANCH, SEAL_BYTES(left), SEAL_BYTES(right));
}

void sealed_tree_grow(const struct seal_crypto *crypto, seal_digest *tree, uint32_t depth)
{
    for (size_t i = (1U << depth) - 1; i > 0; i--) {
        tree[i] = branch(crypto, tree[2 * i], tree[2 * i + 1]);
    }
}

void sealed_tree_path(const seal_digest *tree, struct sealed_reply *reply)
{
    const uint32_t leaf = (1U << reply->depth) + reply->position;
    for (uint32_t i = 0; i < reply->depth; i++) {
        reply->path[i] = tree[(leaf >> i) ^ 1];
    }
}

static seal_digest root_of(const struct seal_crypto *crypto, const struct sealed_reply *reply)
{
    seal_digest digest = sealed_leaf(crypto, reply->client, reply->answers);
    for (uint32_t i = 0; i < reply->depth; i++) {
        digest = (reply->position >> i & 1) != 0 ? branch(crypto, reply->path[i], digest)
                                                 : branch(crypto, digest, reply->path[i]);
    }
    return digest;
}

struct seal_mark sealed_answers_mark(const struct seal_crypto *crypto,
                                     const struct sealed_list *list, uint64_t index,
                                     seal_digest root)
{
    const seal_digest digest = sealed_list_digest(crypto, list);
    return (struct seal_mark){seal_first_term(list->era), index,
                              crypto->hash(SEAL_OF_ANSWERS, SEAL_BYTES(digest), SEAL_BYTES(root))};
}

/* Saves the check of a signature with nearly every answer. */
static bool is_believed(const struct sealed_belief *belief, const struct sealed_list *list)
{
    const seal_digest known = sealed_list_digest(belief->trust.crypto, &belief->list);
    const seal_digest shown = sealed_list_digest(belief->trust.crypto, list);
    return SEAL_SAME(known, shown) && list->ends_s == belief->list.ends_s &&
           SEAL_SAME(list->signature, belief->list.signature);
}

const char *sealed_doubt(struct sealed_belief *belief, const struct sealed_reply *reply,
                         uint64_t now_s)
{
    const struct sealed_trust *trust = &belief->trust;
    struct coder coder = {.rest = reply->list};
    struct sealed_list list = {0};
    sealed_code_list(&coder, &list);
    if (!coder_is_done(&coder) ||
        !(is_believed(belief, &list) || sealed_list_is_signed(trust, &list))) {
        return "its membership list is not signed with the service's signing key";
    }
    if (list.era < belief->list.era) {
        return "its membership list is from an earlier configuration epoch";
    }
    if (list.ends_s != 0 && list.ends_s < now_s) {
        return "its membership list has expired; sign it again with 'kvctl service deploy'";
    }
    const struct seal_mark mark = sealed_answers_mark(
        trust->crypto, &list, reply->seals.seals[0].mark.index, root_of(trust->crypto, reply));
    if (!sealed_is_quorum(trust, &list, &reply->seals, SEAL_ANSWERS, mark,
                          sealed_witnesses_of(&list))) {
        return "too few replicas signed this answer";
    }
    belief->list = list;
    return NULL;
}
