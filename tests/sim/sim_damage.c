/* SPDX-License-Identifier: Apache-2.0 */
/* sim_damage: with --damage, damaged copies of each state that a replica saves are loaded too.
 * The seeds provide states with waiting commands, votes, locks, offers and split buckets.
 *
 * The copies have right checksums, as if a bug had written them. A loader must refuse a copy, or
 * give a state that obeys its invariants, and that can be saved and loaded again. */
#include <endian.h>
#include <string.h>
#include <sys/param.h>

#include "multicast/order/order_internal.h"
#include "partition/engine/engine_internal.h"
#include "tests/sim/sim.h"

#define COPIES 24

/* A timestamp has 10 or 16 bytes, and a message's id has 22. */
#define FIELD_BYTES_MAX 24

/* Heads, and the sections that are optional, lie this near to an end of the state. */
#define END_BYTES 128

struct trial {
    const struct sim_member *member;
    struct kv_prng prng;
    struct engine *engine;
    struct machine machine;
    uint64_t empty_engine, empty_machine; /* digests */
};

/* ---- Damage ---- */

static size_t draw_offset(struct kv_prng *prng, size_t size)
{
    const size_t near = kv_prng_below(prng, MIN(size, END_BYTES));
    const uint64_t where = kv_prng_below(prng, 8);
    return where == 0 ? near : where == 1 ? size - 1 - near : kv_prng_below(prng, size);
}

/* Copy the bytes at `at` over the next ones that resemble them, which duplicates an id or a key. */
static void repeat_field(struct kv_buffer *bytes, size_t at, size_t width)
{
    for (size_t to = at + width; to + width <= bytes->size; to++) {
        size_t equal = 0;
        for (size_t i = 0; i < width; i++) {
            equal += bytes->data[at + i] == bytes->data[to + i];
        }
        if (equal < width && 3 * equal >= 2 * width) {
            memcpy(bytes->data + to, bytes->data + at, width);
            return;
        }
    }
}

static void damage(struct kv_prng *prng, struct kv_buffer *bytes)
{
    static const uint8_t zeros[FIELD_BYTES_MAX];
    const size_t at = draw_offset(prng, bytes->size);
    const size_t width = kv_prng_between(prng, 1, MIN(FIELD_BYTES_MAX, bytes->size - at));
    const uint64_t kind = kv_prng_below(prng, 32);
    if (kind == 0) {
        kv_buffer_append(bytes, zeros, width);
    } else if (kind < 5) {
        bytes->size = at;
    } else if (kind < 10) {
        memset(bytes->data + at, kind == 5 ? UINT8_MAX : 0, width);
    } else if (kind < 14) {
        repeat_field(bytes, at, width);
    } else if (kind < 22) {
        bytes->data[at] = (uint8_t)(bytes->data[at] + (kind % 2 == 0 ? 1 : -1));
    } else {
        bytes->data[at] ^= (uint8_t)(1U << kv_prng_below(prng, 8));
    }
}

/* ---- Loaders. Each returns whether it has accepted the bytes, and then saves its state. ---- */

typedef bool loader(struct trial *trial, kv_slice bytes, struct kv_buffer *ret_saved);

static bool load_machine(struct trial *trial, kv_slice bytes, struct kv_buffer *ret_saved)
{
    const struct machine *machine = &trial->machine;
    if (machine->ops->load(machine->state, bytes, /* bases */ NULL) != STATUS_OK) {
        KV_ASSERT(machine->ops->digest(machine->state) == trial->empty_machine);
        return false;
    }
    machine->ops->save(machine->state, /* rows */ true, ret_saved);
    return true;
}

static void save_without_checksum(const struct engine *engine, struct kv_buffer *ret)
{
    engine_save(engine, ret);
    ret->size -= sizeof(uint64_t);
}

/* No command is executed. Damage can turn it into another valid one, which contradicts the vote
 * that was saved with it, and only the checksum can notice that. */
static void check_engine(const struct engine *engine)
{
    const struct engine_run *run;
    TAILQ_FOREACH(run, &engine->waiting, link)
    {
        const bool has_agreed = run->state == ENGINE_RUN_GRANTED && run->verdict == WIRE_VERDICT_OK;
        /* [E11] A command with a token runs inside its lock. */
        KV_ASSERT(!has_agreed || !run->releases || run->inside_count > 0);
    }
    if (TAILQ_EMPTY(&engine->ready)) { /* The other invariants hold only between steps. */
        engine_check(engine);
    }
}

