/* SPDX-License-Identifier: Apache-2.0 */
/* unruly: procedures that do what kv_procedure.h forbids, or go beyond its limits. */
#include <poll.h>
#include <sched.h>
#include <signal.h>
#include <time.h>
#include <unistd.h>

#include "kv_procedure.h"
#include "tests/support/text_number.h"

static void crash(kv_call *call)
{
    kv_call_put(call, "trace", kv_text_of("1"));
    raise(SIGKILL); /* nothing can be done on the way out, and it leaves no core */
}

static size_t descend(size_t depth, size_t bottom) // NOLINT(misc-no-recursion)
{
    volatile size_t frame[64] = {depth};
    return depth == bottom ? 0 : descend(depth + 1, bottom) + frame[0];
}

/* Ends the process in the way that the argument names; a sanitizer must not step in first. */
__attribute__((no_sanitize("undefined"))) static void fail(kv_call *call)
{
    const char *way = kv_call_argument(call).data;
    if (strcmp(way, "null") == 0) {
        const volatile char *absent = kv_call_get(call, "absent").data;
        kv_call_answer(call, kv_call_decimal(call, *absent));
    } else if (strcmp(way, "stack") == 0) {
        kv_call_answer(call, kv_call_decimal(call, (int64_t)descend(0, SIZE_MAX - strlen(way))));
    } else if (strcmp(way, "exit") == 0) {
        exit(EXIT_FAILURE); // NOLINT(concurrency-mt-unsafe)
    }
    abort();
}

/* Loading this file fails if KV_UNRULY_LOAD names a file that exists. */
__attribute__((constructor)) static void on_load(void)
{
    const char *trigger = getenv("KV_UNRULY_LOAD"); // NOLINT(concurrency-mt-unsafe)
    if (trigger != NULL && access(trigger, F_OK) == 0) {
        abort();
    }
}

static int64_t now_ms(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return (int64_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

/* Computes for as many milliseconds as the argument says, and counts. */
static void slow(kv_call *call)
{
    const int64_t end_ms = now_ms() + text_number(kv_call_argument(call));
    while (now_ms() < end_ms) {
        (void)sched_yield();
    }
    kv_call_put(call, "count", kv_call_decimal(call, text_number(kv_call_get(call, "count")) + 1));
}

/* Takes as many milliseconds as the argument says, without using a core, and adds a row. It takes
 * 20 ms longer in a process whose KV_UNRULY_SLOW names a file that exists. */
static void idle(kv_call *call)
{
    const char *trigger = getenv("KV_UNRULY_SLOW"); // NOLINT(concurrency-mt-unsafe)
    const int extra_ms = trigger != NULL && access(trigger, F_OK) == 0 ? 20 : 0;
    (void)poll(NULL, 0, (int)text_number(kv_call_argument(call)) + extra_ms);
    const int64_t number = text_number(kv_call_get(call, "count")) + 1;
    kv_call_put(call, "count", kv_call_decimal(call, number));
    kv_call_put(call, kv_call_decimal(call, number).data, kv_text_of(""));
    kv_call_answer(call, kv_call_decimal(call, number));
}

static void endless(kv_call *call)
{
    (void)call;
    for (;;) {
        pause();
    }
}

static void remember(kv_call *call)
{
    static int64_t times;
    kv_call_answer(call, kv_call_decimal(call, ++times));
}

static void pid(kv_call *call)
{
    kv_call_put(call, "pid", kv_call_decimal(call, getpid()));
}

/* Counts, and wrongly in the process that the argument names. */
static void count(kv_call *call)
{
    const int64_t step = text_number(kv_call_argument(call)) == getpid() ? 1000 : 1;
    kv_call_put(call, "count",
                kv_call_decimal(call, text_number(kv_call_get(call, "count")) + step));
    kv_call_answer(call, kv_call_get(call, "count"));
}

/* "FIRST ROWS BYTES" */
static void fill(kv_call *call)
{
    const int64_t first = text_number(kv_call_word(call, 0));
    const int64_t rows = text_number(kv_call_word(call, 1));
    const size_t size = (size_t)text_number(kv_call_word(call, 2));
    const kv_text value = {memset(kv_call_memory(call, size), 'x', size), size};
    for (int64_t row = first; row < first + rows; row++) {
        kv_call_put(call, kv_call_decimal(call, row).data, value);
    }
}

/* "PROCEDURE ARGUMENT" */
static void nest(kv_call *call)
{
    const kv_text name = kv_call_word(call, 0);
    const char *rest = kv_call_argument(call).data + name.size;
    kv_call_put(call, "trace", name);
    kv_call_answer(call, kv_call_run(call, name.data, *rest == '\0' ? name : kv_text_of(rest + 1)));
}

/* Changes what it has only looked at. */
static void upgrade(kv_call *call)
{
    kv_call_put(call, "count", kv_call_decimal(call, text_number(kv_call_look(call, "count")) + 1));
}

KV_ALLOW_IMPORTS;
KV_PROCEDURES({"crash", crash}, {"endless", endless}, {"remember", remember}, {"pid", pid},
              {"count", count}, {"fill", fill}, {"nest", nest}, {"upgrade", upgrade},
              {"fail", fail}, {"slow", slow}, {"idle", idle});
