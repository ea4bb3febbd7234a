/* SPDX-License-Identifier: Apache-2.0 */
/* lua_transfers: makes KV_TRANSFERS transfers of the program KV_SOURCE, one in each batch, for
 * lua_instructions.sh. Its Lua process is the real one, with three changes that Valgrind needs. */
#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>

#include "tests/unit/calls/lua_fixture.h"

bool __wrap_sandbox_enter(size_t more_bytes);
int __wrap_kill(pid_t pid, int number);
int __real_kill(pid_t pid, int number);
const char *__wrap_file_own_program(void);

/* Valgrind cannot write its counts from a sandbox. */
bool __wrap_sandbox_enter(size_t more_bytes)
{
    (void)more_bytes;
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGTERM);
    return sigprocmask(SIG_UNBLOCK, &signals, NULL) == 0;
}

/* Valgrind cannot write its counts after SIGKILL. */
int __wrap_kill(pid_t pid, int number)
{
    return __real_kill(pid, number == SIGKILL ? SIGTERM : number);
}

/* /proc/self/exe would be Valgrind itself. */
const char *__wrap_file_own_program(void)
{
    return program_invocation_name;
}

CASE(every_transfer_succeeds)
{
    const char *source = getenv("KV_SOURCE"), *transfers = getenv("KV_TRANSFERS");
    if (source == NULL || transfers == NULL) {
        fail_msg("set KV_SOURCE and KV_TRANSFERS");
        return;
    }
    fixture_load(source);
    fixture_put("{t}ann", "1000000");
    for (long left = strtol(transfers, NULL, 10); left > 0; left--) {
        assert_has(fixture_call("p.transfer", "{\"from\":\"ann\",\"to\":\"bob\",\"amount\":5}"),
                   "OK {\"left\":");
    }
}

FIXTURE_MAIN
