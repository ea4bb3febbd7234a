/* SPDX-License-Identifier: Apache-2.0 */
/* liar: has its counter's functions, the network, and everything that anybody has ever signed or
 * sent. */
#include "tests/sim/bft/world.h"

struct liar {
    struct world *world;
    struct actor *actor;
    const struct bft_list *list;
    uint64_t term; /* that the lie is about */
};

/* One of the last few, mostly. */
static size_t recent(struct world *world, size_t count, size_t few)
{
    return count - 1 - draw(world, count < few || chance(world, 100) ? count : few);
}

static struct bft_position some_mark(const struct liar *liar)
{
    struct world *world = liar->world;
    struct bft_position mark =
        AT(struct made, world->made, recent(world, COUNT(struct made, world->made), 5)).mark;
    mark.term = liar->term;
    return mark;
}

/* Return an attestation, of kind NONE if the counter refuses. A Byzantine machine first sets a copy
 * of its counter to `last`. */
static struct attestation obtain(const struct liar *liar, enum attestation_kind kind,
                                 struct bft_position mark, struct bft_position last)
{
    struct counter copy = {liar->actor->counter.secret, liar->actor->counter.view};
    struct attestation attestation = {0};
    copy.view.promised = mark.term;
    copy.view.last = (struct attestation){.mark = last};
    if (counter_sign(liar->world->machine ? &copy : &liar->actor->counter,
                     liar->world->settings.trust.crypto, &(struct counter_request){kind, mark},
                     &attestation)) {
        world_note(liar->world, liar->actor, &attestation);
        if (!liar->world->machine && !attestation_is_note(kind)) {
            actor_crash(liar->world, liar->actor); /* the honest half must ask the counter again */
        }
    }
    return attestation;
}

static struct attestation attestation_of(const struct liar *liar, enum attestation_kind kind,
                                         struct bft_position mark)
{
    return obtain(liar, kind, mark, (struct bft_position){0});
}

static void tell_bytes(const struct liar *liar, struct kv_buffer *frame)
{
    for (uint32_t i = 0; i < liar->world->actor_count; i++) {
        if (chance(liar->world, 600)) {
            world_post(liar->world, liar->actor, &liar->world->actors[i], kv_buffer_slice(frame));
        }
    }
    kv_buffer_close(frame);
}

static void tell(const struct liar *liar, const struct bft_message *message)
{
    struct kv_buffer frame = {0};
    bft_encode(message, &frame);
    tell_bytes(liar, &frame);
}

/* Any of those that there are of a kind in a term, by one replica or by BFT_NOBODY in
 * particular. */
static struct attestation pick(const struct liar *liar, enum attestation_kind kind, uint64_t term,
                               uint32_t replica)
{
    struct attestation found = {0};
    for (size_t i = 0; i < COUNT(struct attestation, liar->world->attestations); i++) {
        const struct attestation *attestation =
            &AT(struct attestation, liar->world->attestations, i);
        if (attestation->kind == kind &&
            (kind == ATTESTATION_PROMISE ? attestation->promised : attestation->mark.term) ==
                term &&
            (replica == BFT_NOBODY || replica == attestation->replica) &&
            (found.kind == ATTESTATION_NONE || chance(liar->world, 600))) {
            found = *attestation;
        }
    }
    return found;
}

/* As many attestations as can be had, with the own one; sometimes filled up with copies. */
static struct bft_quorum collect(const struct liar *liar, enum attestation_kind kind,
                                 struct bft_position mark, uint32_t needed)
{
    struct attestation attestations[BFT_REPLICAS_MAX] = {0};
    struct bft_quorum quorum = {0};
    if (bft_epoch_of(mark.term) == liar->list->epoch) {
        (void)attestation_of(liar, kind, mark);
    }
    for (size_t i = 0; i < COUNT(struct attestation, liar->world->attestations); i++) {
        const struct attestation *attestation =
            &AT(struct attestation, liar->world->attestations, i);
        if (BFT_SAME(attestation->mark, mark) &&
            (attestation->kind == kind ||
             (kind == ATTESTATION_ACCEPT && attestation->kind != ATTESTATION_PROMISE))) {
            attestations[attestation->replica] = *attestation;
        }
    }
    if (!bft_gather(attestations, mark, needed, &quorum) && chance(liar->world, 300)) {
        while (quorum.count < needed) {
            quorum.attestations[quorum.count++] = quorum.attestations[0];
        }
    }
    return quorum;
}

