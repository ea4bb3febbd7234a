/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_term: a change of leader: SUSPECT, PROMISE, NEW_TERM and OPEN [rules 7 to 11]. */
#include "multicast/bft/sealed/sealed_internal.h"

/* The timeout doubles up to 16 s. That is enough for a window of large entries, and short enough to recover soon after a long outage. */
#define DOUBLINGS_MAX 4

static uint64_t wish_of(const struct seal *seal)
{
    return seal->kind == SEAL_PROMISE ? seal->promised : seal->mark.term;
}

static void hear_wish(struct sealed *sealed, const struct seal *seal)
{
    if (seal->member < sealed->era.list.count &&
        wish_of(seal) > wish_of(&sealed->era.wishes[seal->member]) &&
        sealed_believes(sealed, seal, seal->kind == SEAL_PROMISE ? SEAL_PROMISE : SEAL_SUSPECT)) {
        sealed->era.wishes[seal->member] = *seal;
    }
}

void sealed_on_suspect(struct sealed *sealed, const struct sealed_message *message)
{
    hear_wish(sealed, &message->seal);
}

/* [rule 7] */
bool sealed_maybe_suspect(struct sealed *sealed, kv_instant waiting_since)
{
    const uint64_t next = sealed->counter.promised + 1;
    const kv_instant since = sealed_has_started(sealed) && waiting_since.us > sealed->term.began.us
                                 ? waiting_since
                                 : sealed->term.began;
    const uint64_t patience_us = (uint64_t)SEALED_PATIENCE_US
                                 << (sealed->idle_terms > 0 ? sealed->idle_terms - 1 : 0);
    const bool accused = (sealed->era.accused >> sealed_leader(sealed) & 1) != 0;
    const bool timed_out = kv_instant_reached(kv_instant_add(since, patience_us), sealed->now);
    const bool has_asked = wish_of(&sealed->era.wishes[sealed->era.self]) >= next;
    if ((!accused && !timed_out) || has_asked || seal_era(next) != sealed->era.list.era) {
        return false;
    }
    sealed_ask(sealed, SEAL_SUSPECT, (struct seal_mark){.term = next});
    return true;
}

/* [rule 7] The highest term that a correct replica wants, or has seen opened. */
static uint64_t wanted_term(const struct sealed_era *era)
{
    uint64_t wanted =
        era->led.tip.mark.term > era->begin.term ? era->led.tip.mark.term : era->begin.term;
    for (uint32_t i = 0; i < era->list.count; i++) {
        const uint64_t term = wish_of(&era->wishes[i]);
        uint32_t count = 0;
        for (uint32_t k = 0; term > wanted && k < era->list.count; k++) {
            if (wish_of(&era->wishes[k]) >= term) {
                count++;
            }
        }
        if (count >= sealed_witnesses_of(&era->list)) {
            wanted = term;
        }
    }
    return wanted;
}

bool sealed_maybe_promise(struct sealed *sealed)
{
    const struct sealed_era *era = &sealed->era;
    const uint64_t promised = sealed->counter.promised;
    if (era->self == SEALED_NOBODY || era->blank || seal_era(promised) > era->list.era) {
        return false;
    }
    const uint64_t wanted = wanted_term(era);
    const uint64_t term = wanted > promised ? wanted : promised;
    if (term == promised && era->promises[era->self].seal.promised >= term) {
        return false;
    }
    sealed_ask(sealed, SEAL_PROMISE, (struct seal_mark){.term = term});
    return true;
}

void sealed_signed_promise(struct sealed *sealed, const struct seal *seal)
{
    sealed->counter.promised = seal->promised;
    sealed->term = (struct sealed_term){.began = sealed->now};
    if (sealed->idle_terms <= DOUBLINGS_MAX) {
        sealed->idle_terms++;
    }
    sealed->era.promises[seal->member] = (struct sealed_promise){*seal, sealed->evidence};
    sealed->era.wishes[seal->member] = *seal;
    sealed_repeat_term(sealed);
}

/* [rule 8] */
static bool counts(const struct sealed *sealed, const struct sealed_promise *promise)
{
    const struct seal_mark last = promise->seal.mark;
    return last.term < promise->seal.promised &&
           sealed_believes(sealed, &promise->seal, SEAL_PROMISE) &&
           (seal_era(last.term) < sealed->era.list.era ||
            (SEAL_SAME(last, promise->evidence.tip.mark) &&
             sealed_is_evidence(sealed, &promise->evidence)));
}

