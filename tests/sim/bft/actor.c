/* SPDX-License-Identifier: Apache-2.0 */
/* actor: the driver of a simulated replica, as bft.h describes it. Liars run it too, between their
 * lies. */
#include "multicast/bft/core/bft_check.h"
#include "tests/sim/bft/world.h"

/* An honest replica's invariants are checked after one step in so many. */
#define CHECK_EVERY 7

void actor_crash(struct world *world, struct actor *actor)
{
    kv_slice lost = kv_buffer_slice(&actor->records);
    struct bft_item item;
    const bool keeps_some = chance(world, 300);
    bft_destroy(&actor->core);
    /* A crash can cut the log after any record that is not synced. */
    while (actor->records.size - lost.size < actor->synced || (keeps_some && chance(world, 700))) {
        if (!bft_next_item(&lost, &item)) {
            break;
        }
    }
    actor->records.size = actor->synced = actor->records.size - lost.size;
}

static void load(struct actor *actor)
{
    actor->executed = actor->saved.at.index;
    actor->state = actor->saved.state;
    actor->frozen = 0;
}

static bool replay(struct world *world, struct actor *actor)
{
    kv_slice records = kv_buffer_slice(&actor->records);
    struct bft_item item;
    bool good = true;
    bft_destroy(&actor->core);
    actor->core = bft_new(&world->settings, &actor->first, &actor->counter.view,
                          actor->saved.at.index > 0 ? &actor->saved : NULL, world->now);
    load(actor);
    while (bft_next_item(&records, &item)) {
        good = bft_replay(actor->core, item.bytes, &item.tag) == STATUS_OK && good;
    }
    return good;
}

static bool sign(struct world *world, struct actor *actor, const struct counter_request *request,
                 struct attestation *ret)
{
    const struct counter_view before = actor->counter.view;
    if (!counter_sign(&actor->counter, world->settings.trust.crypto, request, ret)) {
        require(world, actor->lies, "a counter refuses an honest member");
        return false;
    }
    if (before.promised != actor->counter.view.promised ||
        !BFT_SAME(before.last.mark, actor->counter.view.last.mark)) {
        actor->copies[1] = actor->copies[0];
        actor->copies[0] = before;
    }
    world_note(world, actor, ret);
    return true;
}

/* [bft.md, rule 15] False: the replica refuses to start. */
static bool recover(struct world *world, struct actor *actor)
{
    if (!replay(world, actor)) {
        return false;
    }
    const struct counter_request unfinished = bft_unfinished(actor->core);
    return unfinished.kind == ATTESTATION_NONE ||
           (sign(world, actor, &unfinished, &(struct attestation){0}) && replay(world, actor));
}

/* [bft.md, rule 16] With an old copy of its counter a replica must either refuse to start, or end
 * up with all that the counter had signed. Then the true state is put back, and the run goes on. */
static void try_old_counter(struct world *world, struct actor *actor)
{
    const struct counter_view truth = actor->counter.view, old = actor->copies[draw(world, 2)];
    if (!BFT_SAME(old.key, truth.key)) {
        return;
    }
    actor->counter.view = old;
    if (replay(world, actor)) {
        const struct counter_request unfinished = bft_unfinished(actor->core);
        (void)counter_sign(&actor->counter, world->settings.trust.crypto, &unfinished,
                           &(struct attestation){0});
        require(world,
                actor->counter.view.promised == truth.promised &&
                    BFT_SAME(actor->counter.view.last.mark, truth.last.mark),
                "a member starts with a counter that has forgotten what it signed");
    }
    actor->counter.view = truth;
}

void actor_start(struct world *world, struct actor *actor)
{
    if (!actor->lies && chance(world, 200)) {
        try_old_counter(world, actor);
    }
    require(world, recover(world, actor) || actor->lies, "a member refuses its own disk");
}

static bool dies(struct world *world, struct actor *actor)
{
    if (chance(world, world->crashes)) {
        actor_crash(world, actor);
    }
    return actor->core == NULL;
}

