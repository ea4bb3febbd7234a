/* SPDX-License-Identifier: Apache-2.0 */
/* bft_epoch: checkpoints, and the way from one epoch to the next: CHECK and CERTIFIED
 * [bft.md, rules 12, 19, 20]. */
#include "multicast/bft/core/bft_internal.h"

static bool is_link(const struct bft_certificate *certificate)
{
    return certificate->list.epoch > bft_epoch_of(certificate->at.term);
}

const struct bft_certificate *bft_link_of(const struct bft *bft, uint32_t epoch)
{
    const struct bft_certificate *link = &bft->links[epoch % BFT_LINKS_MAX];
    return epoch != 0 && bft_epoch_of(link->at.term) == epoch ? link : NULL;
}

const struct bft_certificate *bft_certificate_at(const struct bft *bft, uint64_t index)
{
    KV_ASSERT(index > 0);
    for (uint32_t i = 0; i < BFT_LINKS_MAX; i++) {
        if (bft->links[i].at.index == index) {
            return &bft->links[i];
        }
    }
    return bft->epoch.certified.at.index == index ? &bft->epoch.certified : NULL;
}

void bft_enter(struct bft *bft, const struct bft_list *list, struct bft_position begin)
{
    bft->epoch = (struct bft_epoch){.list = *list,
                                    .begin = begin,
                                    .self = bft_list_find(list, &bft->counter.key),
                                    .blank = bft->commit.index < begin.index};
    bft->term = (struct bft_term){.began = bft->now};
    bft->beat_at = bft->now;
    while (bft->tree.count > 0) {
        kv_free(bft->tree.at[--bft->tree.count]);
    }
}

void bft_pass_link(struct bft *bft, const struct bft_certificate *link)
{
    struct bft_certificate *kept = &bft->links[bft_epoch_of(link->at.term) % BFT_LINKS_MAX];
    if (link->at.term >= kept->at.term) {
        *kept = *link;
        bft_write_link(bft, kept);
    }
    if (kept->list.epoch > bft->epoch.list.epoch) {
        bft_enter(bft, &kept->list, kept->begin);
    }
}

/* Fetching entries costs less than a snapshot, so a replica tries that for a while first. */
bool bft_is_stalled(const struct bft *bft)
{
    return bft->epoch.blank ||
           (bft->epoch.certified.at.index > bft->commit.index &&
            kv_instant_reached(kv_instant_add(bft->moved_at, BFT_PATIENCE_US), bft->now));
}

static void send_certificate(struct bft *bft, uint32_t to,
                             const struct bft_certificate *certificate)
{
    bft_send(bft, to, &(struct bft_message){.kind = BFT_CERTIFIED, .certificate = *certificate});
}

/* [bft.md, rules 19, 20] A counter that has left an epoch signs no CHECK of it any more, so no
 * replica leaves without the epoch certificate. */
void bft_maybe_pass(struct bft *bft)
{
    if (is_link(&bft->epoch.certified) && (bft->epoch.ended || bft_is_stalled(bft))) {
        send_certificate(bft, BFT_TO_ALL, &bft->epoch.certified);
        bft_pass_link(bft, &bft->epoch.certified);
    }
}

static void maybe_certify(struct bft *bft)
{
    struct bft_epoch *epoch = &bft->epoch;
    if (epoch->own.at.index > epoch->certified.at.index &&
        bft_gather(epoch->checks, bft_check_mark(bft->settings.trust.crypto, &epoch->own),
                   bft_witnesses_of(&epoch->list), &epoch->own.checks)) {
        epoch->certified = epoch->own;
    }
    for (uint32_t i = 0; epoch->certified.at.index > 0 && i < epoch->list.count; i++) {
        const struct bft_position *said = &epoch->checks[i].mark,
                                  *right = &epoch->certified.checks.attestations[0].mark;
        if (said->index == right->index && !BFT_SAME(*said, *right)) {
            epoch->accused |= 1U << i;
        }
    }
}

void bft_count_check(struct bft *bft, const struct attestation *attestation)
{
    bft->epoch.checks[attestation->replica] = *attestation;
    maybe_certify(bft);
}

void bft_on_check(struct bft *bft, const struct bft_message *message)
{
    const struct attestation *attestation = &message->attestation;
    if (attestation->replica < bft->epoch.list.count &&
        attestation->mark.index > bft->epoch.checks[attestation->replica].mark.index &&
        bft_believes(bft, attestation, ATTESTATION_CHECK)) {
        bft_count_check(bft, attestation);
    }
}

bool bft_maybe_check(struct bft *bft)
{
    const struct bft_epoch *epoch = &bft->epoch;
    if (epoch->own.at.index <= epoch->checks[epoch->self].mark.index) {
        return false;
    }
    bft_ask(bft, ATTESTATION_CHECK, bft_check_mark(bft->settings.trust.crypto, &epoch->own));
    return true;
}

