/* SPDX-License-Identifier: Apache-2.0 */
/* bft_order: normal operation within a term: ENTRIES and ACCEPTED [bft.md, rules 2 to 5, 11]. */
#include "multicast/bft/core/bft_internal.h"

/* `lead` has been verified. An ACCEPT of the leader does not count, because only APPEND is chained
 * to the start. */
static bool is_tip(const struct bft *bft, const struct attestation *lead,
                   const struct attestation *tip)
{
    const bool first = BFT_SAME(tip->mark, lead->mark);
    return tip->replica == lead->replica && tip->mark.term == lead->mark.term &&
           (first || tip->mark.index > lead->mark.index) &&
           bft_believes(bft, tip, first ? ATTESTATION_LEAD : ATTESTATION_APPEND);
}

/* [bft.md, rules 8, 10, 19] Evidence shows that a term's leader has made the position. */
bool bft_is_evidence(const struct bft *bft, const struct bft_evidence *evidence)
{
    const struct bft_list *list = &bft->epoch.list;
    const struct attestation *lead = &evidence->lead;
    return !bft->epoch.blank && lead->replica == bft_leader_of(list, lead->mark.term) &&
           bft_believes(bft, lead, ATTESTATION_LEAD) && is_tip(bft, lead, &evidence->tip) &&
           (BFT_SAME(lead->mark, bft->epoch.begin) ||
            bft_is_quorum(&bft->settings.trust, list, &evidence->opening, ATTESTATION_OPEN,
                          lead->mark, bft_witnesses_of(list)));
}

/* Two heads for one term and index prove to every replica that a counter is compromised. */
static void accuse(struct bft *bft, const struct attestation *one, const struct attestation *other)
{
    if ((bft->epoch.accused >> one->replica & 1) == 0) {
        bft->epoch.accused |= 1U << one->replica;
        bft_send_attestation(bft, BFT_TO_ALL, BFT_ACCEPTED, one);
        bft_send_attestation(bft, BFT_TO_ALL, BFT_ACCEPTED, other);
    }
}

static bool contradicts(const struct attestation *known, const struct attestation *vote)
{
    return known->mark.term == vote->mark.term && known->mark.index == vote->mark.index &&
           !BFT_SAME(known->mark.head, vote->mark.head);
}

/* [bft.md, rule 5] Q attestations of one position commit it. */
static void count_vote(struct bft *bft, const struct attestation *vote)
{
    struct attestation *votes = bft->votes[vote->mark.index % bft->settings.window];
    struct attestation *known = &votes[vote->replica];
    struct bft_quorum proof;
    if (contradicts(known, vote)) {
        accuse(bft, known, vote);
        return;
    }
    if (!bft_in_window(bft, vote->mark.index) ||
        (known->mark.index == vote->mark.index && known->mark.term > vote->mark.term)) {
        return;
    }
    *known = *vote;
    if (vote->mark.index > bft->epoch.proof.attestations[0].mark.index &&
        bft_gather(votes, vote->mark, bft_quorum_of(&bft->epoch.list), &proof)) {
        bft->epoch.proof = proof;
        bft_maybe_commit(bft);
    }
}

static void hear_vote(struct bft *bft, const struct attestation *vote)
{
    if (vote->replica >= bft->epoch.list.count) {
        return;
    }
    const struct attestation *known =
        &bft->votes[vote->mark.index % bft->settings.window][vote->replica];
    const bool news = bft_in_window(bft, vote->mark.index) && !BFT_SAME(known->mark, vote->mark);
    if ((news || contradicts(known, vote)) && bft_believes(bft, vote, ATTESTATION_ACCEPT)) {
        count_vote(bft, vote);
    }
}

void bft_on_accepted(struct bft *bft, const struct bft_message *message)
{
    hear_vote(bft, &message->attestation);
}

void bft_on_entries(struct bft *bft, const struct bft_message *message)
{
    const struct bft_evidence *shown = &message->entries.evidence;
    struct bft_evidence *led = &bft->epoch.led;
    if (shown->tip.mark.term > led->tip.mark.term && bft_is_evidence(bft, shown)) {
        *led = *shown;
        count_vote(bft, &led->tip);
    } else if (shown->tip.mark.index > led->tip.mark.index &&
               is_tip(bft, &led->lead, &shown->tip)) {
        led->tip = shown->tip; /* [bft.md, rule 14] the start stays the first one that was seen */
        count_vote(bft, &led->tip);
    } else {
        hear_vote(bft, &shown->tip);
    }
    (void)bft_take_blocks(bft, &message->entries.blocks);
}

