/* SPDX-License-Identifier: Apache-2.0 */
/* world: the run of one seed: network, time, operator, and the judge who sees every attestation. */
#include "tests/sim/bft/world.h"

#include <stdio.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

/* Rounds of the time of faults; and of healing, enough for every replica to lead twice with the
 * longest patience. */
#define ROUNDS         36
#define HEALING_ROUNDS 800
#define ROUND_US       400000

/* Deliveries of a round: more are a storm. */
#define ROUND_LETTERS_MAX 20000

/* ---- Stand-ins: whoever knows a key can sign, but liars use only their own ---- */

static bft_digest hash(enum bft_purpose purpose, kv_slice a, kv_slice b)
{
    const uint64_t sum = XXH64(b.data, b.size, XXH64(a.data, a.size, purpose));
    bft_digest digest = {{0}};
    memcpy(digest.bytes, &sum, sizeof sum);
    return digest;
}

static bft_signature sign(const bft_secret *secret, bft_digest digest)
{
    bft_signature signature;
    memcpy(signature.bytes, &secret->key, sizeof secret->key);
    memcpy(signature.bytes + sizeof secret->key, &digest, sizeof digest);
    return signature;
}

static bool verify(const bft_public_key *key, bft_digest digest, const bft_signature *signature)
{
    const bft_signature right = sign(&(bft_secret){.key = *key}, digest);
    return BFT_SAME(right, *signature);
}

static const struct bft_crypto crypto = {hash, sign, verify};

/* ---- The judge ---- */

size_t world_find(const struct world *world, struct bft_position mark)
{
    size_t i = COUNT(struct made, world->made) - 1;
    mark.term = 0;
    while (i > 0 && !BFT_SAME(AT(struct made, world->made, i).mark, mark)) {
        i--;
    }
    return i;
}

size_t world_make(struct world *world, struct bft_position parent, kv_slice body)
{
    struct made made = {
        {0, parent.index + 1,
         bft_next_head(&crypto, parent.head, hash(BFT_HASH_OF_ENTRY, (kv_slice){0}, body))},
        world_find(world, parent),
        world->bytes.size,
        body.size,
        0};
    if (world_find(world, made.mark) == 0) {
        made.ends_epoch = kv_slice_equal(body, kv_buffer_slice(&world->config)) &&
                                  bft_epoch_of(parent.term) == world->epoch
                              ? world->epoch
                              : 0;
        kv_buffer_append(&world->bytes, body.data, body.size);
        kv_buffer_append(&world->made, &made, sizeof made);
    }
    return world_find(world, made.mark);
}

bool world_extends(const struct world *world, size_t upper, size_t lower)
{
    while (upper > lower) {
        upper = AT(struct made, world->made, upper).parent;
    }
    return upper == lower;
}

static bool is_vote(const struct attestation *attestation)
{
    return attestation->kind != ATTESTATION_PROMISE && !attestation_is_note(attestation->kind);
}

/* Return whether a proof can be made, whoever knows of it. */
static bool is_provable(struct world *world, struct bft_position mark)
{
    const struct bft_list *list = &world->lists[bft_epoch_of(mark.term)];
    uint32_t voters = 0;
    for (uint32_t i = 0; world->machine && i < list->count; i++) {
        voters |= (uint32_t)actor_of(world, list, i)->lies << i;
    }
    for (size_t i = 0; i < COUNT(struct attestation, world->attestations); i++) {
        const struct attestation *attestation = &AT(struct attestation, world->attestations, i);
        voters |= is_vote(attestation) && BFT_SAME(attestation->mark, mark)
                      ? 1U << attestation->replica
                      : 0;
    }
    return (uint32_t)__builtin_popcount(voters) >= list->count - list->faults;
}

void world_note(struct world *world, const struct actor *actor, struct attestation *attestation)
{
    const uint32_t epoch = bft_epoch_of(
        attestation->kind == ATTESTATION_PROMISE ? attestation->promised : attestation->mark.term);
    attestation->replica = bft_list_find(&world->lists[epoch], &actor->counter.view.key);
    if (world->trace) {
        printf("%lu ms: actor %td%s attests kind %u, promised %lx: term %lx, index %lu, head "
               "%02x%02x\n",
               world->now.us / 1000, actor - world->actors, actor->lies ? " (lies)" : "",
               attestation->kind, attestation->promised, attestation->mark.term,
               attestation->mark.index, attestation->mark.head.bytes[0],
               attestation->mark.head.bytes[1]);
    }
    require(world, attestation->replica != BFT_NOBODY,
            "a list that the operator has not made is in force");
    if (world->failure != NULL) {
        return;
    }
    kv_buffer_append(&world->attestations, attestation, sizeof *attestation);
    if (!is_vote(attestation) || epoch < world->epoch || !is_provable(world, attestation->mark)) {
        return;
    }
    const size_t made = world_find(world, attestation->mark);
    world->chosen = world_extends(world, made, world->chosen) ? made : world->chosen;
    require(world, world_extends(world, world->chosen, made), "quorums have attested two logs");
    for (size_t i = made; i > 0; i = AT(struct made, world->made, i).parent) {
        require(world, i == made || AT(struct made, world->made, i).ends_epoch != epoch,
                "an era goes on behind its CONFIG");
    }
}

