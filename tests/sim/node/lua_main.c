/* SPDX-License-Identifier: Apache-2.0 */
/* kvsim-lua: the product's Lua process without real time, for kvsim-node (os_children.h). It is a
 * program of its own, because the simulator has the gateway's Lua 5.1, with the same names. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/time.h>
#include <time.h>

#include "partition/calls/lua/lua_process.h"

/* Each reading advances the clock by this time. So all calls count as short. */
#define STEP_NS 1000

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret);
int __wrap_setitimer(int which, const struct itimerval *value, struct itimerval *ret_before);

int __wrap_clock_gettime(clockid_t clock, struct timespec *ret)
{
    static long now_ns;
    (void)clock;
    now_ns += STEP_NS;
    *ret = (struct timespec){now_ns / 1000000000, now_ns % 1000000000};
    return 0;
}

/* The simulator sends the ticks. */
int __wrap_setitimer(int which, const struct itimerval *value, struct itimerval *ret_before)
{
    (void)which, (void)value, (void)ret_before;
    return 0;
}

int main(int argc, char **argv)
{
    lua_process_maybe_run(argc, argv);
    fputs("kvsim-lua: only kvsim-node starts this program; run kvsim-node --mixes\n", stderr);
    return EXIT_FAILURE;
}
