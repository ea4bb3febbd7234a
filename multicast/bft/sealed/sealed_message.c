/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_message: the only place that knows the bytes of these messages. */
#include "multicast/bft/sealed/sealed_message.h"

#define MAGIC UINT32_C(0x3153564b) /* "KVS1" */

static void sealed_code_seal(struct coder *coder, struct seal *seal)
{
    seal_code(coder, seal);
}

static void sealed_code_nonce(struct coder *coder, seal_digest *nonce)
{
    coder_raw(coder, nonce, sizeof *nonce);
}

void sealed_code_block(struct coder *coder, struct sealed_block *block)
{
    coder_u64(coder, &block->index);
    coder_raw(coder, &block->parent, sizeof block->parent);
    coder_slice(coder, &block->body, SEALED_ENTRY_BYTES_MAX);
}

static void sealed_code_blocks(struct coder *coder, struct sealed_blocks *blocks)
{
    coder_u32(coder, &blocks->count, SEALED_WINDOW_MAX);
    for (uint32_t i = 0; i < blocks->count; i++) {
        sealed_code_block(coder, &blocks->at[i]);
    }
}

void sealed_code_evidence(struct coder *coder, struct sealed_evidence *evidence)
{
    sealed_code_quorum(coder, &evidence->opening);
    seal_code(coder, &evidence->lead);
    seal_code(coder, &evidence->tip);
}

static void sealed_code_entries(struct coder *coder, struct sealed_entries *entries)
{
    sealed_code_evidence(coder, &entries->evidence);
    sealed_code_blocks(coder, &entries->blocks);
}

static void sealed_code_promise(struct coder *coder, struct sealed_promise *promise)
{
    seal_code(coder, &promise->seal);
    sealed_code_evidence(coder, &promise->evidence);
}

static void code_promises(struct coder *coder, struct sealed_choice *choice)
{
    coder_u32(coder, &choice->count, SEALED_QUORUM_MAX);
    for (uint32_t i = 0; i < choice->count; i++) {
        sealed_code_promise(coder, &choice->promises[i]);
    }
}

static void sealed_code_choice(struct coder *coder, struct sealed_choice *choice)
{
    seal_code(coder, &choice->seal);
    code_promises(coder, choice);
}

static void code_checkpoint(struct coder *coder, struct sealed_certificate *certificate)
{
    seal_code_mark(coder, &certificate->at);
    coder_raw(coder, &certificate->state.digest, sizeof certificate->state.digest);
    coder_u64(coder, &certificate->state.bytes);
    seal_code_mark(coder, &certificate->begin);
}

void sealed_code_certificate(struct coder *coder, struct sealed_certificate *certificate)
{
    code_checkpoint(coder, certificate);
    sealed_code_list(coder, &certificate->list);
    sealed_code_quorum(coder, &certificate->checks);
}

static void sealed_code_fetch(struct coder *coder, struct sealed_fetch *fetch)
{
    coder_u32(coder, &fetch->era, UINT32_MAX);
    coder_u64(coder, &fetch->commit);
    coder_u64(coder, &fetch->certified);
    seal_code_mark(coder, &fetch->wanted);
}

static void sealed_code_give(struct coder *coder, struct sealed_give *give)
{
    sealed_code_quorum(coder, &give->proof);
    sealed_code_blocks(coder, &give->blocks);
}

static void sealed_code_request(struct coder *coder, struct sealed_request *request)
{
    coder_bool(coder, &request->to_all);
    coder_bool(coder, &request->passed);
    coder_slice(coder, &request->packet, SEALED_PACKET_BYTES_MAX);
}

static void sealed_code_piece(struct coder *coder, struct sealed_piece *piece)
{
    coder_u64(coder, &piece->index);
    coder_u64(coder, &piece->offset);
    coder_u64(coder, &piece->total);
    coder_slice(coder, &piece->certificate, SEALED_BYTES_WANTED);
    coder_slice(coder, &piece->bytes, SEALED_BYTES_WANTED);
}

