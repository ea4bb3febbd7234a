/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of how kvctl handles locks: those of others in the way of a command, and its own while a
 * command runs. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/kvctl/cli/report.h"
#include "tests/support/cases.h"
#include "tests/unit/kvctl/capture.h"
#include "tests/unit/kvctl/fake_client.h"

static int set_up(void **state)
{
    (void)state;
    fake_reset();
    setenv("KV_ENDPOINTS", "127.0.0.1:1", 1);
    unsetenv("KV_CLUSTER");
    unsetenv("KV_LOCK_TOKEN");
    return 0;
}

static void assert_run(struct captured captured, int code, const char *out, const char *err)
{
    if (captured.code != code || strcmp(captured.out, out) != 0 ||
        (err[0] == '\0' ? captured.err[0] != '\0' : strstr(captured.err, err) == NULL)) {
        fail_msg("code %d, stdout '%s', stderr '%s'; expected %d, '%s', '%s'", captured.code,
                 captured.out, captured.err, code, out, err);
    }
}

/* ---- Locks of others ---- */

CASE(a_locked_key_is_called_that_and_nothing_was_executed)
{
    fake.locked = "k";
    assert_run(run("put", "k", "1", "--timeout", "100ms"), 4, "", "'k' has been locked for 12.3 s");
    assert_run(run("get", "k"), 4, "", "LOCKED: 'k' has been locked for 12.3 s (by 1000.2)");
    assert_run(run("create", "k", "--timeout", "100ms"), 4, "", "not executed; 'kvctl locks'");
    assert_run(run("put", "k", "1", "--no-wait"), 4, "", "'k' has been locked for 12.3 s");
    assert_int_equal(fake.stood_in_line, 0); /* A queued command could not be withdrawn. */
    assert_run(run("put", "other", "1"), 0, "OK\n", "");
    fake.locked_shared = true;
    assert_run(run("get", "k"), 3, "", "NOT_FOUND");
}

CASE(a_write_goes_on_when_the_lock_has_gone)
{
    fake.locked = "k";
    fake.locked_looks = 2;
    assert_run(run("put", "k", "1"), 0, "OK\n", "");
    assert_int_equal(fake.stood_in_line, 0);
}

CASE(a_write_stands_in_line_when_a_lock_goes_from_hand_to_hand)
{
    fake.locked = "k";
    fake.locked_from_hand = true;
    assert_run(run("put", "k", "1"), 6, "", "IN_DOUBT");
    assert_int_equal(fake.stood_in_line, 1);
}

CASE(silence_without_a_lock_stays_silence)
{
    fake.next_status = KV_UNAVAILABLE;
    assert_run(run("get", "k"), 5, "", "UNAVAILABLE");
    fake.next_status = KV_IN_DOUBT;
    assert_run(run("unlock", "1732700000000.1"), 6, "", "IN_DOUBT"); /* text and code are one */
}

/* ---- Locks and sessions of its own ---- */

CASE(the_end_of_a_command_is_that_of_kvctl)
{
    assert_run(run("lock", "a", "--", "sh", "-c", "exit 7"), 7, "", "");
    assert_run(run("session", "open", "--", "sh", "-c", "exit 7"), 7, "", "");
    assert_run(run("lock", "a", "--", "sh", "-c", "kill -9 $$"), 137, "", "");
    assert_int_equal(run("lock", "a", "--", "/no/such/program").code, 127);
}

CASE(a_command_whose_lock_is_lost_is_told_to_end)
{
    fake.lock_ended = true;
    assert_run(run("lock", "a", "--", "sleep", "600"), 4, "", "lock: lost");
    assert_run(run("session", "open", "--", "sleep", "600"), 4, "", "session: lost");
}

CASE(a_signal_reaches_the_command)
{
    static const char *const signals[] = {"HUP", "INT", "TERM", "QUIT", "USR1", "USR2"};
    for (size_t i = 0; i < sizeof(signals) / sizeof(signals[0]); i++) {
        char text[200];
        snprintf(text, sizeof(text),
                 "trap 'exit 42' %s; kill -%s $PPID; while :; do sleep 0.01; done", signals[i],
                 signals[i]);
        assert_run(run("lock", "a", "--", "sh", "-c", text), 42, "", "");
    }
}

CASE(a_command_has_signals_as_if_kvctl_were_not_there)
{
    kvctl_catch_signals(); /* as main does; SIGPIPE is ignored from here on */
    assert_run(run("lock", "a", "--", "sh", "-c", "kill -PIPE $$"), 128 + 13, "", "");
}

CASE(a_token_is_printed_in_the_form_that_was_asked_for)
{
    assert_run(run("session", "open"), 0, "1700000000000.0\n", "");
    json_t *json = json_line(run("session", "open", "-o", "json").out, 0);
    assert_string_equal(json_string_value(json_object_get(json, "token")), "1700000000000.0");
    json = json_line(run("lock", "a", "-o", "json").out, 0);
    assert_string_equal(json_string_value(json_object_get(json, "op")), "lock");
}

CASES_MAIN(set_up, NULL)
