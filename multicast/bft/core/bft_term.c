/* SPDX-License-Identifier: Apache-2.0 */
/* bft_term: a change of leader: SUSPECT, PROMISE, NEW_TERM and OPEN [bft.md, rules 7 to 11]. */
#include "multicast/bft/core/bft_internal.h"

/* The timeout doubles up to 16 s. That is enough for a window of large entries, and short enough to
 * recover soon after a long outage. */
#define DOUBLINGS_MAX 4

static uint64_t wish_of(const struct attestation *attestation)
{
    return attestation->kind == ATTESTATION_PROMISE ? attestation->promised
                                                    : attestation->mark.term;
}

static void hear_wish(struct bft *bft, const struct attestation *attestation)
{
    if (attestation->replica < bft->epoch.list.count &&
        wish_of(attestation) > wish_of(&bft->epoch.wishes[attestation->replica]) &&
        bft_believes(bft, attestation,
                     attestation->kind == ATTESTATION_PROMISE ? ATTESTATION_PROMISE
                                                              : ATTESTATION_SUSPECT)) {
        bft->epoch.wishes[attestation->replica] = *attestation;
    }
}

void bft_on_suspect(struct bft *bft, const struct bft_message *message)
{
    hear_wish(bft, &message->attestation);
}

/* [bft.md, rule 7] A request that waits too long makes the leader suspect. */
bool bft_maybe_suspect(struct bft *bft, kv_instant waiting_since)
{
    const uint64_t next = bft->counter.promised + 1;
    const kv_instant since = bft_has_started(bft) && waiting_since.us > bft->term.began.us
                                 ? waiting_since
                                 : bft->term.began;
    const uint64_t patience_us = (uint64_t)BFT_PATIENCE_US
                                 << (bft->idle_terms > 0 ? bft->idle_terms - 1 : 0);
    const bool accused = (bft->epoch.accused >> bft_leader(bft) & 1) != 0;
    const bool timed_out = kv_instant_reached(kv_instant_add(since, patience_us), bft->now);
    const bool has_asked = wish_of(&bft->epoch.wishes[bft->epoch.self]) >= next;
    if ((!accused && !timed_out) || has_asked || bft_epoch_of(next) != bft->epoch.list.epoch) {
        return false;
    }
    bft_ask(bft, ATTESTATION_SUSPECT, (struct bft_position){.term = next});
    return true;
}

/* [bft.md, rule 7] The highest term that a correct replica wants, or has seen opened. */
static uint64_t wanted_term(const struct bft_epoch *epoch)
{
    uint64_t wanted =
        epoch->led.tip.mark.term > epoch->begin.term ? epoch->led.tip.mark.term : epoch->begin.term;
    for (uint32_t i = 0; i < epoch->list.count; i++) {
        const uint64_t term = wish_of(&epoch->wishes[i]);
        uint32_t count = 0;
        for (uint32_t k = 0; term > wanted && k < epoch->list.count; k++) {
            if (wish_of(&epoch->wishes[k]) >= term) {
                count++;
            }
        }
        if (count >= bft_witnesses_of(&epoch->list)) {
            wanted = term;
        }
    }
    return wanted;
}

bool bft_maybe_promise(struct bft *bft)
{
    const struct bft_epoch *epoch = &bft->epoch;
    const uint64_t promised = bft->counter.promised;
    if (epoch->self == BFT_NOBODY || epoch->blank || bft_epoch_of(promised) > epoch->list.epoch) {
        return false;
    }
    const uint64_t wanted = wanted_term(epoch);
    const uint64_t term = wanted > promised ? wanted : promised;
    if (term == promised && epoch->promises[epoch->self].attestation.promised >= term) {
        return false;
    }
    bft_ask(bft, ATTESTATION_PROMISE, (struct bft_position){.term = term});
    return true;
}

void bft_signed_promise(struct bft *bft, const struct attestation *attestation)
{
    bft->counter.promised = attestation->promised;
    bft->term = (struct bft_term){.began = bft->now};
    if (bft->idle_terms <= DOUBLINGS_MAX) {
        bft->idle_terms++;
    }
    bft->epoch.promises[attestation->replica] = (struct bft_promise){*attestation, bft->evidence};
    bft->epoch.wishes[attestation->replica] = *attestation;
    bft_repeat_term(bft);
}

/* [bft.md, rule 8] A promise counts only with evidence for its `last`. */
static bool counts(const struct bft *bft, const struct bft_promise *promise)
{
    const struct bft_position last = promise->attestation.mark;
    return last.term < promise->attestation.promised &&
           bft_believes(bft, &promise->attestation, ATTESTATION_PROMISE) &&
           (bft_epoch_of(last.term) < bft->epoch.list.epoch ||
            (BFT_SAME(last, promise->evidence.tip.mark) &&
             bft_is_evidence(bft, &promise->evidence)));
}