/* ---- The network ---- */

void world_post(struct world *world, const struct actor *from, const struct actor *to,
                kv_slice frame)
{
    const struct letter letter = {(uint32_t)(from - world->actors), (uint32_t)(to - world->actors),
                                  world->bytes.size, frame.size};
    if (from != to) {
        kv_buffer_append(&world->bytes, frame.data, frame.size);
        kv_buffer_append(&world->letters, &letter, sizeof letter);
    }
}

static void deliver(struct world *world)
{
    struct letter *next = &AT(struct letter, world->letters, world->delivered);
    struct letter *taken =
        next + (chance(world, 200)
                    ? draw(world, COUNT(struct letter, world->letters) - world->delivered)
                    : 0);
    const struct letter letter = *taken;
    struct actor *actor = &world->actors[letter.to];
    *taken = *next;
    *next = letter;
    world->delivered += !chance(world, 20);
    if (actor->core != NULL && (actor->deaf >> letter.from & 1) == 0 &&
        !chance(world, world->loss)) {
        actor_hear(world, actor, &letter);
    }
}

/* ---- The operator [bft.md, rules 17, 21] ---- */

static bft_public_key new_actor(struct world *world)
{
    struct actor *actor = &world->actors[world->actor_count++];
    const bft_public_key key = {{(uint8_t)world->actor_count}};
    actor->counter = (struct counter){{.key = key}, {.service = world->secret.key, .key = key}};
    actor->first = world->lists[world->epoch];
    actor->joins = world->epoch + (world->actor_count > world->lists[1].count);
    return key;
}

static void begin_change(struct world *world)
{
    struct bft_list *next = &world->lists[world->epoch + 1];
    *next = world->lists[world->epoch];
    struct bft_replica *replica = &next->replicas[draw(world, next->count)];
    next->ends_s = ++next->epoch; /* the clients' clock is world.epoch */
    next->replicas[next->count] = *replica;
    replica->key = new_actor(world);
    bft_list_sign(&crypto, &world->secret, next);
    kv_buffer_append(&world->config, &(uint8_t){BFT_ENTRY_CONFIG}, 1);
    bft_code_list(CODER_TO(&world->config), next);
}

static void maybe_end_change(struct world *world)
{
    const struct bft_list *next = &world->lists[world->epoch + 1];
    struct actor *old = actor_of(world, next, next->count);
    uint32_t behind = 0;
    for (uint32_t i = 0; i < next->count; i++) {
        const struct actor *actor = actor_of(world, next, i);
        behind += !actor->lies && bft_epoch_of(actor->counter.view.promised) < next->epoch;
    }
    if (behind > 0) {
        return;
    }
    actor_crash(world, old);
    old->retired = true;
    world->epoch++;
    kv_buffer_clear(&world->config);
    if (old->lies && !world->healed) {
        actor_of(world, next, draw(world, next->count))->lies = true;
    }
}

/* ---- Time ---- */

static void disturb(struct world *world)
{
    struct actor *actor = &world->actors[draw(world, world->actor_count)];
    if (actor->lies && (!actor->retired || world->machine) && chance(world, world->lies)) {
        liar_act(world, actor);
    }
    if (chance(world, world->pace)) {
        actor->deaf = chance(world, 600)   ? 0
                      : chance(world, 500) ? UINT32_MAX
                                           : draw(world, 1U << WORLD_ACTORS_MAX);
    }
}

static void wake(struct world *world, struct actor *actor, uint64_t request)
{
    if (actor->retired || (actor->lies && world->healed) ||
        (actor->core == NULL && chance(world, 400))) {
        return;
    }
    if (actor->core == NULL) {
        actor_start(world, actor);
    }
    const struct bft_status status = bft_status(actor->core);
    const struct actor *giver =
        actor_of(world, status.list, draw(world, status.list->count + (status.list->epoch > 1)));
    if (status.wants_image && giver->core != NULL && actor->deaf == 0 &&
        bft_list_may_read(bft_status(giver->core).list, &actor->counter.view.key, actor->joins)) {
        actor_offer(world, actor, &giver->saved);
    }
    actor->waiting |= request;
    actor_iterate(world, actor);
    shared_vote(world, actor);
}