void sealed_on_promise(struct sealed *sealed, const struct sealed_message *message)
{
    const struct seal *seal = &message->promise.seal;
    hear_wish(sealed, seal);
    if (seal->member < sealed->era.list.count &&
        seal->promised > sealed->era.promises[seal->member].seal.promised &&
        counts(sealed, &message->promise)) {
        sealed->era.promises[seal->member] = message->promise;
        sealed_fetch_missing(sealed, SEALED_TO_SENDER);
    }
}

/* [rule 9] The leader attests its choice, so that nobody else can name promises whose entries no replica has. */
static bool is_choice(const struct sealed *sealed, const struct sealed_choice *choice)
{
    const struct seal_mark mark = sealed_choice_mark(sealed->settings.trust.crypto, choice);
    bool good = choice->count == sealed_quorum_of(&sealed->era.list) &&
                choice->seal.member == sealed_leader(sealed) &&
                SEAL_SAME(mark, choice->seal.mark) &&
                sealed_believes(sealed, &choice->seal, SEAL_CHOICE);
    for (uint32_t i = 0; good && i < choice->count; i++) {
        const struct sealed_promise *promise = &choice->promises[i];
        good = promise->seal.promised == sealed->counter.promised &&
               (i == 0 || promise->seal.member > promise[-1].seal.member) &&
               counts(sealed, promise);
    }
    return good;
}

void sealed_on_new_term(struct sealed *sealed, const struct sealed_message *message)
{
    if (!sealed_has_started(sealed) &&
        !SEAL_SAME(message->choice.seal.mark, sealed->term.choice.seal.mark) &&
        is_choice(sealed, &message->choice)) {
        sealed->term.choice = message->choice;
        sealed_fetch_missing(sealed, SEALED_TO_SENDER);
    }
}

void sealed_on_open(struct sealed *sealed, const struct sealed_message *message)
{
    const struct seal *seal = &message->seal;
    if (!sealed_has_started(sealed) && seal->mark.term == sealed->counter.promised &&
        sealed_believes(sealed, seal, SEAL_OPEN)) {
        sealed->term.opens[seal->member] = *seal;
    }
}

/* [rule 11] */
static bool maybe_lead(struct sealed *sealed, struct seal_mark start, uint32_t opens)
{
    struct sealed_evidence evidence = {.lead = {.member = sealed->era.self, .mark = start},
                                       .tip.mark = start};
    if (sealed->counter.last.mark.term >= start.term ||
        !sealed_gather(sealed->term.opens, start, opens, &evidence.opening)) {
        return false;
    }
    sealed_ask_with(sealed, SEAL_LEAD, start, &evidence);
    return true;
}

/* [rules 9, 10, 19] */
bool sealed_maybe_open(struct sealed *sealed)
{
    struct sealed_term *term = &sealed->term;
    const bool leads = sealed_leader(sealed) == sealed->era.self;
    struct seal_mark start;
    if (sealed->counter.promised == sealed->era.begin.term) {
        return leads && maybe_lead(sealed, sealed->era.begin, /* opens */ 0);
    }
    if (!sealed_start_of(sealed, &term->choice, &start)) {
        if (!leads || !sealed_choose(sealed, &term->choice)) {
            return false;
        }
        sealed_ask(sealed, SEAL_CHOICE,
                   sealed_choice_mark(sealed->settings.trust.crypto, &term->choice));
        return true;
    }
    if (!SEAL_SAME(start, term->opens[sealed->era.self].mark)) {
        sealed_ask(sealed, SEAL_OPEN, start);
        return true;
    }
    return leads && maybe_lead(sealed, start, sealed_witnesses_of(&sealed->era.list));
}

void sealed_repeat_term(struct sealed *sealed)
{
    const struct sealed_era *era = &sealed->era;
    const bool started = sealed_has_started(sealed);
    /* Repeat the others' requests for this term too, because a Byzantine replica may have sent its request only to us. */
    for (uint32_t i = 0; i < era->list.count; i++) {
        const uint64_t wish = wish_of(&era->wishes[i]);
        if (i == era->self ? wish > sealed->counter.promised
                           : !started && wish >= sealed->counter.promised) {
            sealed_send_seal(sealed, SEALED_TO_ALL, SEALED_SUSPECT, &era->wishes[i]);
        }
    }
    if (started) {
        return;
    }
    sealed_send(
        sealed, SEALED_TO_ALL,
        &(struct sealed_message){.kind = SEALED_PROMISE, .promise = era->promises[era->self]});
    sealed_send_seal(sealed, sealed_leader(sealed), SEALED_OPEN, &sealed->term.opens[era->self]);
    if (sealed_leader(sealed) == era->self && sealed->term.choice.count > 0) {
        sealed_send(
            sealed, SEALED_TO_ALL,
            &(struct sealed_message){.kind = SEALED_NEW_TERM, .choice = sealed->term.choice});
    }
}