/* [bft.md, rule 24] Entries and snapshots go only to members and learners. */
static void post(struct world *world, const struct actor *from, const struct actor *to,
                 kv_slice frame)
{
    const struct bft_list *list = bft_status(from->core).list;
    const bool data = bft_frame_has_data(frame);
    if (data && !bft_list_may_read(list, &to->counter.view.key, to->joins)) {
        return;
    }
    bool replaced = false;
    for (uint32_t epoch = 2; epoch <= list->epoch && epoch <= WORLD_CHANGES_MAX + 1; epoch++) {
        replaced = replaced || actor_of(world, &world->lists[epoch], list->count) == to;
    }
    const enum bft_kind kind = bft_frame_kind(frame);
    require(world, from->lies || !replaced || (kind != BFT_GIVE && kind != BFT_ENTRIES),
            "a replaced member is sent entries");
    world_post(world, from, to, frame);
}

static struct counter_request step(struct world *world, struct actor *actor, struct bft_event event,
                                   const struct actor *sender)
{
    event.now = world->now;
    const struct bft_effects *effects = bft_step(actor->core, &event);
    kv_slice sends = kv_buffer_slice(&effects->sends);
    struct bft_item item;
    if (!actor->lies && ++actor->steps % CHECK_EVERY == 0) {
        bft_check(actor->core);
    }
    kv_buffer_append(&actor->records, effects->records.data, effects->records.size);
    while (bft_next_item(&sends, &item)) {
        const struct bft_list *list = bft_status(actor->core).list;
        if (item.tag == BFT_TO_SENDER && sender != NULL) {
            post(world, actor, sender, item.bytes);
        }
        for (uint32_t i = 0; i < list->count + (list->epoch > 1); i++) {
            if (item.tag == i || (item.tag == BFT_TO_ALL && i < list->count)) {
                post(world, actor, actor_of(world, list, i), item.bytes);
            }
        }
    }
    return effects->request;
}

/* True: something was signed, and the replica lives. */
static bool step_and_sign(struct world *world, struct actor *actor, struct bft_event event)
{
    const struct counter_request request = step(world, actor, event, NULL);
    struct attestation attestation;
    if (request.kind == ATTESTATION_NONE || dies(world, actor)) {
        return false;
    }
    actor->synced = actor->records.size;
    if (!sign(world, actor, &request, &attestation)) {
        actor_crash(world, actor);
        return false;
    }
    if (dies(world, actor)) {
        return false;
    }
    (void)step(world, actor,
               (struct bft_event){.kind = BFT_EVENT_SIGNED, .attestation = &attestation}, NULL);
    return true;
}

/* The checkpoint is on the disk; then as many records go as bft.h allows. */
static void save(struct world *world, struct actor *actor,
                 const struct bft_certificate *certificate)
{
    const size_t before = actor->records.size;
    struct bft_item item;
    size_t gone = 0;
    actor->synced = before; /* [bft.md, rule 19] a checkpoint needs a synced log */
    actor->saved = *certificate;
    actor->frozen = 0;
    require(world, actor->lies || BFT_SAME(certificate->state.digest, certificate->at.head),
            "a false state is taken over");
    if (dies(world, actor)) {
        return;
    }
    (void)step(world, actor,
               (struct bft_event){.kind = BFT_EVENT_SAVED, .certificate = &actor->saved}, NULL);
    for (kv_slice rest = {actor->records.data, before};
         bft_next_item(&rest, &item) && item.tag <= actor->saved.at.index;) {
        gone = before - rest.size;
    }
    actor->synced = actor->records.size -= gone;
    memmove(actor->records.data, actor->records.data + gone, actor->records.size);
}

void actor_offer(struct world *world, struct actor *actor, const struct bft_certificate *image)
{
    if (actor->core != NULL && bft_may_adopt(actor->core, image)) {
        save(world, actor, image);
        load(actor);
    }
}