static void sealed_code_reply(struct coder *coder, struct sealed_reply *reply)
{
    coder_u32(coder, &reply->leader, SEALED_MEMBERS_MAX - 1);
    coder_slice(coder, &reply->list, SEALED_BYTES_WANTED);
    coder_raw(coder, &reply->client, sizeof reply->client);
    coder_slice(coder, &reply->answers, SEALED_ANSWERS_BYTES_MAX);
    coder_u32(coder, &reply->depth, SEALED_DEPTH_MAX);
    coder_u32(coder, &reply->position, (1U << reply->depth) - 1);
    coder_raw(coder, reply->path, reply->depth * sizeof *reply->path);
    sealed_code_quorum(coder, &reply->seals);
}

static void code_reported(struct coder *coder, struct sealed_report *report)
{
    sealed_code_nonce(coder, &report->nonce);
    coder_raw(coder, &report->key, sizeof report->key);
    coder_u64(coder, &report->term);
    coder_u64(coder, &report->executed);
    coder_u64(coder, &report->certified);
    coder_u32(coder, &report->accused, UINT8_MAX);
    coder_bool(coder, &report->ready);
    sealed_code_list(coder, &report->list);
}

static void sealed_code_report(struct coder *coder, struct sealed_report *report)
{
    code_reported(coder, report);
    seal_code(coder, &report->seal);
}

static void code_stated(struct coder *coder, struct sealed_standing *standing)
{
    sealed_code_nonce(coder, &standing->nonce);
    coder_raw(coder, &standing->key, sizeof standing->key);
    coder_u32(coder, &standing->version, UINT32_MAX);
    coder_u32(coder, &standing->hold, SEALED_HOLD_CRASHED);
    coder_u64(coder, &standing->executed);
    coder_bool(coder, &standing->suspended);
    coder_bool(coder, &standing->dealt);
    coder_word(coder, standing->monitor, sizeof standing->monitor);
    sealed_code_policy(coder, &standing->policy);
}

static void sealed_code_standing(struct coder *coder, struct sealed_standing *standing)
{
    code_stated(coder, standing);
    seal_code(coder, &standing->seal);
}

static void sealed_code_vouch(struct coder *coder, struct sealed_vouch *vouch)
{
    sealed_code_nonce(coder, &vouch->nonce);
    coder_slice(coder, &vouch->key, KV_KEY_BYTES_MAX);
    coder_slice(coder, &vouch->reply, 2 * KV_VALUE_BYTES_MAX);
    frost_code_round(coder, &vouch->round);
}

static void sealed_code_share(struct coder *coder, struct sealed_share *share)
{
    sealed_code_nonce(coder, &share->nonce);
    coder_raw(coder, &share->dealing, sizeof share->dealing);
    frost_code_answer(coder, &share->answer);
}

static bool code_fields(struct coder *coder, struct sealed_message *message)
{
    switch (message->kind) {
#define X(NAME, name, number, form)                                                                \
    case SEALED_##NAME:                                                                            \
        sealed_code_##form(coder, &message->form);                                                 \
        return true;
        SEALED_MESSAGES(X) /* NOLINT(bugprone-branch-clone): messages share forms */
#undef X
    }
    return false;
}

void sealed_encode(const struct sealed_message *message, struct kv_buffer *ret)
{
    struct coder coder = {.out = ret};
    coder_u32(&coder, &(uint32_t){MAGIC}, UINT32_MAX);
    coder_u32(&coder, &(uint32_t){message->kind}, UINT8_MAX);
    (void)code_fields(&coder, (struct sealed_message *)message);
}

bool sealed_decode(kv_slice frame, struct sealed_message *ret)
{
    struct coder coder = {.rest = frame};
    uint32_t magic, kind;
    coder_u32(&coder, &magic, UINT32_MAX);
    coder_u32(&coder, &kind, UINT8_MAX);
    memset(ret, 0, sizeof *ret);
    ret->kind = (enum sealed_kind)kind;
    return magic == MAGIC && code_fields(&coder, ret) && coder_is_done(&coder);
}