/* [bft.md, rule 4] The driver syncs these records before it asks the counter. */
void bft_ask_with(struct bft *bft, enum attestation_kind kind, struct bft_position mark,
                  const struct bft_evidence *evidence)
{
    const struct bft_position tip = evidence->tip.mark, last = bft->counter.last.mark;
    /* [bft.md, rule 2] At most a window of entries is uncommitted. */
    KV_ASSERT(kind == ATTESTATION_LEAD || bft_in_window(bft, tip.index));
    /* [bft.md, rule 14] Within a term, a replica accepts only what extends its last position. */
    KV_ASSERT(kind != ATTESTATION_ACCEPT || tip.term != last.term ||
              (tip.index > last.index && bft_extends(bft, tip, last)));
    bft->next_evidence = *evidence;
    bft_write_chain(bft, evidence->tip.mark);
    bft_write_evidence(bft, &bft->next_evidence);
    bft_ask(bft, kind, mark);
}

bool bft_may_propose(const struct bft *bft)
{
    const struct bft_position last = bft->counter.last.mark;
    const struct bft_entry *entry = bft_find(bft, last);
    return bft_serves(bft) && bft_leader(bft) == bft->epoch.self && bft_has_started(bft) &&
           last.term == bft->counter.promised && bft_in_window(bft, last.index + 1) &&
           !bft->epoch.ended && (entry == NULL || !entry->ends_epoch) &&
           bft_reach(bft, last) == BFT_REACH_WHOLE;
}

/* [bft.md, rule 2] The leader writes an entry, attests it, and sends it. */
void bft_propose(struct bft *bft, kv_slice body)
{
    KV_ASSERT(bft_may_propose(bft) && body.size <= BFT_ENTRY_BYTES_MAX);
    const struct bft_position last = bft->counter.last.mark;
    const struct bft_block block = {last.index + 1, last.head, body};
    const bft_digest digest = bft_body_digest(bft, body);
    struct bft_evidence evidence = bft->epoch.led;
    evidence.tip.mark = (struct bft_position){
        last.term, block.index, bft_next_head(bft->settings.trust.crypto, last.head, digest)};
    (void)bft_plant(bft, &block, evidence.tip.mark.head);
    bft_ask_with(bft, ATTESTATION_APPEND, (struct bft_position){last.term, 0, digest}, &evidence);
}

/* [bft.md, rules 3, 14] The leader's counter may be Byzantine, so the chain of entries is checked
 * too. */
bool bft_maybe_accept(struct bft *bft)
{
    const struct bft_evidence *led = &bft->epoch.led;
    const struct bft_position tip = led->tip.mark, last = bft->counter.last.mark;
    const bool again = last.term == tip.term;
    if (bft_leader(bft) == bft->epoch.self || tip.index <= bft->commit.index ||
        (again && tip.index <= last.index)) {
        return false;
    }
    if (bft_reach(bft, tip) != BFT_REACH_WHOLE ||
        !bft_extends(bft, tip, again ? last : led->lead.mark)) {
        return false;
    }
    bft_ask_with(bft, ATTESTATION_ACCEPT, tip, led);
    return true;
}

static void send_entries(struct bft *bft, const struct bft_entry *entry)
{
    struct bft_message message = {.kind = BFT_ENTRIES, .entries.evidence = bft->epoch.led};
    if (entry != NULL) {
        message.entries.blocks.at[message.entries.blocks.count++] = entry->block;
    }
    bft_send(bft, BFT_TO_ALL, &message);
}

void bft_signed_last(struct bft *bft, const struct attestation *attestation)
{
    struct bft_evidence *evidence = &bft->evidence;
    *evidence = bft->next_evidence;
    bft->counter.last = *attestation;
    if (attestation->kind == ATTESTATION_ACCEPT) {
        bft_send_attestation(bft, BFT_TO_ALL, BFT_ACCEPTED, attestation);
    } else {
        evidence->tip = *attestation;
        if (attestation->kind == ATTESTATION_LEAD) {
            evidence->lead = *attestation;
        }
        bft->epoch.led = *evidence;
        send_entries(bft, bft_find(bft, attestation->mark));
    }
    count_vote(bft, &evidence->tip);
    count_vote(bft, attestation);
}

void bft_repeat_last(struct bft *bft)
{
    struct attestation last = bft->counter.last;
    last.replica = bft->epoch.self;
    if (bft_has_started(bft) && bft_leader(bft) == last.replica) {
        send_entries(bft, NULL);
    }
    if (bft_epoch_of(last.mark.term) == bft->epoch.list.epoch &&
        last.mark.index > bft->commit.index) {
        bft_send_attestation(bft, BFT_TO_ALL, BFT_ACCEPTED, &last);
        count_vote(bft, &last); /* a restart forgets the votes */
    }
}
