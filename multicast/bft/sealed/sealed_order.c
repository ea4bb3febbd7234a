/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_order: normal operation within a term: ENTRIES and ACCEPTED [rules 2 to 5, 11]. */
#include "multicast/bft/sealed/sealed_internal.h"

/* `lead` has been verified. An ACCEPT of the leader does not count, because only APPEND is chained to the start. */
static bool is_tip(const struct sealed *sealed, const struct seal *lead, const struct seal *tip)
{
    const bool first = SEAL_SAME(tip->mark, lead->mark);
    return tip->member == lead->member && tip->mark.term == lead->mark.term &&
           (first || tip->mark.index > lead->mark.index) &&
           sealed_believes(sealed, tip, first ? SEAL_LEAD : SEAL_APPEND);
}

/* [rules 8, 10, 19] */
bool sealed_is_evidence(const struct sealed *sealed, const struct sealed_evidence *evidence)
{
    const struct sealed_list *list = &sealed->era.list;
    const struct seal *lead = &evidence->lead;
    return !sealed->era.blank && lead->member == sealed_leader_of(list, lead->mark.term) &&
           sealed_believes(sealed, lead, SEAL_LEAD) && is_tip(sealed, lead, &evidence->tip) &&
           (SEAL_SAME(lead->mark, sealed->era.begin) ||
            sealed_is_quorum(&sealed->settings.trust, list, &evidence->opening, SEAL_OPEN,
                             lead->mark, sealed_witnesses_of(list)));
}

/* Two heads for one term and index prove to every replica that a counter is compromised. */
static void accuse(struct sealed *sealed, const struct seal *one, const struct seal *other)
{
    if ((sealed->era.accused >> one->member & 1) == 0) {
        sealed->era.accused |= 1U << one->member;
        sealed_send_seal(sealed, SEALED_TO_ALL, SEALED_ACCEPTED, one);
        sealed_send_seal(sealed, SEALED_TO_ALL, SEALED_ACCEPTED, other);
    }
}

static bool contradicts(const struct seal *known, const struct seal *vote)
{
    return known->mark.term == vote->mark.term && known->mark.index == vote->mark.index &&
           !SEAL_SAME(known->mark.head, vote->mark.head);
}

/* [rule 5] */
static void count_vote(struct sealed *sealed, const struct seal *vote)
{
    struct seal *votes = sealed->votes[vote->mark.index % sealed->settings.window];
    struct seal *known = &votes[vote->member];
    struct sealed_quorum proof;
    if (contradicts(known, vote)) {
        accuse(sealed, known, vote);
        return;
    }
    if (!sealed_in_window(sealed, vote->mark.index) ||
        (known->mark.index == vote->mark.index && known->mark.term > vote->mark.term)) {
        return;
    }
    *known = *vote;
    if (vote->mark.index > sealed->era.proof.seals[0].mark.index &&
        sealed_gather(votes, vote->mark, sealed_quorum_of(&sealed->era.list), &proof)) {
        sealed->era.proof = proof;
        sealed_maybe_commit(sealed);
    }
}

static void hear_vote(struct sealed *sealed, const struct seal *vote)
{
    if (vote->member >= sealed->era.list.count) {
        return;
    }
    const struct seal *known =
        &sealed->votes[vote->mark.index % sealed->settings.window][vote->member];
    const bool news =
        sealed_in_window(sealed, vote->mark.index) && !SEAL_SAME(known->mark, vote->mark);
    if ((news || contradicts(known, vote)) && sealed_believes(sealed, vote, SEAL_ACCEPT)) {
        count_vote(sealed, vote);
    }
}

void sealed_on_accepted(struct sealed *sealed, const struct sealed_message *message)
{
    hear_vote(sealed, &message->seal);
}

void sealed_on_entries(struct sealed *sealed, const struct sealed_message *message)
{
    const struct sealed_evidence *shown = &message->entries.evidence;
    struct sealed_evidence *led = &sealed->era.led;
    if (shown->tip.mark.term > led->tip.mark.term && sealed_is_evidence(sealed, shown)) {
        *led = *shown;
        count_vote(sealed, &led->tip);
    } else if (shown->tip.mark.index > led->tip.mark.index &&
               is_tip(sealed, &led->lead, &shown->tip)) {
        led->tip = shown->tip; /* [rule 14] the start stays the first one that was seen */
        count_vote(sealed, &led->tip);
    } else {
        hear_vote(sealed, &shown->tip);
    }
    (void)sealed_take_blocks(sealed, &message->entries.blocks);
}