static struct bft_evidence evidence_for(const struct liar *liar, struct bft_position mark)
{
    const uint32_t leader = bft_leader_of(liar->list, mark.term);
    struct bft_evidence evidence = {.lead = pick(liar, ATTESTATION_LEAD, mark.term, leader)};
    for (size_t i = 0; i < COUNT(struct attestation, liar->world->attestations); i++) {
        const struct attestation *attestation =
            &AT(struct attestation, liar->world->attestations, i);
        if (BFT_SAME(attestation->mark, mark) && attestation->replica == leader &&
            (attestation->kind == ATTESTATION_LEAD || attestation->kind == ATTESTATION_APPEND)) {
            evidence.tip = *attestation;
        }
    }
    evidence.opening = collect(liar, ATTESTATION_OPEN, evidence.lead.mark, liar->list->faults + 1);
    return evidence;
}

static void fill_blocks(struct world *world, struct bft_position mark, struct bft_blocks *ret)
{
    for (size_t i = world_find(world, mark); i > 0 && ret->count < world->settings.window;) {
        const struct made *made = &AT(struct made, world->made, i);
        i = made->parent;
        ret->at[ret->count++] = (struct bft_block){made->mark.index,
                                                   AT(struct made, world->made, i).mark.head,
                                                   {world->bytes.data + made->at, made->size}};
    }
}

/* Junk; or the operator's CONFIG or settings, old ones, or some of the liar's making. Returns its
 * digest. */
static bft_digest invent(const struct liar *liar, struct bft_position parent)
{
    struct world *world = liar->world;
    struct kv_buffer body = {0};
    if (world->config.size > 0 && chance(world, 300)) {
        kv_buffer_append(&body, world->config.data, world->config.size);
    } else if (chance(world, 150)) {
        struct bft_list list = *liar->list;
        list.epoch += list.epoch <= WORLD_CHANGES_MAX && chance(world, 500);
        kv_buffer_append(&body, &(uint8_t){BFT_ENTRY_CONFIG}, 1);
        bft_code_list(CODER_TO(&body), &list);
    } else if (!chance(world, 100) || !shared_append_policy(world, chance(world, 500), &body)) {
        const uint8_t junk[] = {0, (uint8_t)draw(world, 4)};
        kv_buffer_append(&body, junk, sizeof junk);
    }
    (void)world_make(world, parent, kv_buffer_slice(&body));
    const bft_digest digest = world->settings.trust.crypto->hash(BFT_HASH_OF_ENTRY, (kv_slice){0},
                                                                 kv_buffer_slice(&body));
    kv_buffer_close(&body);
    return digest;
}

static void lie_of_entries(const struct liar *liar)
{
    struct world *world = liar->world;
    const struct attestation open = pick(liar, ATTESTATION_OPEN, liar->term, BFT_NOBODY);
    struct bft_message message = {.kind = BFT_ENTRIES, .entries.blocks.count = 0};
    if (chance(world, 400)) {
        (void)attestation_of(liar, ATTESTATION_LEAD,
                             open.kind != ATTESTATION_NONE && chance(world, 700) ? open.mark
                                                                                 : some_mark(liar));
    }
    struct bft_position tip =
        world->machine ? some_mark(liar) : liar->actor->counter.view.last.mark;
    for (uint32_t left = 1 + draw(world, 3); left > 0 && tip.term == liar->term; left--) {
        tip = obtain(liar, ATTESTATION_APPEND,
                     (struct bft_position){liar->term, 0, invent(liar, tip)}, tip)
                  .mark;
    }
    message.entries.evidence = evidence_for(liar, tip);
    fill_blocks(world, tip, &message.entries.blocks);
    if (chance(world, 800)) {
        tell(liar, &message);
    }
}

