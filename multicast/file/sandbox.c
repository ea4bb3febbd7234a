/* SPDX-License-Identifier: Apache-2.0 */
/* sandbox: see the header. Where a service manager denies the system call seccomp, libseccomp uses
 * prctl instead. */
#include "multicast/file/sandbox.h"

#include <errno.h>
#include <seccomp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

/* Sanitizers map much at the start, so the limit counts from there, or without /proc from 0. */
static bool limit_memory(size_t more_bytes)
{
    char line[256] = "", *at = line;
    unsigned long pages = 0;
    FILE *file = fopen("/proc/self/statm", "re");
    if (file != NULL) {
        (void)!fgets(line, sizeof line, file);
        (void)fclose(file);
    }
    for (int field = 0; field < 6; field++) { /* the sixth is the data */
        pages = strtoul(at, &at, 10);
    }
    const rlim_t bytes = pages * (rlim_t)getpagesize() + more_bytes;
    struct rlimit limit;
    if (getrlimit(RLIMIT_DATA, &limit) != 0) {
        return false;
    }
    if (limit.rlim_cur > bytes) {
        limit.rlim_cur = bytes;
    }
    return setrlimit(RLIMIT_DATA, &limit) == 0 && setrlimit(RLIMIT_CORE, &(struct rlimit){0}) == 0;
}

static bool confine(void)
{
    /* AddressSanitizer calls sigaltstack at every longjmp, and so at every error of a script. */
    const int allowed[] = {SCMP_SYS(brk),        SCMP_SYS(munmap),      SCMP_SYS(mremap),
                           SCMP_SYS(exit_group), SCMP_SYS(sigaltstack), SCMP_SYS(rt_sigreturn)};
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ERRNO(EPERM));
    int failed = filter == NULL;
    for (size_t i = 0; i < sizeof allowed / sizeof *allowed && !failed; i++) {
        failed = seccomp_rule_add(filter, SCMP_ACT_ALLOW, allowed[i], 0);
    }
    failed = failed ||
             seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(read), 1,
                              SCMP_A0(SCMP_CMP_EQ, STDIN_FILENO, 0)) ||
             seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(write), 1,
                              SCMP_A0(SCMP_CMP_EQ, STDIN_FILENO, 0)) ||
             seccomp_rule_add(filter, SCMP_ACT_ALLOW, SCMP_SYS(mmap), 2,
                              SCMP_A2(SCMP_CMP_MASKED_EQ, PROT_EXEC, 0),
                              SCMP_A3(SCMP_CMP_MASKED_EQ,
                                      MAP_ANONYMOUS | MAP_SHARED | MAP_GROWSDOWN, MAP_ANONYMOUS)) ||
             seccomp_load(filter);
    seccomp_release(filter);
    return !failed;
}

bool sandbox_enter(size_t more_bytes)
{
    return limit_memory(more_bytes) && confine();
}
