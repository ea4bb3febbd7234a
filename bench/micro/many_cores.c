/* SPDX-License-Identifier: Apache-2.0 */
/* many_cores: a library for LD_PRELOAD, with which a node believes that it has 16 cores. Calls that
 * sleep then show what calls that compute would gain on such a machine. */
#include <sched.h>

#define CORES 16

int sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set)
{
    (void)pid;
    CPU_ZERO_S(size, set);
    for (size_t core = 0; core < CORES; core++) {
        CPU_SET_S(core, size, set);
    }
    return 0;
}