enum sealed_kind sealed_frame_kind(kv_slice frame)
{
    return (enum sealed_kind)frame.data[sizeof(uint32_t)];
}

bool sealed_frame_has_data(kv_slice frame)
{
    const enum sealed_kind kind = sealed_frame_kind(frame);
    return kind == SEALED_ENTRIES || kind == SEALED_GIVE || kind == SEALED_PIECE ||
           kind == SEALED_REQUEST || kind == SEALED_REPLY;
}

/* Frees the bytes. */
static seal_digest digest_of(const struct seal_crypto *crypto, enum seal_purpose purpose,
                             struct kv_buffer *bytes)
{
    const seal_digest digest = crypto->hash(purpose, kv_buffer_slice(bytes), (kv_slice){0});
    kv_buffer_close(bytes);
    return digest;
}

struct seal_mark sealed_check_mark(const struct seal_crypto *crypto,
                                   const struct sealed_certificate *certificate)
{
    const seal_digest list = sealed_list_digest(crypto, &certificate->list);
    struct kv_buffer bytes = {0};
    code_checkpoint(CODER_TO(&bytes), (struct sealed_certificate *)certificate);
    kv_buffer_append(&bytes, &list, sizeof list);
    return (struct seal_mark){certificate->at.term, certificate->at.index,
                              digest_of(crypto, SEAL_OF_CHECKPOINT, &bytes)};
}

struct seal_mark sealed_choice_mark(const struct seal_crypto *crypto,
                                    const struct sealed_choice *choice)
{
    struct kv_buffer bytes = {0};
    code_promises(CODER_TO(&bytes), (struct sealed_choice *)choice);
    return (struct seal_mark){choice->promises[0].seal.promised, 0,
                              digest_of(crypto, SEAL_OF_CHOICE, &bytes)};
}

struct seal_mark sealed_report_mark(const struct seal_crypto *crypto,
                                    const struct sealed_report *report)
{
    struct kv_buffer bytes = {0};
    code_reported(CODER_TO(&bytes), (struct sealed_report *)report);
    return (struct seal_mark){report->term, 0, digest_of(crypto, SEAL_OF_REPORT, &bytes)};
}

struct seal_mark sealed_standing_mark(const struct seal_crypto *crypto, uint32_t era,
                                      const struct sealed_standing *standing)
{
    struct kv_buffer bytes = {0};
    code_stated(CODER_TO(&bytes), (struct sealed_standing *)standing);
    return (struct seal_mark){seal_first_term(era), 0, digest_of(crypto, SEAL_OF_STANDING, &bytes)};
}

seal_digest sealed_dealing_digest(const struct seal_crypto *crypto,
                                  const struct sealed_dealing *dealing)
{
    return crypto->hash(SEAL_OF_DEALING,
                        kv_slice_of(dealing, offsetof(struct sealed_dealing, signature)),
                        (kv_slice){0});
}

bool sealed_dealing_is_for(const struct sealed_trust *trust, const struct sealed_dealing *dealing,
                           const struct sealed_list *list)
{
    const seal_digest digest = sealed_list_digest(trust->crypto, list);
    return SEAL_SAME(digest, dealing->list) &&
           trust->crypto->verify(&trust->service, sealed_dealing_digest(trust->crypto, dealing),
                                 &dealing->signature);
}

bool sealed_certifies(const struct sealed_trust *trust, const struct sealed_list *list,
                      const struct sealed_certificate *certificate, uint64_t after)
{
    return certificate->at.index > after &&
           sealed_is_quorum(trust, list, &certificate->checks, SEAL_CHECK,
                            sealed_check_mark(trust->crypto, certificate), list->faults + 1);
}
