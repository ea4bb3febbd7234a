/* SPDX-License-Identifier: Apache-2.0 */
/* load_shim: preloaded into a program, it makes each thread seem to use $LOAD_SHIM_BUSY of a core,
 * and the machine seem to have $LOAD_SHIM_IDLE idle cores, whatever else runs there. */
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static double seconds_times(const char *variable)
{
    struct timespec now;
    const char *factor = getenv(variable);
    (void)syscall(SYS_clock_gettime, CLOCK_MONOTONIC, &now);
    return factor == NULL ? 0
                          : ((double)now.tv_sec + (double)now.tv_nsec / 1e9) * strtod(factor, NULL);
}

int clock_gettime(clockid_t clock_id, struct timespec *tp)
{
    if (clock_id != CLOCK_THREAD_CPUTIME_ID) {
        return (int)syscall(SYS_clock_gettime, clock_id, tp);
    }
    const double seconds = seconds_times("LOAD_SHIM_BUSY");
    tp->tv_sec = (time_t)seconds;
    tp->tv_nsec = (long)((seconds - (double)tp->tv_sec) * 1e9);
    return 0;
}

FILE *fopen(const char *filename, const char *modes)
{
    static char line[64];
    FILE *(*real)(const char *, const char *) = NULL;
    if (strcmp(filename, "/proc/uptime") == 0) {
        (void)snprintf(line, sizeof line, "1.00 %.2f\n", seconds_times("LOAD_SHIM_IDLE"));
        return fmemopen(line, strlen(line), "r");
    }
    *(void **)&real = dlsym(RTLD_NEXT, "fopen");
    return real(filename, modes);
}
