/* SPDX-License-Identifier: Apache-2.0 */
/* resources: the memory and cores that this process may use, as its cgroup (version 1 or 2) and
 * that group's ancestors limit them. Nothing fails: a file that is missing or malformed sets no
 * limit. Any thread; texts are borrowed. */
#ifndef KV_FILE_RESOURCES_H
#define KV_FILE_RESOURCES_H

#include <stdint.h>

/* In the environment: the MiB of the memory limit for a process that shares its cgroup. */
#define RESOURCES_MEMORY_VARIABLE "KV_MEMORY_MIB"

/* 0: no limit. */
struct resources {
    uint64_t memory_bytes;
    uint64_t cores; /* the CPU quota, rounded up */
};

/* `root` stands for /sys/fs/cgroup, and `membership` for /proc/self/cgroup. */
struct resources resources_read(const char *root, const char *membership);

/* Those of this process, read once; $KV_CGROUP_ROOT replaces the root. The memory limit may be 0.
 * The cores are also limited by the caller's affinity, and are at least 1. */
uint64_t resources_memory_bytes(void);
uint32_t resources_cores(void);

/* Seconds of CPU time so far. */
struct resources_times {
    double thread; /* that the calling thread has used */
    double idle;   /* that all cores of the machine have left unused; 0: not known */
};
struct resources_times resources_times(void);

#endif
