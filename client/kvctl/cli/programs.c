/* SPDX-License-Identifier: Apache-2.0 */
/* programs: see the header. */
#include "client/kvctl/cli/programs.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kvctl/cli/options.h"

/* The fields of /proc/PID/stat after the name, which may itself have spaces and parentheses. */
enum { STAT_STATE = 0, STAT_PARENT = 1, STAT_FLAGS = 6, STAT_THREADS = 17 };

struct kvctl_stat kvctl_read_stat(pid_t pid)
{
    char path[64];
    char text[512] = "";
    char *fields[STAT_THREADS + 1];
    struct kvctl_stat stat = {0};
    snprintf(path, sizeof(path), "/proc/%d/stat", (int)pid);
    FILE *file = fopen(path, "re");
    if (file != NULL) {
        (void)!fread(text, 1, sizeof(text) - 1, file);
        (void)fclose(file);
    }
    char *rest = strrchr(text, ')'); /* "123 (kvd) T 1 ..." */
    (void)strsep(&rest, " ");
    for (int i = 0; i <= STAT_THREADS; i++) {
        fields[i] = strsep(&rest, " ");
    }
    if (fields[STAT_THREADS] != NULL) {
        stat.state = fields[STAT_STATE][0];
        (void)format_number_parse(fields[STAT_PARENT], INT_MAX, &stat.parent);
        (void)format_number_parse(fields[STAT_FLAGS], UINT64_MAX, &stat.flags);
        (void)format_number_parse(fields[STAT_THREADS], UINT64_MAX, &stat.threads);
    }
    return stat;
}

bool kvctl_is_program(const char *path)
{
    struct stat status;
    return stat(path, &status) == 0 && S_ISREG(status.st_mode) && access(path, X_OK) == 0;
}

bool kvctl_find_in_path(const char *name, char *path, size_t path_size)
{
    const char *list = getenv("PATH");
    while (list != NULL && *list != '\0') {
        const size_t size = strcspn(list, ":");
        snprintf(path, path_size, "%.*s/%s", (int)size, list, name);
        if (size > 0 && kvctl_is_program(path)) {
            return true;
        }
        list += size + (list[size] == '\0' ? 0 : 1);
    }
    return false;
}
