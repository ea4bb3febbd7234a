/* SPDX-License-Identifier: Apache-2.0 */
/* Whatever a Lua procedure or its process does, only its own call ends. */
#include <signal.h>

#include "multicast/base/clock.h"
#include "tests/unit/calls/lua_fixture.h"

static void assert_serves(void)
{
    assert_string_equal(fixture_run("return kv.get('x')", ""), "OK null");
}

CASE(an_endless_loop_ends_its_call_and_its_batch)
{
    fixture_load("function f() kv.put('x', 1)\nwhile true do pcall(function() while true do end "
                 "end) end end");
    fixture_start(fixture_batch("p.f", "", 2));
    assert_has(fixture_finish(), "TOO_LARGE p.lua:2: a call may use at most 1 s of CPU time");
    assert_int_equal(fixture.outcome.ends[1].verdict, CALLS_PUT_OFF);
    assert_serves();
}

CASE(an_offender_runs_during_its_rest_if_nothing_else_waits)
{
    fixture_load("function f(loops) while loops do end end");
    bool is_prompt = false; /* The rest is as long as the offence. The machine may pause once. */
    for (int i = 0; i < 3 && !is_prompt; i++) {
        const uint64_t began_ns = kv_monotonic_ns();
        assert_has(fixture_call("p.f", "true"), "TOO_LARGE");
        const uint64_t ended_ns = kv_monotonic_ns();
        assert_string_equal(fixture_call("p.f", "false"), "OK null");
        is_prompt = kv_monotonic_ns() - ended_ns < (ended_ns - began_ns) / 2;
    }
    assert_true(is_prompt);
}

CASE(a_slow_pattern_ends_with_its_line_and_what_it_has_printed)
{
    fixture_load("function f() print('here')\nreturn ('a'):rep(1e5):find('.-.-.-b') end");
    assert_has(fixture_call("p.f?", ""),
               "prints here\nchanges nothing, and fails: p.lua:2: a call may use at most 1 s");
    assert_serves();
}

CASE(recursion_and_large_values_end_with_their_line)
{
    static const char *const examples[][2] = {
        {"\nreturn 1 + f()", "p.lua:2: "},
        {"local s = ('x'):rep(1e4) return s .. f()", "look for endless recursion"},
        {"\nreturn (('x'):gsub('x', f))", "DECLINED p.lua:2: C stack overflow"},
        {"\nreturn #('x'):rep(1 << 30)", "TOO_LARGE p.lua:2: a call may use at most 64 MiB"},
        {"local t = {}\nfor i = 1, 99 do t[i] = ('x'):rep(1000):rep(1000) end",
         "TOO_LARGE p.lua:2: a call may use at most 64 MiB"},
        {"\nkv.put('x', ('x'):rep(1 << 20))", "TOO_LARGE p.lua:2: a value may have at most 1 MiB"},
        {"\nkv.put_bytes('x', ('x'):rep(2 << 20))", "TOO_LARGE p.lua:2: a value may have at most"},
        {"local t = {} for i = 1, 90 do t = {t, t} end return t",
         "TOO_LARGE p.lua:1: the result cannot be JSON: it has more than 1 MiB"},
        {"kv.put('x', ('x'):rep(6e5)) kv.put('y', ('x'):rep(6e5))",
         "TOO_LARGE p.lua:1: a Lua call may change"},
        {"for i = 1, 1025 do kv.put(i, i) end",
         "TOO_LARGE p.lua:1: a Lua call may change at most 1024 keys"},
        {"kv.refuse(('x'):rep(1 << 20))", "TOO_LARGE p.lua:1: "},
        {"local s = ('x'):rep(1e6) while true do\nkv.put_bytes('x', s) end",
         "TOO_LARGE p.lua:2: a call may read and use at most 32 MiB"},
        {"for i = 1, 5 do kv.put(i, ('x'):rep(1e6)) end\nkv.list()",
         "TOO_LARGE p.lua:2: one kv.get or kv.list may return at most 4 MiB"}};
    for (size_t i = 0; i < sizeof examples / sizeof *examples; i++) {
        assert_has(fixture_run(examples[i][0], ""), examples[i][1]);
        assert_int_equal(fixture.changed_rows, 0);
    }
    assert_serves();
}

