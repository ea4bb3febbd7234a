/* SPDX-License-Identifier: Apache-2.0 */
/* programs: the programs and processes of this machine. Any thread. */
#ifndef KVCTL_PROGRAMS_H
#define KVCTL_PROGRAMS_H

#include <stdint.h>
#include <sys/types.h>

/* These are fields of /proc/PID/stat. */
struct kvctl_stat {
    char state;
    uint64_t parent, flags, threads;
};

/* Return zeros if there is no such process. */
struct kvctl_stat kvctl_read_stat(pid_t pid);

/* Return whether this user may execute the file. */
bool kvctl_is_program(const char *path);

/* Return whether $PATH has this program. `path` is then its file. */
bool kvctl_find_in_path(const char *name, char *path, size_t path_size);

#endif