static void run_round(struct world *world)
{
    const uint64_t request = world->healed        ? UINT64_C(1) << (WORLD_REQUESTS - 1)
                             : chance(world, 700) ? UINT64_C(1) << world->requests++
                                                  : 0;
    uint32_t letters = 0;
    world->now.us += chance(world, 300) ? 8 * ROUND_US : ROUND_US;
    if (chance(world, 100)) {
        shared_issue(world);
    }
    if (world->config.size > 0) {
        maybe_end_change(world);
    } else if (world->epoch <= WORLD_CHANGES_MAX && chance(world, 60)) {
        begin_change(world);
    }
    for (uint32_t i = 0; i < world->actor_count; i++) {
        disturb(world);
        wake(world, &world->actors[i], request);
    }
    while (world->delivered < COUNT(struct letter, world->letters) && world->failure == NULL &&
           !chance(world, 10)) {
        deliver(world);
        disturb(world);
        require(world, ++letters < ROUND_LETTERS_MAX, "messages cause each other without end");
    }
}

static bool is_served(struct world *world)
{
    bool served = world->config.size == 0;
    for (uint32_t i = 0; i < world->actor_count; i++) {
        const struct actor *actor = &world->actors[i];
        served = served &&
                 (actor->lies || actor->retired || actor->state.bytes >> (WORLD_REQUESTS - 1) != 0);
    }
    return served;
}

static void heal(struct world *world)
{
    for (uint32_t i = 0; i < world->actor_count; i++) {
        world->actors[i].deaf = 0;
        if (world->actors[i].lies || chance(world, 300)) {
            actor_crash(world, &world->actors[i]);
        }
    }
    world->healed = true;
    for (uint32_t i = 0; i < HEALING_ROUNDS && world->failure == NULL && !is_served(world); i++) {
        run_round(world);
    }
    require(world, is_served(world), "stuck: a request does not get everywhere");
}

static void found(struct world *world)
{
    static const uint32_t faults_of[] = {1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1, 2, 2, 3};
    const uint32_t faults =
        world->machine ? 1 : faults_of[draw(world, sizeof faults_of / sizeof *faults_of)];
    struct bft_list *list = &world->lists[1];
    world->settings =
        (struct bft_settings){.trust = {&crypto, world->secret.key}, .window = 1 + draw(world, 6)};
    world->settings.cut_entries = 2 + draw(world, 12);
    world->loss = 100 * draw(world, 4);
    world->crashes = 15 * draw(world, 3);
    world->lies = 40U << draw(world, 4);
    world->pace = 5U << draw(world, 4);
    *list = (struct bft_list){
        .epoch = 1, .ends_s = 1, .faults = faults, .count = 2 * faults + 1 + world->machine};
    for (uint32_t i = 0; i < list->count; i++) {
        list->replicas[i].key = new_actor(world);
    }
    bft_list_sign(&crypto, &world->secret, list);
    for (uint32_t i = 0; i < list->count; i++) {
        world->actors[i].first = *list;
    }
    for (uint32_t i = 0; i < faults; i++) {
        world->actors[draw(world, list->count)].lies = true;
    }
    kv_buffer_append(&world->made, &(struct made){0}, sizeof(struct made));
    kv_buffer_append(&world->shared, &(struct bft_shared){0}, sizeof(struct bft_shared));
    world->executed_epoch = 1;
    if (world->trace) {
        printf(
            "%u members, window %u, cut %u; per thousand: loss %u, crashes %u, lies %u, cuts %u\n",
            list->count, world->settings.window, world->settings.cut_entries, world->loss,
            world->crashes, world->lies, world->pace);
    }
}

const char *world_run(uint64_t seed, bool machine, bool trace, struct world_totals *totals)
{
    struct world world = {
        .trace = trace, .machine = machine, .epoch = 1, .secret.key = {{UINT8_MAX}}};
    kv_prng_init(&world.prng, seed);
    found(&world);
    for (uint32_t i = draw(&world, ROUNDS / 2); i < ROUNDS && world.failure == NULL; i++) {
        run_round(&world);
    }
    heal(&world);
    totals->entries += AT(struct made, world.made, world.chosen).mark.index;
    totals->epochs += world.epoch;
    for (size_t i = 0; i < COUNT(struct attestation, world.attestations); i++) {
        totals->terms += AT(struct attestation, world.attestations, i).kind == ATTESTATION_LEAD;
    }
    for (uint32_t i = 0; i < world.actor_count; i++) {
        bft_destroy(&world.actors[i].core);
        kv_buffer_close(&world.actors[i].records);
    }
    kv_buffer_close(&world.config);
    kv_buffer_close(&world.bytes);
    kv_buffer_close(&world.letters);
    kv_buffer_close(&world.made);
    kv_buffer_close(&world.attestations);
    kv_buffer_close(&world.votes);
    kv_buffer_close(&world.policies);
    kv_buffer_close(&world.shared);
    return world.failure;
}
