/* SPDX-License-Identifier: Apache-2.0 */
/* bft_records: the records that a replica logs, and how it recovers from them. They are trusted,
 * because the driver has verified their checksums. A salvage trusts none of them. */
#include "multicast/bft/core/bft_internal.h"

enum record_kind { RECORD_BLOCK, RECORD_PROOF, RECORD_EVIDENCE, RECORD_LINK, RECORD_REQUEST };

static size_t begin_record(struct kv_buffer *records, uint32_t kind, uint64_t tag)
{
    const size_t begun = bft_item_begin(records, tag);
    coder_u32(CODER_TO(records), &kind, RECORD_REQUEST);
    coder_u64(CODER_TO(records), &tag);
    return begun;
}

void bft_write_chain(struct bft *bft, struct bft_position mark)
{
    struct kv_buffer *records = &bft->effects.records;
    for (struct bft_entry *entry = bft_find(bft, mark); entry != NULL;
         entry = bft_parent(bft, entry)) {
        if (!entry->written) {
            const size_t begun = begin_record(records, RECORD_BLOCK, entry->block.index);
            bft_code_block(CODER_TO(records), &entry->block);
            bft_item_end(records, begun);
            entry->written = true;
        }
    }
}

void bft_write_proof(struct bft *bft)
{
    struct kv_buffer *records = &bft->effects.records;
    const size_t begun =
        begin_record(records, RECORD_PROOF, bft->epoch.proof.attestations[0].mark.index);
    bft_code_quorum(CODER_TO(records), &bft->epoch.proof);
    bft_item_end(records, begun);
}

void bft_write_evidence(struct bft *bft, struct bft_evidence *evidence)
{
    struct kv_buffer *records = &bft->effects.records;
    const size_t begun = begin_record(records, RECORD_EVIDENCE, 0);
    counter_code_view(CODER_TO(records), &bft->counter);
    bft_code_evidence(CODER_TO(records), evidence);
    bft_item_end(records, begun);
}

void bft_write_link(struct bft *bft, struct bft_certificate *link)
{
    struct kv_buffer *records = &bft->effects.records;
    const size_t begun = begin_record(records, RECORD_LINK, link->at.index);
    bft_code_certificate(CODER_TO(records), link);
    bft_item_end(records, begun);
}

static bool has_evidence(kv_slice records)
{
    struct bft_item item;
    uint32_t kind = RECORD_BLOCK;
    while (kind != RECORD_EVIDENCE && bft_next_item(&records, &item)) {
        coder_u32(&(struct coder){.rest = item.bytes}, &kind, RECORD_REQUEST);
    }
    return kind == RECORD_EVIDENCE;
}

void bft_write_request(struct bft *bft)
{
    struct kv_buffer *records = &bft->effects.records;
    /* [bft.md, rule 8] The evidence for a position is written before the counter is asked. */
    KV_ASSERT(bft->effects.request.kind == ATTESTATION_PROMISE ||
              has_evidence(kv_buffer_slice(records)));
    const size_t begun = begin_record(records, RECORD_REQUEST, 0);
    counter_code_view(CODER_TO(records), &bft->counter);
    counter_code_request(CODER_TO(records), &bft->effects.request);
    bft_item_end(records, begun);
}

static void replay_block(struct bft *bft, struct coder *coder)
{
    struct bft_block block;
    bft_code_block(coder, &block);
    if (coder_is_done(coder) && bft_in_window(bft, block.index)) {
        bft_plant(bft, &block, bft_head_of(bft, &block))->written = true;
    }
}

static void replay_proof(struct bft *bft, struct coder *coder)
{
    struct bft_quorum proof = {0};
    bft_code_quorum(coder, &proof);
    if (coder_is_done(coder) && bft_in_window(bft, proof.attestations[0].mark.index)) {
        bft->epoch.proof = proof;
        bft_maybe_commit(bft);
    }
}

static bool is_further(const struct counter_view *a, const struct counter_view *b)
{
    return !BFT_SAME(a->key, b->key) || a->promised > b->promised ||
           a->last.mark.term > b->last.mark.term ||
           (a->last.mark.term == b->last.mark.term && a->last.mark.index > b->last.mark.index);
}

/* [bft.md, rules 8, 15] Evidence is written before the counter is asked, so only the counter knows
 * which evidence applies. A leader's evidence lacks its own last attestation. False: the counter is
 * older than the record [rule 16]. */