void bft_take_state(struct bft *bft, uint64_t index, struct bft_state state)
{
    const struct bft_entry *entry = bft_entry_at(bft, index);
    struct bft_epoch *epoch = &bft->epoch;
    KV_ASSERT(entry != NULL && entry->cut != BFT_CUT_NONE);
    if (index <= epoch->begin.index) {
        return; /* [bft.md, rule 19] the state belongs to an earlier epoch */
    }
    epoch->own = (struct bft_certificate){.at = {epoch->begin.term, index, entry->head},
                                          .state = state,
                                          .list = epoch->list,
                                          .begin = epoch->begin};
    if (entry->ends_epoch && bft_config_of(entry->block.body, &epoch->own.list)) {
        epoch->own.begin =
            (struct bft_position){bft_first_term(epoch->own.list.epoch), index, entry->head};
    }
    maybe_certify(bft);
}

static bool is_certified(const struct bft *bft, const struct bft_certificate *certificate)
{
    const struct bft_trust *trust = &bft->settings.trust;
    const struct bft_position mark = bft_check_mark(trust->crypto, certificate);
    const struct bft_certificate *link = bft_link_of(bft, bft->epoch.list.epoch - 1);
    const bool known = link != NULL && BFT_SAME(mark, link->checks.attestations[0].mark);
    return (known || bft_is_quorum(trust, &bft->epoch.list, &certificate->checks, ATTESTATION_CHECK,
                                   mark, bft_witnesses_of(&bft->epoch.list))) &&
           bft_list_is_signed(trust, &certificate->list);
}

bool bft_proves_itself(const struct bft_trust *trust, const struct bft_certificate *certificate)
{
    struct bft_list signers = certificate->list;
    if (is_link(certificate)) { /* the next list names the replica that left */
        for (uint32_t i = 0; i < signers.count; i++) {
            if (signers.replicas[i].epoch == signers.epoch) {
                signers.replicas[i] = signers.replicas[signers.count];
            }
        }
        signers.epoch--;
    }
    return bft_list_is_signed(trust, &certificate->list) &&
           bft_certifies(trust, &signers, certificate, /* after */ 0);
}

bool bft_supersedes(const struct bft_certificate *certificate, const struct bft_certificate *other)
{
    const uint32_t epoch = bft_epoch_of(certificate->at.term);
    const uint32_t other_epoch = bft_epoch_of(other->at.term);
    return epoch != other_epoch ? epoch > other_epoch : certificate->at.index > other->at.index;
}

void bft_on_certified(struct bft *bft, const struct bft_message *message)
{
    const struct bft_certificate *shown = &message->certificate;
    if (shown->at.term == bft->epoch.begin.term &&
        shown->at.index > bft->epoch.certified.at.index && is_certified(bft, shown)) {
        bft->epoch.certified = *shown;
        maybe_certify(bft);
    }
}

bool bft_may_adopt(const struct bft *bft, const struct bft_certificate *certificate)
{
    return certificate->at.index > bft->commit.index && is_certified(bft, certificate);
}

static void adopt(struct bft *bft, const struct bft_certificate *saved)
{
    bft->commit = saved->at;
    bft->uncut_bytes = bft->uncut_entries = 0;
    bft->beat_at = bft->moved_at = bft->now;
    if (saved->list.epoch > bft->epoch.list.epoch && is_link(saved)) {
        bft_pass_link(bft, saved);
    } else if (saved->list.epoch > bft->epoch.list.epoch) {
        bft_enter(bft, &saved->list, saved->begin);
    }
    bft->epoch.begin = saved->begin;
    bft->epoch.blank = false;
    if (!is_link(saved) && saved->at.index > bft->epoch.certified.at.index) {
        bft->epoch.certified = *saved;
    }
    bft_sweep(bft, /* thorough */ false);
}

void bft_write_links(struct bft *bft)
{
    for (uint32_t i = 0; i < BFT_LINKS_MAX; i++) {
        if (bft->links[i].at.index > 0) {
            bft_write_link(bft, &bft->links[i]);
        }
    }
}

void bft_take_saved(struct bft *bft, const struct bft_certificate *saved)
{
    bft_drop_log(bft, saved->at.index);
    if (saved->at.index > bft->commit.index) {
        adopt(bft, saved);
    }
    /* [bft.md, rules 8, 19] Rewrite the records that outlive the entries, so that older ones can
     * go. */
    bft_write_links(bft);
    bft_write_evidence(bft, &bft->evidence);
}

void bft_repeat_epoch(struct bft *bft)
{
    const struct bft_epoch *epoch = &bft->epoch;
    const struct bft_certificate *link = bft_link_of(bft, epoch->list.epoch - 1);
    if (epoch->self != BFT_NOBODY && epoch->own.at.index > epoch->certified.at.index) {
        bft_send_attestation(bft, BFT_TO_ALL, BFT_CHECK, &epoch->checks[epoch->self]);
    }
    /* A replica that has the state we need writes it only once it knows the epoch certificate. */
    if (epoch->blank && link != NULL) {
        send_certificate(bft, BFT_TO_ALL, link);
        send_certificate(bft, epoch->list.count, link);
    }
}
