/* SPDX-License-Identifier: Apache-2.0 */
/* Without any one rule of the runner, the random programs differ or hang. */
#include "tests/support/cases.h"
#include "tests/unit/turns/planted.h"
#include "tests/unit/turns/programs.h"

enum { SEEDS = 2000 };

enum planted planted;

/* Two who share a lock wait for the same third one, who waits for one that runs. Random programs
 * hardly ever come to that. */
static bool turn_waits_behind_two_readers(void)
{
    static struct turns_lock locks[3];
    static const struct {
        uint32_t call, lock;
        bool shared;
    } script[] = {{0, 0, false}, {1, 1, false}, {1, 0, false}, {2, 2, true},
                  {2, 1, false}, {3, 2, true},  {3, 1, false}, {4, 2, false}};
    struct turns_call calls[] = {
        {.steps = 1}, {.steps = 2}, {.steps = 2}, {.steps = 2}, {.steps = 2}};
    const uint32_t count = sizeof calls / sizeof calls[0];
    struct turns turns;
    turns_init(&turns, true);
    for (uint32_t i = 0; i < count; i++) {
        turns_add(&turns, &calls[i]);
    }
    turns_begin(&turns, TURNS_TURNS, count);
    for (size_t i = 0; i < sizeof script / sizeof script[0]; i++) {
        turns_step(&turns, &calls[script[i].call],
                   &(struct turns_event){.kind = TURNS_LOCK,
                                         .lock = &locks[script[i].lock],
                                         .shared = script[i].shared});
    }
    const bool waits = turns.turn == &calls[count - 1];
    for (uint32_t i = 0; i < count; i++) {
        turns_step(&turns, &calls[i], &(struct turns_event){.kind = TURNS_END});
    }
    return waits;
}

static void assert_found(enum planted bug, const char *text)
{
    planted = bug;
    for (struct programs programs = {.mode = TURNS_TURNS, .service = true}; programs.seed < SEEDS;
         programs.seed++) {
        const struct programs_result result = programs_simulate(programs, 0);
        if (result.hangs || result.digest != programs_simulate(programs, 1).digest) {
            print_message("%s: program %u %s\n", text, (unsigned)programs.seed,
                          result.hangs ? "hangs" : "differs");
            return;
        }
    }
    if (turn_waits_behind_two_readers()) {
        fail_msg("not found: %s", text);
    }
}

CASE(each_planted_bug_is_found)
{
    assert_true(turn_waits_behind_two_readers());
#define X(NAME, text) assert_found(PLANTED_##NAME, text);
    PLANTED_MAP(X)
#undef X
}

CASES_MAIN(NULL, NULL)
