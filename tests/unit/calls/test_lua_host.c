/* SPDX-License-Identifier: Apache-2.0 */
/* A host checks files, holds a batch until it has its programs, and bounds its processes. */
#include <errno.h>
#include <seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/resource.h>

#include "multicast/base/clock.h"
#include "multicast/file/resources.h"
#include "partition/calls/calls_process.h"
#include "tests/unit/calls/lua_fixture.h"

/* A Lua process of this test denies itself these system calls before it begins. */
#define DENIED_VARIABLE "LD_LIBRARY_PATH"

static bool is_unfit(void)
{
    return calls_host_is_unfit(fixture.host, (kv_group_id){1}, &(struct wire_procedures){0});
}

CASE(a_check_names_the_procedures_of_a_file_as_people_write_it)
{
    static const char *const files[] = {
        "function b() end function a() end local function c() end n = 1",
        "\xef\xbb\xbf#!/usr/bin/env lua\r\nfunction a()\r\nend\r\nfunction b() end\r\n",
        "local M = {n = 1} function M.a() end function M.b() end function helper() end return M"};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        const struct calls_check check = fixture_check(files[i]);
        assert_string_equal(check.text, "a b");
        assert_int_equal(check.phase, CALLS_CHECK_GOOD);
        fixture_load(files[i]);
        assert_string_equal(fixture_call("p.a", ""), "OK null");
    }
    assert_string_equal(fixture_call("p.helper", ""), "UNSUPPORTED");
}

CASE(a_faulty_file_gets_its_error_with_the_line)
{
    static const char *const files[][2] = {
        {"#!lua\r\nfunction f()\r\nx = = 1 end", "p.lua:3: unexpected symbol"},
        {"\nlocal x = nil + 1", "p.lua:2: attempt to perform arithmetic"},
        {"\nkv.put('x', 1)", "p.lua:2: the file's top level cannot use the store"},
        {"local function f() end", "p.lua: the file has no procedure"},
        {"", "the file has no procedure"},
        {"\x1bLuaT", "attempt to load a binary chunk"},
        {"return {\n['f?'] = function() end}", "p.lua:2: 'f?' cannot be the name of a procedure"},
        {"for i = 1, 2000 do _G['f' .. i] = print end", "4 KiB together"},
        {"local M = {}\nfunction M:add(n) end return M", "p.lua:2: 'add' has 2 parameters"},
        {"\xff\xfe-", "p.lua: the file seems to be UTF-16; save it as UTF-8"},
        {"s = ('x'):rep(5e6) function f() end", "at most 4 MiB"},
        {"local n = #('x'):rep(5e6) function f() end", "with their temporary values"},
        {"\nwhile true do end", "p.lua:2: a call may use at most 1 s"}};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        const struct calls_check check = fixture_check(files[i][0]);
        assert_has(check.text, files[i][1]);
        assert_int_equal(check.phase, CALLS_CHECK_FAULTY);
    }
}

CASE(checks_at_the_same_time_each_get_their_own_result)
{
    enum { FILES = 9 };
    char sources[FILES][sizeof "function f0() end"];
    uint32_t left = (1U << FILES) - 1;
    for (uint32_t polls = 0; left != 0; polls++) {
        const uint32_t i = polls % FILES;
        snprintf(sources[i], sizeof sources[i], "function f%u() end", i);
        const struct wire_program program = {kv_slice_of_text("p"), kv_slice_of_text(sources[i])};
        const struct calls_check check = (left >> i & 1) == 0
                                             ? (struct calls_check){0}
                                             : calls_host_check(fixture.host, program);
        if (check.phase != CALLS_CHECK_RUNNING) {
            assert_has(sources[i], check.text);
            left &= ~(1U << i);
        }
        assert_true(polls < 60000);
        (void)poll(NULL, 0, 1);
    }
}

CASE(a_batch_waits_for_the_version_of_its_plan)
{
    fixture_load("function f() return 1 end");
    struct calls_batch *early = fixture_batch("p.f", "", 1);
    early->plan.programs.version++;
    fixture_start(early);
    assert_string_equal(fixture_call("p.f", ""), "OK 1");
    assert_false(is_unfit());
    fixture_load("function f() return 2 end");
    assert_string_equal(fixture_finish(), "OK 2");
}

CASE(many_batches_share_a_bounded_number_of_processes)
{
    enum { BATCHES = 100 };
    fixture_load("function f() for i = 1, 1e5 do end return 1 end");
    for (int i = 0; i < BATCHES; i++) {
        fixture_start(fixture_batch("p.f", "", 1));
    }
    for (int i = 0; i < BATCHES; i++) {
        assert_string_equal(fixture_finish(), "OK 1");
    }
    assert_in_range(fixture_processes(&(pid_t){0}), 1, 2 * resources_cores());
}

