/* SPDX-License-Identifier: Apache-2.0 */
/* counter: see the header. */
#include "multicast/bft/counter/counter.h"

#include <endian.h>

seal_digest seal_digest_of(const struct seal_crypto *crypto, const seal_key *service,
                           const struct seal *seal)
{
    const struct {
        seal_key service;
        uint64_t numbers[4];
    } front = {*service,
               {htole64(seal->kind), htole64(seal->promised), htole64(seal->mark.term),
                htole64(seal->mark.index)}};
    return crypto->hash(SEAL_OF_SEAL, SEAL_BYTES(front), SEAL_BYTES(seal->mark.head));
}

seal_digest seal_next_head(const struct seal_crypto *crypto, seal_digest head, seal_digest entry)
{
    return crypto->hash(SEAL_OF_HEAD, SEAL_BYTES(head), SEAL_BYTES(entry));
}

static bool counter_allows(const struct counter_view *view, const struct counter_request *request)
{
    const uint64_t term = request->mark.term;
    const bool current = term == view->promised;
    const bool fresh = view->last.mark.term < term;
    const bool follows = view->last.kind == SEAL_ACCEPT;
    switch (request->kind) {
    case SEAL_NONE:
        break;
    case SEAL_PROMISE:
        return term >= view->promised; /* the same one again: its member may have lost it */
    case SEAL_LEAD:
        return current && fresh;
    case SEAL_APPEND:
        return current && !fresh && !follows && view->last.mark.index < UINT64_MAX;
    case SEAL_ACCEPT:
        return current && (fresh || (follows && request->mark.index > view->last.mark.index));
    case SEAL_SUSPECT:
    case SEAL_CHOICE:
    case SEAL_OPEN:
    case SEAL_CHECK:
    case SEAL_ANSWERS:
    case SEAL_REPORT:
        return seal_era(term) == seal_era(view->promised); /* [C3] */
    }
    return false;
}

bool counter_sign(struct counter *counter, const struct seal_crypto *crypto,
                  const struct counter_request *request, struct seal *ret)
{
    struct counter_view *view = &counter->view;
    struct seal seal = {.kind = request->kind, .mark = request->mark};
    if (seal_era(request->mark.term) == 0 || !counter_allows(view, request)) {
        return false;
    }
    if (seal.kind == SEAL_PROMISE) {
        view->promised = seal.promised = request->mark.term;
        seal.mark = view->last.mark;
    } else if (seal.kind == SEAL_APPEND) {
        seal.mark.index = view->last.mark.index + 1;
        seal.mark.head = seal_next_head(crypto, view->last.mark.head, request->mark.head);
    }
    seal.signature = crypto->sign(&counter->secret, seal_digest_of(crypto, &view->service, &seal));
    if (seal.kind != SEAL_PROMISE && !seal_is_note(seal.kind)) {
        view->last = seal;
    }
    *ret = seal;
    return true;
}

static void seal_code_kind(struct coder *coder, enum seal_kind *kind)
{
    uint32_t number = coder->out != NULL ? *kind : 0;
    coder_u32(coder, &number, SEAL_REPORT);
    if (coder->out == NULL) {
        *kind = (enum seal_kind)number;
    }
}

void seal_code_mark(struct coder *coder, struct seal_mark *mark)
{
    coder_u64(coder, &mark->term);
    coder_u64(coder, &mark->index);
    coder_raw(coder, &mark->head, sizeof mark->head);
}

void seal_code(struct coder *coder, struct seal *seal)
{
    seal_code_kind(coder, &seal->kind);
    coder_u32(coder, &seal->member, UINT8_MAX);
    coder_u64(coder, &seal->promised);
    seal_code_mark(coder, &seal->mark);
    coder_raw(coder, &seal->signature, sizeof seal->signature);
}

void counter_code_view(struct coder *coder, struct counter_view *view)
{
    coder_raw(coder, &view->service, sizeof view->service);
    coder_raw(coder, &view->key, sizeof view->key);
    coder_u64(coder, &view->promised);
    seal_code(coder, &view->last);
}

void counter_code_request(struct coder *coder, struct counter_request *request)
{
    seal_code_kind(coder, &request->kind);
    seal_code_mark(coder, &request->mark);
}
