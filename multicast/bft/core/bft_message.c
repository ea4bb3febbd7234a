/* SPDX-License-Identifier: Apache-2.0 */
/* bft_message: the only place that knows the bytes of these messages. */
#include "multicast/bft/core/bft_message.h"

#define MAGIC UINT32_C(0x3153564b) /* "KVS1" */

static void bft_code_attestation(struct coder *coder, struct attestation *attestation)
{
    attestation_code(coder, attestation);
}

static void bft_code_nonce(struct coder *coder, bft_digest *nonce)
{
    coder_raw(coder, nonce, sizeof *nonce);
}

void bft_code_block(struct coder *coder, struct bft_block *block)
{
    coder_u64(coder, &block->index);
    coder_raw(coder, &block->parent, sizeof block->parent);
    coder_slice(coder, &block->body, BFT_ENTRY_BYTES_MAX);
}

static void bft_code_blocks(struct coder *coder, struct bft_blocks *blocks)
{
    coder_u32(coder, &blocks->count, BFT_WINDOW_MAX);
    for (uint32_t i = 0; i < blocks->count; i++) {
        bft_code_block(coder, &blocks->at[i]);
    }
}

void bft_code_evidence(struct coder *coder, struct bft_evidence *evidence)
{
    bft_code_quorum(coder, &evidence->opening);
    attestation_code(coder, &evidence->lead);
    attestation_code(coder, &evidence->tip);
}

static void bft_code_entries(struct coder *coder, struct bft_entries *entries)
{
    bft_code_evidence(coder, &entries->evidence);
    bft_code_blocks(coder, &entries->blocks);
}

static void bft_code_promise(struct coder *coder, struct bft_promise *promise)
{
    attestation_code(coder, &promise->attestation);
    bft_code_evidence(coder, &promise->evidence);
}

static void code_promises(struct coder *coder, struct bft_choice *choice)
{
    coder_u32(coder, &choice->count, BFT_QUORUM_MAX);
    for (uint32_t i = 0; i < choice->count; i++) {
        bft_code_promise(coder, &choice->promises[i]);
    }
}

static void bft_code_choice(struct coder *coder, struct bft_choice *choice)
{
    attestation_code(coder, &choice->attestation);
    code_promises(coder, choice);
}

static void code_checkpoint(struct coder *coder, struct bft_certificate *certificate)
{
    bft_code_position(coder, &certificate->at);
    coder_raw(coder, &certificate->state.digest, sizeof certificate->state.digest);
    coder_u64(coder, &certificate->state.bytes);
    bft_code_position(coder, &certificate->begin);
}

void bft_code_certificate(struct coder *coder, struct bft_certificate *certificate)
{
    code_checkpoint(coder, certificate);
    bft_code_list(coder, &certificate->list);
    bft_code_quorum(coder, &certificate->checks);
}

static void bft_code_fetch(struct coder *coder, struct bft_fetch *fetch)
{
    coder_u32(coder, &fetch->epoch, UINT32_MAX);
    coder_u64(coder, &fetch->commit);
    coder_u64(coder, &fetch->certified);
    bft_code_position(coder, &fetch->wanted);
}

static void bft_code_give(struct coder *coder, struct bft_give *give)
{
    bft_code_quorum(coder, &give->proof);
    bft_code_blocks(coder, &give->blocks);
}

static void bft_code_request(struct coder *coder, struct bft_request *request)
{
    coder_bool(coder, &request->to_all);
    coder_bool(coder, &request->passed);
    coder_slice(coder, &request->packet, BFT_PACKET_BYTES_MAX);
}

static void bft_code_piece(struct coder *coder, struct bft_piece *piece)
{
    coder_u64(coder, &piece->index);
    coder_u64(coder, &piece->offset);
    coder_u64(coder, &piece->total);
    coder_slice(coder, &piece->certificate, BFT_BYTES_WANTED);
    coder_slice(coder, &piece->bytes, BFT_BYTES_WANTED);
}

static void bft_code_reply(struct coder *coder, struct bft_reply *reply)
{
    coder_u32(coder, &reply->leader, BFT_REPLICAS_MAX - 1);
    coder_slice(coder, &reply->list, BFT_BYTES_WANTED);
    coder_raw(coder, &reply->client, sizeof reply->client);
    coder_slice(coder, &reply->answers, BFT_ANSWERS_BYTES_MAX);
    coder_u32(coder, &reply->depth, BFT_DEPTH_MAX);
    coder_u32(coder, &reply->position, (1U << reply->depth) - 1);
    coder_raw(coder, reply->path, reply->depth * sizeof *reply->path);
    bft_code_quorum(coder, &reply->attestations);
}

static void code_reported(struct coder *coder, struct bft_report *report)
{
    bft_code_nonce(coder, &report->nonce);
    coder_raw(coder, &report->key, sizeof report->key);
    coder_u64(coder, &report->term);
    coder_u64(coder, &report->executed);
    coder_u64(coder, &report->certified);
    coder_u32(coder, &report->accused, UINT8_MAX);
    coder_bool(coder, &report->ready);
    bft_code_list(coder, &report->list);
}

static void bft_code_report(struct coder *coder, struct bft_report *report)
{
    code_reported(coder, report);
    attestation_code(coder, &report->attestation);
}

static void code_stated(struct coder *coder, struct bft_standing *standing)
{
    bft_code_nonce(coder, &standing->nonce);
    coder_raw(coder, &standing->key, sizeof standing->key);
    coder_u32(coder, &standing->version, UINT32_MAX);
    coder_u32(coder, &standing->hold, BFT_HOLD_CRASHED);
    coder_u64(coder, &standing->executed);
    coder_bool(coder, &standing->suspended);
    coder_bool(coder, &standing->dealt);
    coder_word(coder, standing->monitor, sizeof standing->monitor);
    bft_code_policy(coder, &standing->policy);
}

