/* SPDX-License-Identifier: Apache-2.0 */
/* counter: see the header. */
#include "multicast/bft/counter/counter.h"

#include <endian.h>

bft_digest attestation_digest_of(const struct bft_crypto *crypto, const bft_public_key *service,
                                 const struct attestation *attestation)
{
    const struct {
        bft_public_key service;
        uint64_t numbers[4];
    } front = {*service,
               {htole64(attestation->kind), htole64(attestation->promised),
                htole64(attestation->mark.term), htole64(attestation->mark.index)}};
    return crypto->hash(BFT_HASH_OF_ATTESTATION, BFT_BYTES(front),
                        BFT_BYTES(attestation->mark.head));
}

bft_digest bft_next_head(const struct bft_crypto *crypto, bft_digest head, bft_digest entry)
{
    return crypto->hash(BFT_HASH_OF_HEAD, BFT_BYTES(head), BFT_BYTES(entry));
}

static bool counter_allows(const struct counter_view *view, const struct counter_request *request)
{
    const uint64_t term = request->mark.term;
    const bool current = term == view->promised;
    const bool fresh = view->last.mark.term < term;
    const bool follows = view->last.kind == ATTESTATION_ACCEPT;
    switch (request->kind) {
    case ATTESTATION_NONE:
        break;
    case ATTESTATION_PROMISE:
        return term >= view->promised; /* a promise may be repeated: the replica may have lost it */
    case ATTESTATION_LEAD:
        return current && fresh;
    case ATTESTATION_APPEND:
        return current && !fresh && !follows && view->last.mark.index < UINT64_MAX;
    case ATTESTATION_ACCEPT:
        return current && (fresh || (follows && request->mark.index > view->last.mark.index));
    case ATTESTATION_SUSPECT:
    case ATTESTATION_CHOICE:
    case ATTESTATION_OPEN:
    case ATTESTATION_CHECK:
    case ATTESTATION_ANSWERS:
    case ATTESTATION_REPORT:
        /* [AT3] Sign nothing for an epoch that was left. */
        return bft_epoch_of(term) == bft_epoch_of(view->promised);
    }
    return false;
}

bool counter_sign(struct counter *counter, const struct bft_crypto *crypto,
                  const struct counter_request *request, struct attestation *ret)
{
    struct counter_view *view = &counter->view;
    struct attestation attestation = {.kind = request->kind, .mark = request->mark};
    if (bft_epoch_of(request->mark.term) == 0 || !counter_allows(view, request)) {
        return false;
    }
    if (attestation.kind == ATTESTATION_PROMISE) {
        view->promised = attestation.promised = request->mark.term;
        attestation.mark = view->last.mark;
    } else if (attestation.kind == ATTESTATION_APPEND) {
        attestation.mark.index = view->last.mark.index + 1;
        attestation.mark.head = bft_next_head(crypto, view->last.mark.head, request->mark.head);
    }
    attestation.signature =
        crypto->sign(&counter->secret, attestation_digest_of(crypto, &view->service, &attestation));
    if (attestation.kind != ATTESTATION_PROMISE && !attestation_is_note(attestation.kind)) {
        view->last = attestation;
    }
    *ret = attestation;
    return true;
}

static void attestation_code_kind(struct coder *coder, enum attestation_kind *kind)
{
    uint32_t number = coder->out != NULL ? *kind : 0;
    coder_u32(coder, &number, ATTESTATION_REPORT);
    if (coder->out == NULL) {
        *kind = (enum attestation_kind)number;
    }
}

void bft_code_position(struct coder *coder, struct bft_position *mark)
{
    coder_u64(coder, &mark->term);
    coder_u64(coder, &mark->index);
    coder_raw(coder, &mark->head, sizeof mark->head);
}

void attestation_code(struct coder *coder, struct attestation *attestation)
{
    attestation_code_kind(coder, &attestation->kind);
    coder_u32(coder, &attestation->replica, UINT8_MAX);
    coder_u64(coder, &attestation->promised);
    bft_code_position(coder, &attestation->mark);
    coder_raw(coder, &attestation->signature, sizeof attestation->signature);
}

void counter_code_view(struct coder *coder, struct counter_view *view)
{
    coder_raw(coder, &view->service, sizeof view->service);
    coder_raw(coder, &view->key, sizeof view->key);
    coder_u64(coder, &view->promised);
    attestation_code(coder, &view->last);
}

void counter_code_request(struct coder *coder, struct counter_request *request)
{
    attestation_code_kind(coder, &request->kind);
    bft_code_position(coder, &request->mark);
}