/* [rule 4] The driver syncs these records before it asks the counter. */
void sealed_ask_with(struct sealed *sealed, enum seal_kind kind, struct seal_mark mark,
                     const struct sealed_evidence *evidence)
{
    sealed->next_evidence = *evidence;
    sealed_write_chain(sealed, evidence->tip.mark);
    sealed_write_evidence(sealed, &sealed->next_evidence);
    sealed_ask(sealed, kind, mark);
}

bool sealed_may_propose(const struct sealed *sealed)
{
    const struct seal_mark last = sealed->counter.last.mark;
    const struct sealed_entry *entry = sealed_find(sealed, last);
    return sealed_serves(sealed) && sealed_leader(sealed) == sealed->era.self &&
           sealed_has_started(sealed) && last.term == sealed->counter.promised &&
           sealed_in_window(sealed, last.index + 1) && !sealed->era.ended &&
           (entry == NULL || !entry->ends_era) && sealed_reach(sealed, last) == SEALED_REACH_WHOLE;
}

/* [rule 2] */
void sealed_propose(struct sealed *sealed, kv_slice body)
{
    KV_ASSERT(sealed_may_propose(sealed) && body.size <= SEALED_ENTRY_BYTES_MAX);
    const struct seal_mark last = sealed->counter.last.mark;
    const struct sealed_block block = {last.index + 1, last.head, body};
    const seal_digest digest = sealed_body_digest(sealed, body);
    struct sealed_evidence evidence = sealed->era.led;
    evidence.tip.mark = (struct seal_mark){
        last.term, block.index, seal_next_head(sealed->settings.trust.crypto, last.head, digest)};
    (void)sealed_plant(sealed, &block, evidence.tip.mark.head);
    sealed_ask_with(sealed, SEAL_APPEND, (struct seal_mark){last.term, 0, digest}, &evidence);
}

/* [rules 3, 14] The leader's counter may be Byzantine, so the chain of entries is checked too. */
bool sealed_maybe_accept(struct sealed *sealed)
{
    const struct sealed_evidence *led = &sealed->era.led;
    const struct seal_mark tip = led->tip.mark, last = sealed->counter.last.mark;
    const bool again = last.term == tip.term;
    if (sealed_leader(sealed) == sealed->era.self || tip.index <= sealed->commit.index ||
        (again && tip.index <= last.index)) {
        return false;
    }
    if (sealed_reach(sealed, tip) != SEALED_REACH_WHOLE ||
        !sealed_extends(sealed, tip, again ? last : led->lead.mark)) {
        return false;
    }
    sealed_ask_with(sealed, SEAL_ACCEPT, tip, led);
    return true;
}

static void send_entries(struct sealed *sealed, const struct sealed_entry *entry)
{
    struct sealed_message message = {.kind = SEALED_ENTRIES, .entries.evidence = sealed->era.led};
    if (entry != NULL) {
        message.entries.blocks.at[message.entries.blocks.count++] = entry->block;
    }
    sealed_send(sealed, SEALED_TO_ALL, &message);
}

void sealed_signed_last(struct sealed *sealed, const struct seal *seal)
{
    struct sealed_evidence *evidence = &sealed->evidence;
    *evidence = sealed->next_evidence;
    sealed->counter.last = *seal;
    if (seal->kind == SEAL_ACCEPT) {
        sealed_send_seal(sealed, SEALED_TO_ALL, SEALED_ACCEPTED, seal);
    } else {
        evidence->tip = *seal;
        if (seal->kind == SEAL_LEAD) {
            evidence->lead = *seal;
        }
        sealed->era.led = *evidence;
        send_entries(sealed, sealed_find(sealed, seal->mark));
    }
    count_vote(sealed, &evidence->tip);
    count_vote(sealed, seal);
}

void sealed_repeat_last(struct sealed *sealed)
{
    struct seal last = sealed->counter.last;
    last.member = sealed->era.self;
    if (sealed_has_started(sealed) && sealed_leader(sealed) == last.member) {
        send_entries(sealed, NULL);
    }
    if (seal_era(last.mark.term) == sealed->era.list.era &&
        last.mark.index > sealed->commit.index) {
        sealed_send_seal(sealed, SEALED_TO_ALL, SEALED_ACCEPTED, &last);
        count_vote(sealed, &last); /* a restart forgets the votes */
    }
}
