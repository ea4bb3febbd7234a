/* SPDX-License-Identifier: Apache-2.0 */
/* programs: see the header. */
#include "tests/unit/turns/programs.h"

#include "multicast/base/prng.h"
#include "multicast/turns/turns_runner.h"

enum { CALLS = 16, LOCKS = 6, CONDITIONS = 2, LENGTH = 9, SERVICE_BATCH = 8 };

struct program {
    struct turns_task task; /* first */
    struct world *world;
    uint64_t seen;
    uint32_t left, refused;
    struct turns_event last;
    struct turns_name names[LOCKS];
};

struct world {
    struct programs of;
    uint32_t lock_count, batch;
    struct turns_lock locks[LOCKS];
    uint64_t values[LOCKS];
    struct turns_condition conditions[CONDITIONS];
    struct program programs[CALLS];
};

static uint64_t mix(uint64_t a, uint64_t b)
{
    const uint64_t product = (a * 31 + b + 1) * UINT64_C(0x9e3779b97f4a7c15);
    return product ^ product >> 29;
}

static void draw_world(struct programs of, struct world *world)
{
    struct kv_prng prng;
    kv_prng_init(&prng, of.seed);
    const uint32_t width = (uint32_t)kv_prng_between(&prng, 2, TURNS_WIDTH_MAX);
    const uint32_t sharing = (uint32_t)kv_prng_below(&prng, 4);
    of.width = of.width == 0 ? width : of.width;
    *world = (struct world){.of = of,
                            .lock_count = (uint32_t)kv_prng_between(&prng, 2, LOCKS),
                            .batch = of.service ? SERVICE_BATCH : CALLS};
    for (struct program *program = world->programs; program < world->programs + CALLS; program++) {
        const uint64_t first = kv_prng_below(&prng, LOCKS);
        program->world = world;
        program->seen = kv_prng_next(&prng);
        program->left = (uint32_t)kv_prng_below(&prng, of.service ? LENGTH : LENGTH / 2);
        program->last.kind = TURNS_END;
        program->task.call.steps = (uint32_t)kv_prng_between(&prng, 1, 3);
        program->task.call.name_count = (uint32_t)kv_prng_between(&prng, 1, world->lock_count);
        program->task.call.names = program->names;
        for (uint32_t i = 0; i < world->lock_count; i++) {
            program->names[i] = (struct turns_name){&world->locks[(first + i) % world->lock_count],
                                                    kv_prng_chance(&prng, sharing, 5)};
        }
    }
}

/* Use what was asked for last, and say what comes next. */
static struct turns_event go_on(struct program *program, bool done)
{
    static const enum turns_event_kind kinds[] = {
        TURNS_LOCK, TURNS_LOCK, TURNS_LOCK, TURNS_LOCK, TURNS_UNLOCK, TURNS_SIGNAL, TURNS_WAIT};
    struct world *world = program->world;
    if (done && (program->last.kind == TURNS_LOCK || program->last.kind == TURNS_WAIT)) {
        uint64_t *value = &world->values[program->last.lock - world->locks];
        program->seen = mix(program->seen, *value);
        if (!program->last.shared) {
            *value = program->seen;
        }
    }
    program->refused += !done && program->last.kind == TURNS_LOCK;
    const uint64_t dice = program->seen = mix(program->seen, done);
    const struct turns_name name = program->names[(dice >> 8) % program->task.call.name_count];
    const uint32_t choices = world->of.service ? 7 : world->of.mode == TURNS_TURNS ? 5 : 1;
    program->last =
        (struct turns_event){.kind = program->left-- == 0 ? TURNS_END : kinds[dice % choices],
                             .lock = name.lock,
                             .shared = name.shared,
                             .condition = &world->conditions[(dice >> 16) % CONDITIONS],
                             .count = 1 + (dice >> 24) % 2};
    return program->last;
}

/* The calls of an abandoned batch do not count in the result. */
static struct programs_result result_of(const struct world *world, const struct turns *turns)
{
    struct programs_result result = {.given_up = turns->given_up};
    for (uint32_t i = 0; i < CALLS && !result.given_up; i++) {
        const struct program *program = &world->programs[i];
        result.digest = mix(mix(result.digest, program->seen), world->values[i % LOCKS]);
        result.refused += program->refused;
        result.left_waiting += program->task.call.state != TURNS_ENDED;
    }
    result.hangs = !turns->over || (result.left_waiting > 0 && turns->waiting_count == 0);
    return result;
}

/* Until none of the first `count` can go on. Some are much slower than others. */
static void schedule(struct world *world, struct turns *turns, uint32_t count, struct kv_prng *prng)
{
    const uint64_t slow = kv_prng_next(prng);
    for (bool any = true; any;) {
        any = false;
        while (turns_take_resumed(turns) != NULL) {
            /* The calls' states also show that they have resumed. */
        }
        for (uint32_t i = 0; i < count; i++) {
            struct program *program = &world->programs[i];
            struct turns_call *call = &program->task.call;
            if (call->state != TURNS_RUNNING || program->left == UINT32_MAX ||
                (!call->in_ring && turns->mode != TURNS_TURNS)) {
                continue;
            }
            any = true;
            if (kv_prng_chance(prng, 1, (slow >> (2 * i) & 3) == 0 ? 40 : 3)) {
                const struct turns_event event = go_on(program, !call->refused);
                turns_step(turns, call, &event);
                break;
            }
        }
    }
}

struct programs_result programs_simulate(struct programs programs, uint64_t timing)
{
    struct world world;
    struct turns turns;
    struct kv_prng prng;
    uint32_t added = 0;
    draw_world(programs, &world);
    kv_prng_init(&prng, mix(programs.seed, timing));
    turns_init(&turns, programs.service);
    while (added < CALLS && turns.over) {
        for (uint32_t i = 0; i < world.batch; i++) {
            turns_add(&turns, &world.programs[added++].task.call);
        }
        turns_begin(&turns, programs.mode, world.of.width);
        schedule(&world, &turns, added, &prng);
    }
    const struct programs_result result = result_of(&world, &turns);
    turns_step(&turns, NULL, &(struct turns_event){.kind = TURNS_GIVE_UP});
    schedule(&world, &turns, added, &prng);
    return result;
}

static void run(struct turns_task *task)
{
    struct program *program = (struct program *)task;
    for (struct turns_event event = go_on(program, true); event.kind != TURNS_END;) {
        event = go_on(program, turns_ask(task, event));
    }
}

struct programs_result programs_run(struct programs programs)
{
    struct world world;
    struct turns_runner runner;
    struct turns_task *tasks[CALLS];
    draw_world(programs, &world);
    turns_runner_open(&runner, run, programs.service);
    for (uint32_t i = 0; i < CALLS; i++) {
        tasks[i] = &world.programs[i].task;
    }
    for (uint32_t first = 0; first < CALLS; first += world.batch) {
        (void)turns_runner_run(&runner, programs.mode, world.of.width, tasks + first, world.batch);
    }
    const struct programs_result result = result_of(&world, &runner.turns);
    turns_runner_close(&runner);
    return result;
}
