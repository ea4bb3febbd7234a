/* SPDX-License-Identifier: Apache-2.0 */
/* resources: see the header. A container may have its own group mounted as the root while its
 * membership names the host's path. Walking up to the root finds its limits then, too. */
#include "multicast/file/resources.h"

#include <limits.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "multicast/base/decimal.h"

/* Version 1 writes "no limit" as -1, or as nearly 2^63. */
#define LIMIT_MAX (UINT64_C(1) << 62)

/* Two numbers. */
#define LINE_BYTES_MAX 64

/* The number at this place of a file's line, counted from 0; or 0. */
static uint64_t read_number(const char *directory, const char *name, unsigned place)
{
    char path[PATH_MAX], line[LINE_BYTES_MAX];
    FILE *file =
        snprintf(path, sizeof path, "%s/%s", directory, name) < PATH_MAX ? fopen(path, "re") : NULL;
    if (file == NULL) {
        return 0;
    }
    char *at = fgets(line, sizeof line, file);
    (void)fclose(file);
    uint64_t number = 0;
    for (unsigned i = 0; at != NULL && i <= place; i++) {
        number = strtoull(at, &at, 10);
    }
    return at != NULL && strchr(" \n", *at) != NULL && number < LIMIT_MAX ? number : 0;
}

static void lower(uint64_t *limit, uint64_t other)
{
    if (other != 0 && (*limit == 0 || other < *limit)) {
        *limit = other;
    }
}

static uint64_t cores_of(uint64_t quota_us, uint64_t period_us)
{
    return period_us == 0 ? 0 : (quota_us + period_us - 1) / period_us;
}

static void read_upwards(const char *root, const char *controller, const char *group,
                         struct resources *limits)
{
    char at[PATH_MAX];
    if (snprintf(at, sizeof at, "%s/%s%s/", root, controller, group) >= PATH_MAX) {
        return;
    }
    for (char *slash; (slash = strrchr(at + strlen(root) + 1, '/')) != NULL;) {
        *slash = '\0';
        lower(&limits->memory_bytes, read_number(at, "memory.max", 0));
        lower(&limits->memory_bytes, read_number(at, "memory.high", 0));
        lower(&limits->memory_bytes, read_number(at, "memory.limit_in_bytes", 0));
        lower(&limits->cores,
              cores_of(read_number(at, "cpu.max", 0), read_number(at, "cpu.max", 1)));
        lower(&limits->cores, cores_of(read_number(at, "cpu.cfs_quota_us", 0),
                                       read_number(at, "cpu.cfs_period_us", 0)));
    }
}

struct resources resources_read(const char *root, const char *membership)
{
    struct resources limits = {0};
    char line[PATH_MAX];
    FILE *file = fopen(membership, "re");
    if (file == NULL) {
        return limits;
    }
    /* ID:CONTROLLER,...:GROUP, where version 2 names no controller. */
    while (fgets(line, sizeof line, file) != NULL) {
        char *group = line;
        line[strcspn(line, "\n")] = '\0';
        (void)strsep(&group, ":");
        char *controllers = strsep(&group, ":");
        while (group != NULL && controllers != NULL) {
            const char *name = strsep(&controllers, ",");
            if (name[0] == '\0' || strcmp(name, "memory") == 0 || strcmp(name, "cpu") == 0) {
                read_upwards(root, name, group, &limits);
            }
        }
    }
    (void)fclose(file);
    return limits;
}

static struct resources own;
static pthread_once_t own_once = PTHREAD_ONCE_INIT;

static void read_own(void)
{
    const char *root = secure_getenv("KV_CGROUP_ROOT");
    own = resources_read(root == NULL || root[0] == '\0' ? "/sys/fs/cgroup" : root,
                         "/proc/self/cgroup");
    const char *share = secure_getenv(RESOURCES_MEMORY_VARIABLE);
    uint64_t mib = 0;
    if (share != NULL && kv_decimal_parse(kv_slice_of_text(share), (LIMIT_MAX >> 20) - 1, &mib) &&
        mib != 0) {
        lower(&own.memory_bytes, mib << 20);
    }
}

uint64_t resources_memory_bytes(void)
{
    pthread_once(&own_once, read_own);
    return own.memory_bytes;
}

uint32_t resources_cores(void)
{
    cpu_set_t set;
    uint64_t cores = sched_getaffinity(0, sizeof set, &set) == 0
                         ? (uint64_t)CPU_COUNT(&set)
                         : (uint64_t)sysconf(_SC_NPROCESSORS_ONLN);
    pthread_once(&own_once, read_own);
    lower(&cores, own.cores);
    return (uint32_t)cores;
}

struct resources_times resources_times(void)
{
    struct timespec used = {0};
    char line[LINE_BYTES_MAX];
    (void)clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
    struct resources_times times = {.thread = (double)used.tv_sec + (double)used.tv_nsec / 1e9};
    FILE *file = fopen("/proc/uptime", "re");
    if (file != NULL) {
        const char *second = fgets(line, sizeof line, file) != NULL ? strchr(line, ' ') : NULL;
        times.idle = second != NULL ? strtod(second, NULL) : 0;
        (void)fclose(file);
    }
    return times;
}
