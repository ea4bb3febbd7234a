/* SPDX-License-Identifier: Apache-2.0 */
/* sealed_era: checkpoints, and the way from one era to the next: CHECK and CERTIFIED [rules 12, 19, 20]. */
#include "multicast/bft/sealed/sealed_internal.h"

static bool is_link(const struct sealed_certificate *certificate)
{
    return certificate->list.era > seal_era(certificate->at.term);
}

const struct sealed_certificate *sealed_link_of(const struct sealed *sealed, uint32_t era)
{
    const struct sealed_certificate *link = &sealed->links[era % SEALED_LINKS_MAX];
    return era != 0 && seal_era(link->at.term) == era ? link : NULL;
}

const struct sealed_certificate *sealed_certificate_at(const struct sealed *sealed, uint64_t index)
{
    KV_ASSERT(index > 0);
    for (uint32_t i = 0; i < SEALED_LINKS_MAX; i++) {
        if (sealed->links[i].at.index == index) {
            return &sealed->links[i];
        }
    }
    return sealed->era.certified.at.index == index ? &sealed->era.certified : NULL;
}

void sealed_enter(struct sealed *sealed, const struct sealed_list *list, struct seal_mark begin)
{
    sealed->era = (struct sealed_era){.list = *list,
                                      .begin = begin,
                                      .self = sealed_list_find(list, &sealed->counter.key),
                                      .blank = sealed->commit.index < begin.index};
    sealed->term = (struct sealed_term){.began = sealed->now};
    sealed->beat_at = sealed->now;
    while (sealed->tree.count > 0) {
        kv_free(sealed->tree.at[--sealed->tree.count]);
    }
}

void sealed_pass_link(struct sealed *sealed, const struct sealed_certificate *link)
{
    struct sealed_certificate *kept = &sealed->links[seal_era(link->at.term) % SEALED_LINKS_MAX];
    if (link->at.term >= kept->at.term) {
        *kept = *link;
        sealed_write_link(sealed, kept);
    }
    if (kept->list.era > sealed->era.list.era) {
        sealed_enter(sealed, &kept->list, kept->begin);
    }
}

/* Fetching entries costs less than a snapshot, so a replica tries that for a while first. */
bool sealed_is_stalled(const struct sealed *sealed)
{
    return sealed->era.blank ||
           (sealed->era.certified.at.index > sealed->commit.index &&
            kv_instant_reached(kv_instant_add(sealed->moved_at, SEALED_PATIENCE_US), sealed->now));
}

static void send_certificate(struct sealed *sealed, uint32_t to,
                             const struct sealed_certificate *certificate)
{
    sealed_send(sealed, to,
                &(struct sealed_message){.kind = SEALED_CERTIFIED, .certificate = *certificate});
}

/* [rules 19, 20] A counter that has left an era signs no CHECK of it any more, so no replica leaves without the epoch certificate. */
void sealed_maybe_pass(struct sealed *sealed)
{
    if (is_link(&sealed->era.certified) && (sealed->era.ended || sealed_is_stalled(sealed))) {
        send_certificate(sealed, SEALED_TO_ALL, &sealed->era.certified);
        sealed_pass_link(sealed, &sealed->era.certified);
    }
}

static void maybe_certify(struct sealed *sealed)
{
    struct sealed_era *era = &sealed->era;
    if (era->own.at.index > era->certified.at.index &&
        sealed_gather(era->checks, sealed_check_mark(sealed->settings.trust.crypto, &era->own),
                      sealed_witnesses_of(&era->list), &era->own.checks)) {
        era->certified = era->own;
    }
    for (uint32_t i = 0; era->certified.at.index > 0 && i < era->list.count; i++) {
        const struct seal_mark *said = &era->checks[i].mark,
                               *right = &era->certified.checks.seals[0].mark;
        if (said->index == right->index && !SEAL_SAME(*said, *right)) {
            era->accused |= 1U << i;
        }
    }
}

void sealed_count_check(struct sealed *sealed, const struct seal *seal)
{
    sealed->era.checks[seal->member] = *seal;
    maybe_certify(sealed);
}

void sealed_on_check(struct sealed *sealed, const struct sealed_message *message)
{
    const struct seal *seal = &message->seal;
    if (seal->member < sealed->era.list.count &&
        seal->mark.index > sealed->era.checks[seal->member].mark.index &&
        sealed_believes(sealed, seal, SEAL_CHECK)) {
        sealed_count_check(sealed, seal);
    }
}