static bool load_engine(struct trial *trial, kv_slice bytes, struct kv_buffer *ret_saved)
{
    const uint64_t sum = htole64(engine_hash(bytes.data, bytes.size));
    struct kv_buffer sealed = {0};
    kv_buffer_append(&sealed, bytes.data, bytes.size);
    kv_buffer_append(&sealed, &sum, sizeof sum);
    const bool is_loaded = engine_load(trial->engine, kv_buffer_slice(&sealed)) == STATUS_OK;
    kv_buffer_close(&sealed);
    if (is_loaded) {
        save_without_checksum(trial->engine, ret_saved);
    } else {
        KV_ASSERT(engine_digest(trial->engine) == trial->empty_engine);
    }
    check_engine(trial->engine);
    return is_loaded;
}

static bool load_order(struct trial *trial, kv_slice bytes, struct kv_buffer *ret_saved)
{
    const struct order *source = trial->member->order;
    const struct raft_persist records[] = {
        {.kind = RAFT_PERSIST_HARD_STATE, .term = raft_term(source->raft)},
        {.kind = RAFT_PERSIST_SNAPSHOT,
         .point = raft_snapshot_point_at(source->raft, order_delivered_index(source))}};
    struct order_settings settings = source->settings;
    settings.raft.trace = NULL;
    struct order *order = order_new(&settings, (kv_instant){0});
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        const enum status status = order_restore(order, &records[i]);
        KV_ASSERT(status == STATUS_OK);
    }
    uint64_t delivered = 0;
    const bool has_head = order_saved_delivered(bytes, &delivered);
    const bool is_loaded = order_load(order, bytes) == STATUS_OK;
    if (is_loaded) {
        const struct order_event tick = {.kind = ORDER_EVENT_RAFT, .raft.kind = RAFT_EVENT_TICK};
        struct order_effects effects = {0};
        KV_ASSERT(has_head && delivered == order_delivered(order));
        order_save(order, ret_saved);
        const enum status status = order_step(order, &tick, &effects); /* checks the invariants */
        KV_ASSERT(status == STATUS_OK);
        order_effects_close(&effects);
    }
    order_destroy(&order);
    return is_loaded;
}

static void expect_round_trip(struct trial *trial, loader *load, kv_slice saved)
{
    struct kv_buffer again = {0};
    const bool is_loaded = load(trial, saved, &again);
    KV_ASSERT(is_loaded);
    KV_ASSERT(kv_slice_equal(kv_buffer_slice(&again), saved));
    kv_buffer_close(&again);
}

/* Empties `saved`. */
static void try_copies(struct trial *trial, loader *load, struct kv_buffer *saved)
{
    /* The bytes may differ: a gate is not saved, so commands behind it can be refused at once. */
    struct kv_buffer whole = {0};
    const bool is_loaded = load(trial, kv_buffer_slice(saved), &whole);
    KV_ASSERT(is_loaded && whole.size == saved->size);
    kv_buffer_close(&whole);
    for (uint32_t i = 0; i < COPIES; i++) {
        struct kv_buffer copy = {0};
        struct kv_buffer taken = {0};
        kv_buffer_append(&copy, saved->data, saved->size);
        damage(&trial->prng, &copy);
        if (load(trial, kv_buffer_slice(&copy), &taken) &&
            !kv_slice_equal(kv_buffer_slice(&taken), kv_buffer_slice(&copy))) {
            KV_ASSERT(taken.size <= copy.size); /* Otherwise the loader has missed a truncation. */
            expect_round_trip(trial, load, kv_buffer_slice(&taken));
        }
        kv_buffer_close(&copy);
        kv_buffer_close(&taken);
    }
    kv_buffer_close(saved);
}

void sim_member_load_damaged(const struct sim *sim, const struct sim_member *member)
{
    struct kv_buffer saved = {0};
    struct trial trial = {.member = member, .machine = sim_machine_new(sim, member->group)};
    kv_prng_init(&trial.prng, sim->options.seed + sim->now);
    trial.engine = engine_new(member->group, sim_machine_new(sim, member->group),
                              (uint32_t)sim->parameters.sessions_max);
    trial.empty_engine = engine_digest(trial.engine);
    trial.empty_machine = trial.machine.ops->digest(trial.machine.state);
    order_save(member->order, &saved);
    try_copies(&trial, load_order, &saved);
    member->machine.ops->save(member->machine.state, /* rows */ true, &saved);
    try_copies(&trial, load_machine, &saved);
    save_without_checksum(member->engine, &saved);
    try_copies(&trial, load_engine, &saved);
    engine_destroy(&trial.engine);
    trial.machine.ops->destroy(trial.machine.state);
}
