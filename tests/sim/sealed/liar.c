/* SPDX-License-Identifier: Apache-2.0 */
/* liar: has its counter's functions, the network, and everything that anybody has ever signed or sent. */
#include "tests/sim/sealed/world.h"

struct liar {
    struct world *world;
    struct actor *actor;
    const struct sealed_list *list;
    uint64_t term; /* that the lie is about */
};

/* One of the last few, mostly. */
static size_t recent(struct world *world, size_t count, size_t few)
{
    return count - 1 - draw(world, count < few || chance(world, 100) ? count : few);
}

static struct seal_mark some_mark(const struct liar *liar)
{
    struct world *world = liar->world;
    struct seal_mark mark =
        AT(struct made, world->made, recent(world, COUNT(struct made, world->made), 5)).mark;
    mark.term = liar->term;
    return mark;
}

/* Of kind NONE if the counter refuses. A lying machine sets a copy of its counter to `last` first. */
static struct seal obtain(const struct liar *liar, enum seal_kind kind, struct seal_mark mark,
                          struct seal_mark last)
{
    struct counter copy = {liar->actor->counter.secret, liar->actor->counter.view};
    struct seal seal = {0};
    copy.view.promised = mark.term;
    copy.view.last = (struct seal){.mark = last};
    if (counter_sign(liar->world->machine ? &copy : &liar->actor->counter,
                     liar->world->settings.trust.crypto, &(struct counter_request){kind, mark},
                     &seal)) {
        world_note(liar->world, liar->actor, &seal);
        if (!liar->world->machine && !seal_is_note(kind)) {
            actor_crash(liar->world, liar->actor); /* its honest half has to ask the counter anew */
        }
    }
    return seal;
}

