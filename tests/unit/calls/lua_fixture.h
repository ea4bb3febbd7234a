/* SPDX-License-Identifier: Apache-2.0 */
/* lua_fixture: a host that runs real Lua processes for made-up batches on the tag {t}, over rows in
 * an array. The test's own program is those processes, so it ends with FIXTURE_MAIN. */
#ifndef TESTS_UNIT_CALLS_LUA_FIXTURE_H
#define TESTS_UNIT_CALLS_LUA_FIXTURE_H

#include <poll.h>
#include <string.h>
#include <sys/types.h>

#include "partition/calls/calls_host.h"
#include "partition/calls/lua/lua_process.h"
#include "tests/support/cases.h"

#define FIXTURE_MAIN                                                                               \
    int main(int argc, char **argv)                                                                \
    {                                                                                              \
        lua_process_maybe_run(argc, argv);                                                         \
        return cases_run(argc > 1 ? argv[1] : "*", fixture_open, fixture_close);                   \
    }

extern struct fixture {
    struct calls_host *host;
    struct calls_queue queue;
    struct wire_programs table;
    /* The next two describe the last batch that has finished. */
    struct calls_outcome outcome;
    uint32_t changed_rows;
} fixture;

int fixture_open(void **state);
int fixture_close(void **state);

/* Make this the source of the program "p". */
void fixture_load(const char *source);
struct calls_check fixture_check(const char *source);

/* fixture_get returns NULL if there is no such row. */
void fixture_put(const char *key, const char *value);
const char *fixture_get(const char *key);

/* Return a batch of `count` equal calls, which the caller may change and then starts. */
struct calls_batch *fixture_batch(const char *procedure, const char *argument, uint32_t count);
void fixture_start(struct calls_batch *batch);
/* Wait for the next batch that is done, and apply its rows. Return its first call as "VERDICT
 * text", such as "OK 5", which is valid until the next batch. */
const char *fixture_finish(void);
/* Return how many calls of that batch have run. On a slow machine, it may have put some off. */
uint32_t fixture_count_run(void);
const char *fixture_call(const char *procedure, const char *argument);
/* Load "function f(a) BODY end", whose body begins in line 1, and call it. */
const char *fixture_run(const char *body, const char *argument);

const char *fixture_notes(void);
/* Return the number of Lua processes, and the id of one of them. */
uint32_t fixture_processes(pid_t *ret);
uint32_t fixture_stopped_processes(void);

#define assert_has(text, part)                                                                     \
    do {                                                                                           \
        const char *whole = (text);                                                                \
        if (strstr(whole, part) == NULL) {                                                         \
            fail_msg("'%.600s' lacks '%s'", whole, part);                                          \
        }                                                                                          \
    } while (0)

/* Poll a condition for a minute at most. */
#define assert_soon(condition)                                                                     \
    for (uint32_t polls = 0; !(condition); polls++) {                                              \
        assert_true(polls < 60000);                                                                \
        (void)poll(NULL, 0, 1);                                                                    \
    }

#endif