static void lie_of_votes(const struct liar *liar)
{
    struct bft_message message = {.kind = BFT_GIVE, .give.blocks.count = 0};
    if (chance(liar->world, 300)) {
        (void)invent(liar, some_mark(liar));
    }
    const struct bft_position mark = some_mark(liar);
    message.give.proof =
        collect(liar, ATTESTATION_ACCEPT, mark, liar->list->count - liar->list->faults);
    fill_blocks(liar->world, mark, &message.give.blocks);
    tell(liar, &message);
}

/* Invent what a Byzantine machine claims to have appended in a term that it was to lead: a branch
 * beside the start that was opened. */
static struct attestation invent_past(struct liar liar, uint64_t term)
{
    liar.term = term;
    const struct bft_position start =
        attestation_of(&liar, ATTESTATION_LEAD,
                       pick(&liar, ATTESTATION_OPEN, term, BFT_NOBODY).mark)
            .mark;
    struct attestation last = {.mark = some_mark(&liar)};
    while (last.mark.index <= start.index) {
        last = obtain(&liar, ATTESTATION_APPEND,
                      (struct bft_position){term, 0, invent(&liar, last.mark)}, last.mark);
    }
    return last;
}

static void lie_of_promise(const struct liar *liar)
{
    struct world *world = liar->world;
    const uint64_t term = liar->term + draw(world, 2);
    const bool led =
        (uint32_t)term > 0 &&
        actor_of(world, liar->list, bft_leader_of(liar->list, term - 1)) == liar->actor;
    const struct attestation last =
        world->machine && led && chance(world, 500)
            ? invent_past(*liar, term - 1)
            : pick(liar, chance(world, 700) ? ATTESTATION_APPEND : ATTESTATION_ACCEPT, term - 1,
                   BFT_NOBODY);
    const struct attestation attestation =
        obtain(liar, ATTESTATION_PROMISE, (struct bft_position){.term = term}, last.mark);
    struct bft_message give = {.kind = BFT_GIVE, .give.blocks.count = 0};
    tell(liar,
         &(struct bft_message){.kind = BFT_PROMISE,
                               .promise = {attestation, evidence_for(liar, attestation.mark)}});
    fill_blocks(world, attestation.mark, &give.give.blocks);
    tell(liar, &give);
}

static void lie_of_choice(const struct liar *liar)
{
    struct bft_message message = {.kind = BFT_NEW_TERM, .choice.count = 0};
    struct bft_choice *choice = &message.choice;
    for (uint32_t i = 0;
         i < liar->list->count && choice->count < liar->list->count - liar->list->faults; i++) {
        const struct attestation attestation = pick(liar, ATTESTATION_PROMISE, liar->term, i);
        if (attestation.kind != ATTESTATION_NONE && chance(liar->world, 750)) {
            choice->promises[choice->count++] =
                (struct bft_promise){attestation, evidence_for(liar, attestation.mark)};
        }
    }
    choice->attestation = attestation_of(
        liar, ATTESTATION_CHOICE, bft_choice_mark(liar->world->settings.trust.crypto, choice));
    tell(liar, &message);
}

static void lie_of_notes(const struct liar *liar)
{
    const struct attestation open = pick(liar, ATTESTATION_OPEN, liar->term, BFT_NOBODY);
    tell(liar,
         &(struct bft_message){.kind = BFT_OPEN,
                               .attestation = attestation_of(liar, ATTESTATION_OPEN, open.mark)});
    tell(liar, &(struct bft_message){
                   .kind = BFT_SUSPECT,
                   .attestation = attestation_of(
                       liar, ATTESTATION_SUSPECT,
                       (struct bft_position){.term = liar->term + 1 + draw(liar->world, 3)})});
}

/* All liars of all times tell the same two lies about an epoch, so that their attestations add
 * up. */