CASE(endless_calls_on_many_tags_let_another_procedure_pass)
{
    enum { BATCHES = 40 };
    fixture_load("function bad() return #('x'):rep(1 << 30) end function loop() while 1 do end end "
                 "function mixed(a) if a then loop() end bad() end function good() return 1 end");
    assert_has(fixture_call("p.mixed", ""), "TOO_LARGE");
    struct calls_batch *endless[BATCHES];
    for (int i = 0; i < BATCHES; i++) {
        endless[i] = fixture_batch("p.mixed", "1", 1);
        fixture_start(endless[i]);
    }
    fixture_start(fixture_batch("p.good", "", 1));
    int before = 0;
    while (strcmp(fixture_finish(), "OK 1") != 0) {
        before++;
    }
    assert_in_range(before, 0, 1); /* A node with a single process ends one loop first. */
    for (int i = before; i < BATCHES; i++) {
        endless[i]->cancelled = true;
    }
    for (int i = before; i < BATCHES; i++) {
        (void)fixture_finish();
    }
}

CASE(processes_take_an_eighth_of_a_memory_limit_or_one_is_left)
{
    for (uint64_t limit = UINT64_C(1) << 27; limit < UINT64_C(1) << 40; limit += limit / 3) {
        const uint32_t count = calls_processes_max(64, limit);
        assert_in_range(count, 1, 32);
        assert_true(count == 1 || calls_processes_bytes(count) <= limit / 8);
    }
}

CASE(an_idle_process_is_ended)
{
    struct calls_processes processes;
    calls_processes_init(&processes);
    struct calls_process *process = calls_process_take(&processes, &(struct file_error){""});
    assert_soon(fixture_processes(&(pid_t){0}) == 1);
    calls_process_give_back(&processes, process);
    const uint64_t since_ns = process->idle_since_ns;
    calls_processes_tick(&processes, since_ns + UINT64_C(1000000000));
    assert_int_equal(fixture_processes(&(pid_t){0}), 1);
    calls_processes_tick(&processes, since_ns + UINT64_C(11000000000));
    assert_int_equal(fixture_processes(&(pid_t){0}), 0);
    calls_processes_close(&processes);
}

/* The node passes no other variable to its processes. */
__attribute__((constructor)) static void maybe_deny_system_calls(void)
{
    const char *denied = getenv(DENIED_VARIABLE);
    if (denied == NULL || strstr(denied, "/deny-seccomp") == NULL) {
        return;
    }
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    int failed = seccomp_rule_add(filter, SCMP_ACT_ERRNO(EPERM), SCMP_SYS(seccomp), 0);
    if (strstr(denied, "-and-prctl") != NULL) {
        failed |= seccomp_rule_add(filter, SCMP_ACT_ERRNO(EINVAL), SCMP_SYS(prctl), 1,
                                   SCMP_A0(SCMP_CMP_EQ, PR_SET_SECCOMP, 0));
    }
    if (failed != 0 || seccomp_load(filter) != 0) {
        abort();
    }
    seccomp_release(filter);
    (void)seccomp_reset(NULL, 0); /* libseccomp must find out again what the kernel allows. */
}

CASE(a_process_is_confined_where_a_service_manager_denies_the_call_seccomp)
{
    char path[64], status[4096] = "";
    pid_t pid = 0;
    setenv(DENIED_VARIABLE, "/deny-seccomp", 1);
    const struct calls_check check = fixture_check("function f() end");
    unsetenv(DENIED_VARIABLE);
    assert_int_equal(check.phase, CALLS_CHECK_GOOD);
    assert_int_equal(fixture_processes(&pid), 1);
    snprintf(path, sizeof path, "/proc/%d/status", pid);
    FILE *file = fopen(path, "re");
    assert_true(fread(status, 1, sizeof status - 1, file) > 0);
    (void)fclose(file);
    const char *filters = strstr(status, "Seccomp_filters:"); /* since Linux 5.9 */
    assert_true(filters == NULL || strtol(strchr(filters, ':') + 1, NULL, 10) >= 2);
}

CASE(a_node_without_seccomp_refuses_and_is_unfit_while_it_has_programs)
{
    setenv(DENIED_VARIABLE, "/deny-seccomp-and-prctl", 1);
    const struct calls_check check = fixture_check("function f() end");
    assert_has(check.text, "seccomp");
    assert_int_equal(check.phase, CALLS_CHECK_REFUSED);
    assert_false(is_unfit());
    assert_has(fixture_run("", ""),
               "DECLINED the tag's leader cannot run Lua procedures: its process");
    assert_true(is_unfit());
    assert_has(fixture_notes(), "problem.lua_unavailable=");
    assert_int_equal(
        wire_programs_change(&fixture.table, (struct wire_program){.name = kv_slice_of_text("p")}),
        STATUS_OK);
    calls_host_set_programs(fixture.host, &fixture.table);
    assert_false(is_unfit());
    unsetenv(DENIED_VARIABLE);
}

CASE(a_group_is_fit_again_once_it_has_given_up_its_held_batch)
{
    fixture_load("function f() end");
    struct calls_batch *batch = fixture_batch("p.f", "", 1);
    batch->group = (kv_group_id){1};
    batch->plan.programs.version++;
    fixture_start(batch);
    assert_soon(is_unfit());
    calls_queue_close(&fixture.queue);
    assert_false(is_unfit());
}

CASE(a_node_finds_out_by_itself_when_it_cannot_start_a_process_and_when_it_can_again)
{
    struct rlimit before;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &before), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){0, before.rlim_max}), 0);
    fixture_load("function f() end");
    assert_soon(is_unfit());
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &before), 0);
    assert_soon(!is_unfit());
    assert_null(strstr(fixture_notes(), "problem."));
}

FIXTURE_MAIN