static bool replay_evidence(struct bft *bft, struct coder *coder)
{
    struct attestation last = bft->counter.last;
    struct bft_evidence evidence = {0};
    struct counter_view then;
    counter_code_view(coder, &then);
    bft_code_evidence(coder, &evidence);
    if (!coder_is_done(coder)) {
        return true;
    }
    if (last.kind != ATTESTATION_ACCEPT && evidence.lead.mark.term == last.mark.term) {
        last.replica = evidence.lead.replica;
        evidence.tip = last;
        if (last.kind == ATTESTATION_LEAD) {
            evidence.lead = last;
        }
    }
    if (BFT_SAME(evidence.tip.mark, last.mark)) {
        bft->evidence = evidence;
        if (bft_epoch_of(last.mark.term) == bft->epoch.list.epoch) {
            bft->epoch.led = evidence;
        }
    }
    return !is_further(&then, &bft->counter);
}

/* [bft.md, rules 15, 16] A counter that is still in the state before a logged request has either
 * never received it, or has been rolled back by one step. False: it is older than that. */
static bool replay_request(struct bft *bft, struct coder *coder)
{
    struct counter_view before;
    struct counter_request request;
    counter_code_view(coder, &before);
    counter_code_request(coder, &request);
    bft->unfinished = is_further(&bft->counter, &before) ? (struct counter_request){0} : request;
    return !coder_is_done(coder) || !is_further(&before, &bft->counter);
}

struct counter_request bft_unfinished(const struct bft *bft)
{
    return bft->unfinished;
}

static void replay_link(struct bft *bft, struct coder *coder)
{
    struct bft_certificate link = {0};
    bft_code_certificate(coder, &link);
    if (coder_is_done(coder)) {
        bft_pass_link(bft, &link);
    }
}

enum status bft_replay(struct bft *bft, kv_slice record, uint64_t *ret_tag)
{
    struct coder coder = {.rest = record};
    uint32_t kind;
    coder_u32(&coder, &kind, RECORD_REQUEST);
    coder_u64(&coder, ret_tag);
    switch ((enum record_kind)kind) {
    case RECORD_BLOCK:
        replay_block(bft, &coder);
        break;
    case RECORD_PROOF:
        replay_proof(bft, &coder);
        break;
    case RECORD_EVIDENCE:
        if (!replay_evidence(bft, &coder)) {
            return STATUS_FOREIGN;
        }
        break;
    case RECORD_LINK:
        replay_link(bft, &coder);
        break;
    case RECORD_REQUEST:
        if (!replay_request(bft, &coder)) {
            return STATUS_FOREIGN;
        }
        break;
    }
    kv_buffer_clear(&bft->effects.records); /* the log has these records already */
    return coder_is_done(&coder) ? STATUS_OK : STATUS_CORRUPT;
}

/* False: the certificate is forged, or contradicts a committed entry. */
static bool salvage_proof(struct bft *bft, const struct bft_quorum *proof)
{
    const struct bft_position mark = proof->attestations[0].mark;
    const struct bft_entry *known = bft_entry_at(bft, mark.index);
    struct bft_list list = bft->epoch.list;
    if (known != NULL || mark.index == bft->commit.index) {
        const bft_digest head = known != NULL ? known->head : bft->commit.head;
        return BFT_SAME(head, mark.head);
    }
    if (!bft_in_window(bft, mark.index) || bft_epoch_of(mark.term) != list.epoch) {
        return true; /* the certificate cannot be judged yet */
    }
    if (!bft_is_quorum(&bft->settings.trust, &list, proof, ATTESTATION_ACCEPT, mark,
                       bft_quorum_of(&list))) {
        return false;
    }
    bft->epoch.proof = *proof;
    bft_maybe_commit(bft);
    /* [bft.md, rule 18] A committed CONFIG proves the next list, also without the epoch
     * certificate. */
    if (bft->epoch.ended && bft_config_of(bft_entry_at(bft, mark.index)->block.body, &list)) {
        bft_enter(bft, &list,
                  (struct bft_position){bft_first_term(list.epoch), mark.index, mark.head});
    }
    return true;
}

void bft_salvage_record(struct bft *bft, kv_slice record, struct bft_findings *findings)
{
    struct coder coder = {.rest = record};
    struct bft_quorum proof = {0};
    uint32_t kind;
    uint64_t index;
    coder_u32(&coder, &kind, RECORD_REQUEST);
    coder_u64(&coder, &index);
    if (kind == RECORD_BLOCK) {
        replay_block(bft, &coder);
        findings->highest = index > findings->highest ? index : findings->highest;
    } else if (kind == RECORD_PROOF) {
        bft_code_quorum(&coder, &proof);
        const bool is_true = coder_is_done(&coder) && salvage_proof(bft, &proof);
        if (!is_true && findings->false_index == 0) {
            findings->false_index = index;
        }
    }
    kv_buffer_clear(&bft->effects.records);
}
