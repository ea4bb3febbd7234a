/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_records: the records that a replica logs, and how it recovers from them. They are trusted, because the driver has verified their checksums. */
#include "multicast/bft/sealed/sealed_internal.h"

enum record_kind { RECORD_BLOCK, RECORD_PROOF, RECORD_EVIDENCE, RECORD_LINK, RECORD_REQUEST };

static size_t begin_record(struct kv_buffer *records, uint32_t kind, uint64_t tag)
{
    const size_t begun = sealed_item_begin(records, tag);
    coder_u32(CODER_TO(records), &kind, RECORD_REQUEST);
    coder_u64(CODER_TO(records), &tag);
    return begun;
}

void sealed_write_chain(struct sealed *sealed, struct seal_mark mark)
{
    struct kv_buffer *records = &sealed->effects.records;
    for (struct sealed_entry *entry = sealed_find(sealed, mark); entry != NULL;
         entry = sealed_parent(sealed, entry)) {
        if (!entry->written) {
            const size_t begun = begin_record(records, RECORD_BLOCK, entry->block.index);
            sealed_code_block(CODER_TO(records), &entry->block);
            sealed_item_end(records, begun);
            entry->written = true;
        }
    }
}

void sealed_write_proof(struct sealed *sealed)
{
    struct kv_buffer *records = &sealed->effects.records;
    const size_t begun = begin_record(records, RECORD_PROOF, sealed->era.proof.seals[0].mark.index);
    sealed_code_quorum(CODER_TO(records), &sealed->era.proof);
    sealed_item_end(records, begun);
}

void sealed_write_evidence(struct sealed *sealed, struct sealed_evidence *evidence)
{
    struct kv_buffer *records = &sealed->effects.records;
    const size_t begun = begin_record(records, RECORD_EVIDENCE, 0);
    counter_code_view(CODER_TO(records), &sealed->counter);
    sealed_code_evidence(CODER_TO(records), evidence);
    sealed_item_end(records, begun);
}

void sealed_write_link(struct sealed *sealed, struct sealed_certificate *link)
{
    struct kv_buffer *records = &sealed->effects.records;
    const size_t begun = begin_record(records, RECORD_LINK, link->at.index);
    sealed_code_certificate(CODER_TO(records), link);
    sealed_item_end(records, begun);
}

void sealed_write_request(struct sealed *sealed)
{
    struct kv_buffer *records = &sealed->effects.records;
    const size_t begun = begin_record(records, RECORD_REQUEST, 0);
    counter_code_view(CODER_TO(records), &sealed->counter);
    counter_code_request(CODER_TO(records), &sealed->effects.request);
    sealed_item_end(records, begun);
}

static void replay_block(struct sealed *sealed, struct coder *coder)
{
    struct sealed_block block;
    sealed_code_block(coder, &block);
    if (coder_is_done(coder) && sealed_in_window(sealed, block.index)) {
        sealed_plant(sealed, &block, sealed_head_of(sealed, &block))->written = true;
    }
}

static void replay_proof(struct sealed *sealed, struct coder *coder)
{
    struct sealed_quorum proof = {0};
    sealed_code_quorum(coder, &proof);
    if (coder_is_done(coder) && sealed_in_window(sealed, proof.seals[0].mark.index)) {
        sealed->era.proof = proof;
        sealed_maybe_commit(sealed);
    }
}

static bool is_further(const struct counter_view *a, const struct counter_view *b)
{
    return !SEAL_SAME(a->key, b->key) || a->promised > b->promised ||
           a->last.mark.term > b->last.mark.term ||
           (a->last.mark.term == b->last.mark.term && a->last.mark.index > b->last.mark.index);
}

/* [rules 8, 15] Evidence is written before the counter is asked, so only the counter knows which evidence applies. A leader's
 * evidence lacks its own last attestation. False: the counter is older than the record [rule 16]. */
static bool replay_evidence(struct sealed *sealed, struct coder *coder)
{
    struct seal last = sealed->counter.last;
    struct sealed_evidence evidence = {0};
    struct counter_view then;
    counter_code_view(coder, &then);
    sealed_code_evidence(coder, &evidence);
    if (!coder_is_done(coder)) {
        return true;
    }
    if (last.kind != SEAL_ACCEPT && evidence.lead.mark.term == last.mark.term) {
        last.member = evidence.lead.member;
        evidence.tip = last;
        if (last.kind == SEAL_LEAD) {
            evidence.lead = last;
        }
    }
    if (SEAL_SAME(evidence.tip.mark, last.mark)) {
        sealed->evidence = evidence;
        if (seal_era(last.mark.term) == sealed->era.list.era) {
            sealed->era.led = evidence;
        }
    }
    return !is_further(&then, &sealed->counter);
}

/* [rules 15, 16] A counter that is still in the state before a logged request has either never
 * received it, or has been rolled back by one step. False: it is older than that. */
static bool replay_request(struct sealed *sealed, struct coder *coder)
{
    struct counter_view before;
    struct counter_request request;
    counter_code_view(coder, &before);
    counter_code_request(coder, &request);
    sealed->unfinished =
        is_further(&sealed->counter, &before) ? (struct counter_request){0} : request;
    return !coder_is_done(coder) || !is_further(&before, &sealed->counter);
}

struct counter_request sealed_unfinished(const struct sealed *sealed)
{
    return sealed->unfinished;
}

static void replay_link(struct sealed *sealed, struct coder *coder)
{
    struct sealed_certificate link = {0};
    sealed_code_certificate(coder, &link);
    if (coder_is_done(coder)) {
        sealed_pass_link(sealed, &link);
    }
}

enum status sealed_replay(struct sealed *sealed, kv_slice record, uint64_t *ret_tag)
{
    struct coder coder = {.rest = record};
    uint32_t kind;
    coder_u32(&coder, &kind, RECORD_REQUEST);
    coder_u64(&coder, ret_tag);
    switch ((enum record_kind)kind) {
    case RECORD_BLOCK:
        replay_block(sealed, &coder);
        break;
    case RECORD_PROOF:
        replay_proof(sealed, &coder);
        break;
    case RECORD_EVIDENCE:
        if (!replay_evidence(sealed, &coder)) {
            return STATUS_FOREIGN;
        }
        break;
    case RECORD_LINK:
        replay_link(sealed, &coder);
        break;
    case RECORD_REQUEST:
        if (!replay_request(sealed, &coder)) {
            return STATUS_FOREIGN;
        }
        break;
    }
    kv_buffer_clear(&sealed->effects.records); /* the log has these records already */
    return coder_is_done(&coder) ? STATUS_OK : STATUS_CORRUPT;
}