static void bft_code_standing(struct coder *coder, struct bft_standing *standing)
{
    code_stated(coder, standing);
    attestation_code(coder, &standing->attestation);
}

static void bft_code_vouch(struct coder *coder, struct bft_vouch *vouch)
{
    bft_code_nonce(coder, &vouch->nonce);
    coder_slice(coder, &vouch->key, KV_KEY_BYTES_MAX);
    coder_slice(coder, &vouch->reply, 2 * KV_VALUE_BYTES_MAX);
    frost_code_round(coder, &vouch->round);
}

static void bft_code_share(struct coder *coder, struct bft_share *share)
{
    bft_code_nonce(coder, &share->nonce);
    coder_raw(coder, &share->dealing, sizeof share->dealing);
    frost_code_answer(coder, &share->answer);
}

static bool code_fields(struct coder *coder, struct bft_message *message)
{
    switch (message->kind) {
#define X(NAME, name, number, form)                                                                \
    case BFT_##NAME:                                                                               \
        bft_code_##form(coder, &message->form);                                                    \
        return true;
        BFT_MESSAGES(X) /* NOLINT(bugprone-branch-clone): messages share forms */
#undef X
    }
    return false;
}

void bft_encode(const struct bft_message *message, struct kv_buffer *ret)
{
    struct coder coder = {.out = ret};
    coder_u32(&coder, &(uint32_t){MAGIC}, UINT32_MAX);
    coder_u32(&coder, &(uint32_t){message->kind}, UINT8_MAX);
    (void)code_fields(&coder, (struct bft_message *)message);
}

bool bft_decode(kv_slice frame, struct bft_message *ret)
{
    struct coder coder = {.rest = frame};
    uint32_t magic, kind;
    coder_u32(&coder, &magic, UINT32_MAX);
    coder_u32(&coder, &kind, UINT8_MAX);
    memset(ret, 0, sizeof *ret);
    ret->kind = (enum bft_kind)kind;
    return magic == MAGIC && code_fields(&coder, ret) && coder_is_done(&coder);
}

enum bft_kind bft_frame_kind(kv_slice frame)
{
    return (enum bft_kind)frame.data[sizeof(uint32_t)];
}

bool bft_frame_has_data(kv_slice frame)
{
    const enum bft_kind kind = bft_frame_kind(frame);
    return kind == BFT_ENTRIES || kind == BFT_GIVE || kind == BFT_PIECE || kind == BFT_REQUEST ||
           kind == BFT_REPLY;
}

/* Frees the bytes. */
static bft_digest digest_of(const struct bft_crypto *crypto, enum bft_purpose purpose,
                            struct kv_buffer *bytes)
{
    const bft_digest digest = crypto->hash(purpose, kv_buffer_slice(bytes), (kv_slice){0});
    kv_buffer_close(bytes);
    return digest;
}

struct bft_position bft_check_mark(const struct bft_crypto *crypto,
                                   const struct bft_certificate *certificate)
{
    const bft_digest list = bft_list_digest(crypto, &certificate->list);
    struct kv_buffer bytes = {0};
    code_checkpoint(CODER_TO(&bytes), (struct bft_certificate *)certificate);
    kv_buffer_append(&bytes, &list, sizeof list);
    return (struct bft_position){certificate->at.term, certificate->at.index,
                                 digest_of(crypto, BFT_HASH_OF_CHECKPOINT, &bytes)};
}

struct bft_position bft_choice_mark(const struct bft_crypto *crypto,
                                    const struct bft_choice *choice)
{
    struct kv_buffer bytes = {0};
    code_promises(CODER_TO(&bytes), (struct bft_choice *)choice);
    return (struct bft_position){choice->promises[0].attestation.promised, 0,
                                 digest_of(crypto, BFT_HASH_OF_CHOICE, &bytes)};
}

struct bft_position bft_report_mark(const struct bft_crypto *crypto,
                                    const struct bft_report *report)
{
    struct kv_buffer bytes = {0};
    code_reported(CODER_TO(&bytes), (struct bft_report *)report);
    return (struct bft_position){report->term, 0, digest_of(crypto, BFT_HASH_OF_REPORT, &bytes)};
}

struct bft_position bft_standing_mark(const struct bft_crypto *crypto, uint32_t epoch,
                                      const struct bft_standing *standing)
{
    struct kv_buffer bytes = {0};
    code_stated(CODER_TO(&bytes), (struct bft_standing *)standing);
    return (struct bft_position){bft_first_term(epoch), 0,
                                 digest_of(crypto, BFT_HASH_OF_STANDING, &bytes)};
}

bft_digest bft_dealing_digest(const struct bft_crypto *crypto, const struct bft_dealing *dealing)
{
    return crypto->hash(BFT_HASH_OF_DEALING,
                        kv_slice_of(dealing, offsetof(struct bft_dealing, signature)),
                        (kv_slice){0});
}

bool bft_dealing_is_for(const struct bft_trust *trust, const struct bft_dealing *dealing,
                        const struct bft_list *list)
{
    const bft_digest digest = bft_list_digest(trust->crypto, list);
    return BFT_SAME(digest, dealing->list) &&
           trust->crypto->verify(&trust->service, bft_dealing_digest(trust->crypto, dealing),
                                 &dealing->signature);
}

bool bft_certifies(const struct bft_trust *trust, const struct bft_list *list,
                   const struct bft_certificate *certificate, uint64_t after)
{
    return certificate->at.index > after &&
           bft_is_quorum(trust, list, &certificate->checks, ATTESTATION_CHECK,
                         bft_check_mark(trust->crypto, certificate), list->faults + 1);
}