CASE(garbage_does_not_count_as_memory)
{
    static const char *const body =
        "local s, t = ('x'):rep(1000), {} for i = 1, 200 do t[i % 20] = s:rep(1000) end return 1";
    assert_string_equal(fixture_run(body, ""), "OK 1");
    assert_string_equal(fixture_call("p.f", ""), "OK 1");
}

CASE(calls_that_do_not_fit_into_one_settle_are_put_off)
{
    fixture_load("function f() return ('x'):rep(6e5) end");
    fixture_start(fixture_batch("p.f", "", 2));
    assert_has(fixture_finish(), "OK \"xxx");
    assert_int_equal(fixture.outcome.ends[1].verdict, CALLS_PUT_OFF);
}

CASE(a_batch_ends_when_its_calls_have_touched_many_rows)
{
    fixture_load("function f() for i = 0, 4 do local names = {}\n"
                 "for j = 1, 1000 do names[j] = 1000 * i + j end kv.get(names) end end");
    fixture_start(fixture_batch("p.f", "", 2));
    assert_string_equal(fixture_finish(), "OK null");
    assert_int_equal(fixture.outcome.ends[1].verdict, CALLS_PUT_OFF);
}

CASE(a_procedure_that_keeps_meeting_a_limit_is_reported_until_it_is_replaced)
{
    fixture_load("function f() return #('x'):rep(1 << 30) end");
    for (int i = 0; i < 3; i++) {
        assert_null(strstr(fixture_notes(), "problem."));
        assert_has(fixture_call("p.f", ""), "TOO_LARGE");
    }
    assert_has(fixture_notes(),
               "problem.procedure_limit=the Lua procedure p.f keeps meeting a limit");
    fixture_load("function f() end");
    assert_null(strstr(fixture_notes(), "problem."));
}

static void signal_processes(int number)
{
    pid_t pid = 0;
    if (fixture_processes(&pid) > 0) {
        (void)kill(pid, number);
    }
}

static bool kill_one(void)
{
    signal_processes(SIGKILL);
    return fixture_processes(&(pid_t){0}) == 0;
}

CASE(a_process_that_is_killed_while_idle_costs_no_call)
{
    assert_int_equal(fixture_check("function f() end").phase, CALLS_CHECK_GOOD);
    assert_serves();
    assert_soon(kill_one());
    assert_serves();
}

static struct {
    bool (*read)(const struct calls_batch *batch, kv_slice key, kv_slice *ret);
    int signal;
} trap;

/* The process waits for this row, so it gets the signal in the middle of its call. */
static bool signal_and_read(const struct calls_batch *batch, kv_slice key, kv_slice *ret)
{
    signal_processes(trap.signal);
    return trap.read(batch, key, ret);
}

static struct calls_batch *start_with_signal(int number, const char *procedure)
{
    assert_int_equal(fixture_check("function f() end").phase, CALLS_CHECK_GOOD);
    fixture_load("function f() kv.put('x', 1) kv.get('y') end");
    struct calls_batch *batch = fixture_batch(procedure, "", 1);
    trap.read = batch->read;
    trap.signal = number;
    batch->read = signal_and_read;
    fixture_start(batch);
    return batch;
}

CASE(a_process_that_dies_fails_only_its_call)
{
    (void)start_with_signal(SIGKILL, "p.f");
    assert_has(fixture_finish(), "FAILED p.lua: the process that ran the program has crashed");
    assert_serves();
}

CASE(a_process_ignores_the_signal_that_stops_its_node)
{
    (void)start_with_signal(SIGTERM, "p.f");
    assert_string_equal(fixture_finish(), "OK null");
}

static void cancel_while_stopped(const char *procedure)
{
    struct calls_batch *batch = start_with_signal(SIGSTOP, procedure);
    assert_soon(fixture_stopped_processes() == 1);
    batch->cancelled = true;
    assert_string_equal(fixture_finish(), "PUT_OFF");
    assert_serves();
}

CASE(a_cancelled_batch_does_not_wait_for_a_silent_process)
{
    cancel_while_stopped("p.f");
}

CASE(a_cancelled_try_is_put_off_and_reports_no_failure)
{
    cancel_while_stopped("p.f?");
}

FIXTURE_MAIN
