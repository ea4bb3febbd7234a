/* SPDX-License-Identifier: Apache-2.0 */
/* bystander: starts an idle child, and reads its pending signals. */
#include "client/kvctl/data/bystander.h"

#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <unistd.h>

pid_t kvctl_bystander_start(void)
{
    sigset_t all, before;
    sigfillset(&all);
    (void)sigprocmask(SIG_BLOCK, &all, &before);
    const pid_t parent = getpid();
    const pid_t child = fork();
    if (child == 0) {
        closefrom(0);
        int ends[2]; /* These become its stdin and stdout, so it waits forever. */
        if (pipe(ends) == 0 && prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && getppid() == parent) {
            (void)setenv("LC_ALL", "C", 1); /* Otherwise it maps a dozen files of a locale. */
            (void)execl("/bin/cat", "cat", (char *)NULL);
        }
        _exit(EXIT_FAILURE);
    }
    (void)sigprocmask(SIG_SETMASK, &before, NULL);
    return child;
}

uint64_t kvctl_bystander_signals(pid_t bystander)
{
    static const char field[] = "ShdPnd:";
    char path[sizeof "/proc/-2147483648/status"], line[BUFSIZ];
    (void)snprintf(path, sizeof path, "/proc/%d/status", (int)bystander);
    FILE *status = fopen(path, "re");
    if (status == NULL) {
        return 0;
    }
    uint64_t signals = 0;
    while (fgets(line, sizeof line, status) != NULL) {
        if (strncmp(line, field, strlen(field)) == 0) {
            signals = strtoull(line + strlen(field), NULL, 16);
        }
    }
    (void)fclose(status);
    return signals;
}