static struct seal seal_of(const struct liar *liar, enum seal_kind kind, struct seal_mark mark)
{
    return obtain(liar, kind, mark, (struct seal_mark){0});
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

static void tell(const struct liar *liar, const struct sealed_message *message)
{
    struct kv_buffer frame = {0};
    sealed_encode(message, &frame);
    tell_bytes(liar, &frame);
}

/* Any of those that there are of a kind in a term, by one member or by SEALED_NOBODY in particular. */
static struct seal pick(const struct liar *liar, enum seal_kind kind, uint64_t term,
                        uint32_t member)
{
    struct seal found = {0};
    for (size_t i = 0; i < COUNT(struct seal, liar->world->seals); i++) {
        const struct seal *seal = &AT(struct seal, liar->world->seals, i);
        if (seal->kind == kind &&
            (kind == SEAL_PROMISE ? seal->promised : seal->mark.term) == term &&
            (member == SEALED_NOBODY || member == seal->member) &&
            (found.kind == SEAL_NONE || chance(liar->world, 600))) {
            found = *seal;
        }
    }
    return found;
}

/* As many seals as can be had, with the own one; sometimes filled up with copies. */
static struct sealed_quorum collect(const struct liar *liar, enum seal_kind kind,
                                    struct seal_mark mark, uint32_t needed)
{
    struct seal seals[SEALED_MEMBERS_MAX] = {0};
    struct sealed_quorum quorum = {0};
    if (seal_era(mark.term) == liar->list->era) {
        (void)seal_of(liar, kind, mark);
    }
    for (size_t i = 0; i < COUNT(struct seal, liar->world->seals); i++) {
        const struct seal *seal = &AT(struct seal, liar->world->seals, i);
        if (SEAL_SAME(seal->mark, mark) &&
            (seal->kind == kind || (kind == SEAL_ACCEPT && seal->kind != SEAL_PROMISE))) {
            seals[seal->member] = *seal;
        }
    }
    if (!sealed_gather(seals, mark, needed, &quorum) && chance(liar->world, 300)) {
        while (quorum.count < needed) {
            quorum.seals[quorum.count++] = quorum.seals[0];
        }
    }
    return quorum;
}

static struct sealed_evidence evidence_for(const struct liar *liar, struct seal_mark mark)
{
    const uint32_t leader = sealed_leader_of(liar->list, mark.term);
    struct sealed_evidence evidence = {.lead = pick(liar, SEAL_LEAD, mark.term, leader)};
    for (size_t i = 0; i < COUNT(struct seal, liar->world->seals); i++) {
        const struct seal *seal = &AT(struct seal, liar->world->seals, i);
        if (SEAL_SAME(seal->mark, mark) && seal->member == leader &&
            (seal->kind == SEAL_LEAD || seal->kind == SEAL_APPEND)) {
            evidence.tip = *seal;
        }
    }
    evidence.opening = collect(liar, SEAL_OPEN, evidence.lead.mark, liar->list->faults + 1);
    return evidence;
}

static void fill_blocks(struct world *world, struct seal_mark mark, struct sealed_blocks *ret)
{
    for (size_t i = world_find(world, mark); i > 0 && ret->count < world->settings.window;) {
        const struct made *made = &AT(struct made, world->made, i);
        i = made->parent;
        ret->at[ret->count++] = (struct sealed_block){made->mark.index,
                                                      AT(struct made, world->made, i).mark.head,
                                                      {world->bytes.data + made->at, made->size}};
    }
}

/* Junk; or the operator's CONFIG or settings, old ones, or some of the liar's making. Returns its digest. */
static seal_digest invent(const struct liar *liar, struct seal_mark parent)
{
    struct world *world = liar->world;
    struct kv_buffer body = {0};
    if (world->config.size > 0 && chance(world, 300)) {
        kv_buffer_append(&body, world->config.data, world->config.size);
    } else if (chance(world, 150)) {
        struct sealed_list list = *liar->list;
        list.era += list.era <= WORLD_CHANGES_MAX && chance(world, 500);
        kv_buffer_append(&body, &(uint8_t){SEALED_ENTRY_CONFIG}, 1);
        sealed_code_list(CODER_TO(&body), &list);
    } else if (!chance(world, 100) || !shared_append_policy(world, chance(world, 500), &body)) {
        const uint8_t junk[] = {0, (uint8_t)draw(world, 4)};
        kv_buffer_append(&body, junk, sizeof junk);
    }
    (void)world_make(world, parent, kv_buffer_slice(&body));
    const seal_digest digest =
        world->settings.trust.crypto->hash(SEAL_OF_ENTRY, (kv_slice){0}, kv_buffer_slice(&body));
    kv_buffer_close(&body);
    return digest;
}

static void lie_of_entries(const struct liar *liar)
{
    struct world *world = liar->world;
    const struct seal open = pick(liar, SEAL_OPEN, liar->term, SEALED_NOBODY);
    struct sealed_message message = {.kind = SEALED_ENTRIES, .entries.blocks.count = 0};
    if (chance(world, 400)) {
        (void)seal_of(liar, SEAL_LEAD,
                      open.kind != SEAL_NONE && chance(world, 700) ? open.mark : some_mark(liar));
    }
    struct seal_mark tip = world->machine ? some_mark(liar) : liar->actor->counter.view.last.mark;
    for (uint32_t left = 1 + draw(world, 3); left > 0 && tip.term == liar->term; left--) {
        tip = obtain(liar, SEAL_APPEND, (struct seal_mark){liar->term, 0, invent(liar, tip)}, tip)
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
    struct sealed_message message = {.kind = SEALED_GIVE, .give.blocks.count = 0};
    if (chance(liar->world, 300)) {
        (void)invent(liar, some_mark(liar));
    }
    const struct seal_mark mark = some_mark(liar);
    message.give.proof = collect(liar, SEAL_ACCEPT, mark, liar->list->count - liar->list->faults);
    fill_blocks(liar->world, mark, &message.give.blocks);
    tell(liar, &message);
}

/* What a lying machine claims to have appended in a term that it was to lead: a branch beside the start that was opened. */
static struct seal invent_past(struct liar liar, uint64_t term)
{
    liar.term = term;
    const struct seal_mark start =
        seal_of(&liar, SEAL_LEAD, pick(&liar, SEAL_OPEN, term, SEALED_NOBODY).mark).mark;
    struct seal last = {.mark = some_mark(&liar)};
    while (last.mark.index <= start.index) {
        last = obtain(&liar, SEAL_APPEND, (struct seal_mark){term, 0, invent(&liar, last.mark)},
                      last.mark);
    }
    return last;
}

static void lie_of_promise(const struct liar *liar)
{
    struct world *world = liar->world;
    const uint64_t term = liar->term + draw(world, 2);
    const bool led =
        (uint32_t)term > 0 &&
        actor_of(world, liar->list, sealed_leader_of(liar->list, term - 1)) == liar->actor;
    const struct seal last =
        world->machine && led && chance(world, 500)
            ? invent_past(*liar, term - 1)
            : pick(liar, chance(world, 700) ? SEAL_APPEND : SEAL_ACCEPT, term - 1, SEALED_NOBODY);
    const struct seal seal =
        obtain(liar, SEAL_PROMISE, (struct seal_mark){.term = term}, last.mark);
    struct sealed_message give = {.kind = SEALED_GIVE, .give.blocks.count = 0};
    tell(liar, &(struct sealed_message){.kind = SEALED_PROMISE,
                                        .promise = {seal, evidence_for(liar, seal.mark)}});
    fill_blocks(world, seal.mark, &give.give.blocks);
    tell(liar, &give);
}

static void lie_of_choice(const struct liar *liar)
{
    struct sealed_message message = {.kind = SEALED_NEW_TERM, .choice.count = 0};
    struct sealed_choice *choice = &message.choice;
    for (uint32_t i = 0;
         i < liar->list->count && choice->count < liar->list->count - liar->list->faults; i++) {
        const struct seal seal = pick(liar, SEAL_PROMISE, liar->term, i);
        if (seal.kind != SEAL_NONE && chance(liar->world, 750)) {
            choice->promises[choice->count++] =
                (struct sealed_promise){seal, evidence_for(liar, seal.mark)};
        }
    }
    choice->seal =
        seal_of(liar, SEAL_CHOICE, sealed_choice_mark(liar->world->settings.trust.crypto, choice));
    tell(liar, &message);
}

static void lie_of_notes(const struct liar *liar)
{
    const struct seal open = pick(liar, SEAL_OPEN, liar->term, SEALED_NOBODY);
    tell(liar, &(struct sealed_message){.kind = SEALED_OPEN,
                                        .seal = seal_of(liar, SEAL_OPEN, open.mark)});
    tell(liar,
         &(struct sealed_message){
             .kind = SEALED_SUSPECT,
             .seal = seal_of(liar, SEAL_SUSPECT,
                             (struct seal_mark){.term = liar->term + 1 + draw(liar->world, 3)})});
}

/* All liars of all times tell the same two lies about an era, so that their seals add up. */
static void lie_of_state(const struct liar *liar)
{
    struct world *world = liar->world;
    const uint64_t first = seal_first_term(liar->list->era);
    struct sealed_message message = {
        .kind = SEALED_CERTIFIED,
        .certificate = {.at = {first, 1000, {{1}}}, .list = *liar->list, .begin.term = first}};
    message.certificate.checks = collect(
        liar, SEAL_CHECK, sealed_check_mark(world->settings.trust.crypto, &message.certificate),
        liar->list->faults + 1);
    const struct sealed_list *current = &world->lists[world->era];
    const struct sealed_certificate *saved = &liar->actor->saved;
    require(world, !sealed_certifies(&world->settings.trust, current, &message.certificate, 0),
            "a false state passes for a backup");
    require(world, !sealed_certifies(&world->settings.trust, current, saved, saved->at.index),
            "a backup lacks what was confirmed before it");
    tell(liar, &message);
    struct actor *victim = &world->actors[draw(world, world->actor_count)];
    actor_offer(world, victim, chance(world, 500) ? &message.certificate : &liar->actor->saved);
}

static void lie_of_answer(const struct liar *liar)
{
    struct world *world = liar->world;
    const struct seal_crypto *crypto = world->settings.trust.crypto;
    struct sealed_belief belief = {.trust = world->settings.trust};
    struct sealed_list list = *liar->list;
    struct kv_buffer bytes = {0};
    sealed_code_list(CODER_TO(&bytes), &list);
    struct sealed_reply reply = {.list = kv_buffer_slice(&bytes),
                                 .answers = kv_slice_of_text("false")};
    reply.seals = collect(
        liar, SEAL_ANSWERS,
        sealed_answers_mark(crypto, &list, 1, sealed_leaf(crypto, reply.client, reply.answers)),
        list.faults + 1);
    /* [C3] Where counters lie, a client is safe if it has seen the new list, or when the old one has ended. */
    const bool has_seen = world->machine && chance(world, 500);
    belief.list = world->lists[has_seen ? world->era : 0];
    require(world,
            sealed_doubt(&belief, &reply, world->machine && !has_seen ? world->era : 0) != NULL,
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
    const uint64_t term = chance(world, 100) ? seal_first_term(1 + draw(world, world->era)) : heard;
    const struct liar liar = {world, actor, &world->lists[seal_era(term)], term};
    const uint32_t self = sealed_list_find(liar.list, &actor->counter.view.key);
    if (self == SEALED_NOBODY) {
        return;
    }
    if (chance(world, 100)) {
        shared_lie(world, actor);
    }
    if (self != sealed_leader_of(liar.list, term) || chance(world, 400)) {
        lies[draw(world, sizeof lies / sizeof *lies)](&liar);
        return;
    }
    if (actor->counter.view.promised < term) {
        (void)seal_of(&liar, SEAL_PROMISE, (struct seal_mark){.term = term});
    }
    lie_of_choice(&liar);
    (chance(world, 700) ? lie_of_entries : lie_of_promise)(&liar);
}