static void execute(struct world *world, struct actor *actor)
{
    while (actor->core != NULL) {
        const struct bft_certificate *certificate =
            actor->frozen > 0 ? bft_certificate_at(actor->core, actor->frozen) : NULL;
        if (certificate != NULL) {
            save(world, actor, certificate);
            continue;
        }
        const struct bft_entry *entry = bft_entry_at(actor->core, actor->executed + 1);
        if (entry == NULL) {
            return;
        }
        const size_t made =
            world_find(world, (struct bft_position){0, ++actor->executed, entry->head});
        require(world, actor->lies || (made > 0 && world_extends(world, world->chosen, made)),
                "an entry is committed that no quorum has attested");
        actor->state.digest = entry->head;
        if (!actor->lies) {
            shared_execute(world, entry);
        }
        if (entry->block.body.data[0] == BFT_ENTRY_PACKETS) {
            actor->state.bytes |= UINT64_C(1) << entry->block.body.data[1];
        }
        if (entry->cut == BFT_CUT_NEEDED || (entry->cut == BFT_CUT_WANTED && !chance(world, 100))) {
            actor->frozen = actor->executed;
            (void)step(world, actor,
                       (struct bft_event){.kind = BFT_EVENT_STATE,
                                          .index = actor->executed,
                                          .state = actor->state},
                       NULL);
        }
    }
}

static bool maybe_propose(struct world *world, struct actor *actor)
{
    const struct bft_status status = bft_status(actor->core);
    const bool changes = world->config.size > 0 && status.list->epoch == world->epoch;
    if ((actor->waiting == 0 && !changes) || (status.ahead > 0 && !chance(world, 100)) ||
        !bft_may_propose(actor->core)) {
        return false;
    }
    const uint8_t request[] = {BFT_ENTRY_PACKETS,
                               (uint8_t)(63 - __builtin_clzll(actor->waiting | 1)),
                               (uint8_t)draw(world, 256)};
    struct kv_buffer bytes = {0};
    if (!changes &&
        !(chance(world, 40) && shared_append_policy(world, /* forged */ false, &bytes))) {
        kv_buffer_append(&bytes, request, sizeof request);
        shared_append_votes(world, &bytes);
    }
    const kv_slice body = kv_buffer_slice(changes ? &world->config : &bytes);
    (void)world_make(world, actor->counter.view.last.mark, body);
    const bool lives =
        step_and_sign(world, actor, (struct bft_event){.kind = BFT_EVENT_PROPOSE, .body = body});
    kv_buffer_close(&bytes);
    return lives;
}

void actor_iterate(struct world *world, struct actor *actor)
{
    for (bool more = true; more && world->failure == NULL;) {
        execute(world, actor);
        if (actor->core == NULL) {
            return;
        }
        const struct bft_status status = bft_status(actor->core);
        for (uint32_t left = status.accused; left != 0; left &= left - 1) {
            require(world, actor_of(world, status.list, (uint32_t)__builtin_ctz(left))->lies,
                    "an honest member is accused");
        }
        actor->waiting &= ~actor->state.bytes;
        actor->waiting_since = actor->waiting == 0
                                   ? KV_INSTANT_NEVER
                                   : kv_instant_min(actor->waiting_since, world->now);
        more = step_and_sign(world, actor,
                             (struct bft_event){.kind = BFT_EVENT_FLUSH,
                                                .waiting_since = actor->waiting_since}) ||
               (actor->core != NULL && maybe_propose(world, actor));
    }
}

void actor_hear(struct world *world, struct actor *actor, const struct letter *letter)
{
    struct bft_message message;
    if (bft_decode(kv_slice_of(world->bytes.data + letter->at, letter->size), &message)) {
        (void)step(world, actor, (struct bft_event){.kind = BFT_EVENT_MESSAGE, .message = &message},
                   &world->actors[letter->from]);
    }
    if (!chance(world, 100)) {
        actor_iterate(world, actor);
    }
}