void bft_on_promise(struct bft *bft, const struct bft_message *message)
{
    const struct attestation *attestation = &message->promise.attestation;
    hear_wish(bft, attestation);
    if (attestation->replica < bft->epoch.list.count &&
        attestation->promised > bft->epoch.promises[attestation->replica].attestation.promised &&
        counts(bft, &message->promise)) {
        bft->epoch.promises[attestation->replica] = message->promise;
        bft_fetch_missing(bft, BFT_TO_SENDER);
    }
}

/* [bft.md, rule 9] The leader attests its choice, so that nobody else can name promises whose
 * entries no replica has. */
static bool is_choice(const struct bft *bft, const struct bft_choice *choice)
{
    const struct bft_position mark = bft_choice_mark(bft->settings.trust.crypto, choice);
    bool good = choice->count == bft_quorum_of(&bft->epoch.list) &&
                choice->attestation.replica == bft_leader(bft) &&
                BFT_SAME(mark, choice->attestation.mark) &&
                bft_believes(bft, &choice->attestation, ATTESTATION_CHOICE);
    for (uint32_t i = 0; good && i < choice->count; i++) {
        const struct bft_promise *promise = &choice->promises[i];
        good = promise->attestation.promised == bft->counter.promised &&
               (i == 0 || promise->attestation.replica > promise[-1].attestation.replica) &&
               counts(bft, promise);
    }
    return good;
}

void bft_on_new_term(struct bft *bft, const struct bft_message *message)
{
    if (!bft_has_started(bft) &&
        !BFT_SAME(message->choice.attestation.mark, bft->term.choice.attestation.mark) &&
        is_choice(bft, &message->choice)) {
        bft->term.choice = message->choice;
        bft_fetch_missing(bft, BFT_TO_SENDER);
    }
}

void bft_on_open(struct bft *bft, const struct bft_message *message)
{
    const struct attestation *attestation = &message->attestation;
    if (!bft_has_started(bft) && attestation->mark.term == bft->counter.promised &&
        bft_believes(bft, attestation, ATTESTATION_OPEN)) {
        bft->term.opens[attestation->replica] = *attestation;
    }
}

/* [bft.md, rule 11] The leader attests the start with LEAD. */
static bool maybe_lead(struct bft *bft, struct bft_position start, uint32_t opens)
{
    struct bft_evidence evidence = {.lead = {.replica = bft->epoch.self, .mark = start},
                                    .tip.mark = start};
    if (bft->counter.last.mark.term >= start.term ||
        !bft_gather(bft->term.opens, start, opens, &evidence.opening)) {
        return false;
    }
    bft_ask_with(bft, ATTESTATION_LEAD, start, &evidence);
    return true;
}

/* [bft.md, rules 9, 10, 19] Each replica computes the term's start, and attests it with OPEN. */
bool bft_maybe_open(struct bft *bft)
{
    struct bft_term *term = &bft->term;
    const bool leads = bft_leader(bft) == bft->epoch.self;
    struct bft_position start;
    if (bft->counter.promised == bft->epoch.begin.term) {
        return leads && maybe_lead(bft, bft->epoch.begin, /* opens */ 0);
    }
    if (!bft_start_of(bft, &term->choice, &start)) {
        if (!leads || !bft_choose(bft, &term->choice)) {
            return false;
        }
        bft_ask(bft, ATTESTATION_CHOICE,
                bft_choice_mark(bft->settings.trust.crypto, &term->choice));
        return true;
    }
    if (!BFT_SAME(start, term->opens[bft->epoch.self].mark)) {
        bft_ask(bft, ATTESTATION_OPEN, start);
        return true;
    }
    return leads && maybe_lead(bft, start, bft_witnesses_of(&bft->epoch.list));
}

void bft_repeat_term(struct bft *bft)
{
    const struct bft_epoch *epoch = &bft->epoch;
    const bool started = bft_has_started(bft);
    /* Repeat the others' requests for this term too, because a Byzantine replica may have sent its
     * request only to us. */
    for (uint32_t i = 0; i < epoch->list.count; i++) {
        const uint64_t wish = wish_of(&epoch->wishes[i]);
        if (i == epoch->self ? wish > bft->counter.promised
                             : !started && wish >= bft->counter.promised) {
            bft_send_attestation(bft, BFT_TO_ALL, BFT_SUSPECT, &epoch->wishes[i]);
        }
    }
    if (started) {
        return;
    }
    bft_send(bft, BFT_TO_ALL,
             &(struct bft_message){.kind = BFT_PROMISE, .promise = epoch->promises[epoch->self]});
    bft_send_attestation(bft, bft_leader(bft), BFT_OPEN, &bft->term.opens[epoch->self]);
    if (bft_leader(bft) == epoch->self && bft->term.choice.count > 0) {
        bft_send(bft, BFT_TO_ALL,
                 &(struct bft_message){.kind = BFT_NEW_TERM, .choice = bft->term.choice});
    }
}