bool sealed_maybe_check(struct sealed *sealed)
{
    const struct sealed_era *era = &sealed->era;
    if (era->own.at.index <= era->checks[era->self].mark.index) {
        return false;
    }
    sealed_ask(sealed, SEAL_CHECK, sealed_check_mark(sealed->settings.trust.crypto, &era->own));
    return true;
}

void sealed_take_state(struct sealed *sealed, uint64_t index, struct sealed_state state)
{
    const struct sealed_entry *entry = sealed_entry_at(sealed, index);
    struct sealed_era *era = &sealed->era;
    KV_ASSERT(entry != NULL && entry->cut != SEALED_CUT_NONE);
    if (index <= era->begin.index) {
        return; /* [rule 19] the state belongs to an earlier epoch */
    }
    era->own = (struct sealed_certificate){.at = {era->begin.term, index, entry->head},
                                           .state = state,
                                           .list = era->list,
                                           .begin = era->begin};
    if (entry->ends_era && sealed_config_of(entry->block.body, &era->own.list)) {
        era->own.begin = (struct seal_mark){seal_first_term(era->own.list.era), index, entry->head};
    }
    maybe_certify(sealed);
}

static bool is_certified(const struct sealed *sealed, const struct sealed_certificate *certificate)
{
    const struct sealed_trust *trust = &sealed->settings.trust;
    const struct seal_mark mark = sealed_check_mark(trust->crypto, certificate);
    const struct sealed_certificate *link = sealed_link_of(sealed, sealed->era.list.era - 1);
    const bool known = link != NULL && SEAL_SAME(mark, link->checks.seals[0].mark);
    return (known || sealed_is_quorum(trust, &sealed->era.list, &certificate->checks, SEAL_CHECK,
                                      mark, sealed_witnesses_of(&sealed->era.list))) &&
           sealed_list_is_signed(trust, &certificate->list);
}

void sealed_on_certified(struct sealed *sealed, const struct sealed_message *message)
{
    const struct sealed_certificate *shown = &message->certificate;
    if (shown->at.term == sealed->era.begin.term &&
        shown->at.index > sealed->era.certified.at.index && is_certified(sealed, shown)) {
        sealed->era.certified = *shown;
        maybe_certify(sealed);
    }
}

bool sealed_may_adopt(const struct sealed *sealed, const struct sealed_certificate *certificate)
{
    return certificate->at.index > sealed->commit.index && is_certified(sealed, certificate);
}

static void adopt(struct sealed *sealed, const struct sealed_certificate *saved)
{
    sealed->commit = saved->at;
    sealed->uncut_bytes = sealed->uncut_entries = 0;
    sealed->beat_at = sealed->moved_at = sealed->now;
    if (saved->list.era > sealed->era.list.era && is_link(saved)) {
        sealed_pass_link(sealed, saved);
    } else if (saved->list.era > sealed->era.list.era) {
        sealed_enter(sealed, &saved->list, saved->begin);
    }
    sealed->era.begin = saved->begin;
    sealed->era.blank = false;
    if (!is_link(saved) && saved->at.index > sealed->era.certified.at.index) {
        sealed->era.certified = *saved;
    }
    sealed_sweep(sealed, /* thorough */ false);
}

void sealed_write_links(struct sealed *sealed)
{
    for (uint32_t i = 0; i < SEALED_LINKS_MAX; i++) {
        if (sealed->links[i].at.index > 0) {
            sealed_write_link(sealed, &sealed->links[i]);
        }
    }
}

void sealed_take_saved(struct sealed *sealed, const struct sealed_certificate *saved)
{
    sealed_drop_log(sealed, saved->at.index);
    if (saved->at.index > sealed->commit.index) {
        adopt(sealed, saved);
    }
    /* [rules 8, 19] What outlives the entries is written again, so that older records can go. */
    sealed_write_links(sealed);
    sealed_write_evidence(sealed, &sealed->evidence);
}

void sealed_repeat_era(struct sealed *sealed)
{
    const struct sealed_era *era = &sealed->era;
    const struct sealed_certificate *link = sealed_link_of(sealed, era->list.era - 1);
    if (era->self != SEALED_NOBODY && era->own.at.index > era->certified.at.index) {
        sealed_send_seal(sealed, SEALED_TO_ALL, SEALED_CHECK, &era->checks[era->self]);
    }
    /* A replica that has the state we need writes it only once it knows the epoch certificate. */
    if (era->blank && link != NULL) {
        send_certificate(sealed, SEALED_TO_ALL, link);
        send_certificate(sealed, era->list.count, link);
    }
}
