/* SPDX-License-Identifier: Apache-2.0 */
/* shared: settings and the replicated clock, and their judge [bft.md, rules 22, 23, 28, 29].
 *
 * Every correct replica executes the same entries, so the first one to do so computes the state for
 * all. All correct clocks show the world's time. Votes stand at the end of an entry of packets. */
#include "tests/sim/bft/world.h"

/* Before the votes: the entry's kind, its request, and a random byte. */
#define VOTES_AT 3

/* An entry has at most this many votes. */
#define VOTES_MAX 6

struct ballot {
    bft_public_key key;
    bft_digest packed;
    bft_signature signature;
};

static const struct bft_shared *last_shared(const struct world *world)
{
    return &AT(struct bft_shared, world->shared, COUNT(struct bft_shared, world->shared) - 1);
}

void shared_issue(struct world *world)
{
    struct bft_policy policy = {.serial = COUNT(struct bft_policy, world->policies) + 1,
                                .issued_us = world->now.us};
    if (chance(world, 500)) {
        policy.issued_us = BFT_BEGINS_VERSION_3;
    } else if (last_shared(world)->has_version_3) {
        policy.issued_us = UINT64_MAX / 2; /* an earlier kvctl, whose clock is wrong */
    }
    bft_policy_sign(world->settings.trust.crypto, &world->secret, &policy);
    kv_buffer_append(&world->policies, &policy, sizeof policy);
}

bool shared_append_policy(struct world *world, bool forged, struct kv_buffer *body)
{
    const size_t count = COUNT(struct bft_policy, world->policies);
    if (count == 0) {
        return false;
    }
    struct bft_policy policy = AT(struct bft_policy, world->policies, draw(world, count));
    policy.delay_ms += forged;
    kv_buffer_append(body, &(uint8_t){BFT_ENTRY_POLICY}, 1);
    bft_code_policy(CODER_TO(body), &policy);
    return true;
}

void shared_append_votes(struct world *world, struct kv_buffer *body)
{
    const size_t count = COUNT(struct ballot, world->votes);
    for (uint32_t left = count == 0 ? 0 : draw(world, VOTES_MAX + 1); left > 0; left--) {
        const size_t back =
            draw(world, count < VOTES_MAX || chance(world, 100) ? count : VOTES_MAX);
        kv_buffer_append(body, &AT(struct ballot, world->votes, count - 1 - back),
                         sizeof(struct ballot));
    }
}

static void cast(struct world *world, struct actor *actor, bft_public_key named,
                 struct bft_vote vote)
{
    const struct bft_crypto *crypto = world->settings.trust.crypto;
    struct ballot ballot = {named, bft_vote_pack(vote), {{0}}};
    struct attestation attestation;
    if (counter_sign(
            &actor->counter, crypto,
            &(struct counter_request){ATTESTATION_REPORT, bft_vote_mark(crypto, ballot.packed)},
            &attestation)) {
        ballot.signature = attestation.signature;
        kv_buffer_append(&world->votes, &ballot, sizeof ballot);
    }
}

void shared_vote(struct world *world, struct actor *actor)
{
    if (actor->lies || actor->core == NULL || world->healed ||
        actor->executed >= COUNT(struct bft_shared, world->shared)) {
        return;
    }
    const struct bft_shared *shared = &AT(struct bft_shared, world->shared, actor->executed);
    const uint64_t ticks = shared->clock.ticks;
    if (ticks != actor->ticks || actor->due_us == 0) {
        const bool is_next = ticks == actor->ticks + 1 && actor->due_us != 0;
        actor->due_us =
            bft_vote_due_us(shared, is_next ? actor->due_us : UINT64_MAX, world->now.us);
        actor->ticks = ticks;
    } else if (world->now.us >= actor->due_us) {
        cast(world, actor, actor->counter.view.key,
             (struct bft_vote){bft_epoch_of(actor->counter.view.promised), ticks, world->now.us});
    }
}

/* At once, for this tick or the next, with a clock that is far ahead, perhaps in another's name. */
void shared_lie(struct world *world, struct actor *actor)
{
    const struct actor *named =
        chance(world, 200) ? &world->actors[draw(world, world->actor_count)] : actor;
    cast(world, actor, named->counter.view.key,
         (struct bft_vote){bft_epoch_of(actor->counter.view.promised),
                           last_shared(world)->clock.ticks + draw(world, 2), UINT64_MAX / 2});
}

static void count_votes(struct world *world, struct bft_clock *clock, kv_slice body)
{
    const struct bft_list *list = &world->lists[world->executed_epoch];
    struct coder coder = {.rest = body};
    (void)coder_take(&coder, VOTES_AT);
    while (coder_has_more(&coder)) {
        struct ballot ballot;
        coder_raw(&coder, &ballot, sizeof ballot);
        const uint32_t voter =
            bft_voter(&world->settings.trust, list, &ballot.key, ballot.packed, &ballot.signature);
        if (voter != BFT_NOBODY && bft_clock_count(clock, list, voter, ballot.packed)) {
            const uint64_t gain_us = last_shared(world)->has_version_3 ? BFT_TICK_US : 0;
            world->ticked.us += BFT_TICK_US;
            require(world, world->now.us + gain_us >= world->ticked.us,
                    "a tick outruns every correct clock");
            world->ticked = world->now.us > world->ticked.us ? world->now : world->ticked;
        }
    }
}

void shared_execute(struct world *world, const struct bft_entry *entry)
{
    const struct bft_shared before = *last_shared(world);
    struct bft_shared shared = before;
    if (entry->block.index != COUNT(struct bft_shared, world->shared)) {
        return;
    }
    if (bft_shared_configure(&shared, &world->settings.trust, entry->block.body)) {
        require(world, shared.policy.delay_ms == 0,
                "settings that the operator has not signed are in force");
        require(world, shared.policy.serial > before.policy.serial,
                "earlier settings are in force again");
        require(world, entry->cut == BFT_CUT_NEEDED, "settings come without a checkpoint");
    } else if (entry->block.body.data[0] == BFT_ENTRY_PACKETS) {
        count_votes(world, &shared.clock, entry->block.body);
    }
    require(world, shared.clock.unix_us <= world->now.us,
            "the replicated time is ahead of every correct clock");
    world->executed_epoch += entry->ends_epoch && world->executed_epoch <= WORLD_CHANGES_MAX;
    kv_buffer_append(&world->shared, &shared, sizeof shared);
}