static void lie_of_state(const struct liar *liar)
{
    struct world *world = liar->world;
    const uint64_t first = bft_first_term(liar->list->epoch);
    struct bft_message message = {
        .kind = BFT_CERTIFIED,
        .certificate = {.at = {first, 1000, {{1}}}, .list = *liar->list, .begin.term = first}};
    message.certificate.checks = collect(
        liar, ATTESTATION_CHECK, bft_check_mark(world->settings.trust.crypto, &message.certificate),
        liar->list->faults + 1);
    const struct bft_list *current = &world->lists[world->epoch];
    const struct bft_certificate *saved = &liar->actor->saved;
    require(world, !bft_certifies(&world->settings.trust, current, &message.certificate, 0),
            "a false state passes for a backup");
    require(world, !bft_certifies(&world->settings.trust, current, saved, saved->at.index),
            "a backup lacks what was confirmed before it");
    tell(liar, &message);
    struct actor *victim = &world->actors[draw(world, world->actor_count)];
    actor_offer(world, victim, chance(world, 500) ? &message.certificate : &liar->actor->saved);
}

static void lie_of_answer(const struct liar *liar)
{
    struct world *world = liar->world;
    const struct bft_crypto *crypto = world->settings.trust.crypto;
    struct bft_verifier verifier = {.trust = world->settings.trust};
    struct bft_list list = *liar->list;
    struct kv_buffer bytes = {0};
    bft_code_list(CODER_TO(&bytes), &list);
    struct bft_reply reply = {.list = kv_buffer_slice(&bytes),
                              .answers = kv_slice_of_text("false")};
    reply.attestations =
        collect(liar, ATTESTATION_ANSWERS,
                bft_answers_mark(crypto, &list, 1, bft_leaf(crypto, reply.client, reply.answers)),
                list.faults + 1);
    /* [AT3] With Byzantine counters, a client is safe once it has seen the new list, or the old one
     * has expired. */
    const bool has_seen = world->machine && chance(world, 500);
    verifier.list = world->lists[has_seen ? world->epoch : 0];
    require(world,
            bft_doubt(&verifier, &reply, world->machine && !has_seen ? world->epoch : 0) != NULL,
            "a false answer is believed");
    kv_buffer_close(&bytes);
}

static void replay(const struct liar *liar)
{
    struct world *world = liar->world;
    struct kv_buffer frame = {0};
    if (world->letters.size == 0) {
        return;
    }
    const struct letter *letter =
        &AT(struct letter, world->letters, recent(world, COUNT(struct letter, world->letters), 50));
    kv_buffer_append(&frame, world->bytes.data + letter->at, letter->size);
    const uint8_t flip = (uint8_t)(1U << draw(world, 16));
    frame.data[draw(world, frame.size)] ^= flip;
    tell_bytes(liar, &frame);
}

void liar_act(struct world *world, struct actor *actor)
{
    static void (*const lies[])(const struct liar *) = {lie_of_votes,  lie_of_promise, lie_of_notes,
                                                        lie_of_state,  lie_of_answer,  replay,
                                                        lie_of_choice, lie_of_entries};
    const uint64_t heard = world->actors[draw(world, world->actor_count)].counter.view.promised;
    const uint64_t term =
        chance(world, 100) ? bft_first_term(1 + draw(world, world->epoch)) : heard;
    const struct liar liar = {world, actor, &world->lists[bft_epoch_of(term)], term};
    const uint32_t self = bft_list_find(liar.list, &actor->counter.view.key);
    if (self == BFT_NOBODY) {
        return;
    }
    if (chance(world, 100)) {
        shared_lie(world, actor);
    }
    if (self != bft_leader_of(liar.list, term) || chance(world, 400)) {
        lies[draw(world, sizeof lies / sizeof *lies)](&liar);
        return;
    }
    if (actor->counter.view.promised < term) {
        (void)attestation_of(&liar, ATTESTATION_PROMISE, (struct bft_position){.term = term});
    }
    lie_of_choice(&liar);
    (chance(world, 700) ? lie_of_entries : lie_of_promise)(&liar);
}
