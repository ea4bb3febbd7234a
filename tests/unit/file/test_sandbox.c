/* SPDX-License-Identifier: Apache-2.0 */
/* sandbox: a confined process keeps its standard input and some memory, and nothing else. */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include "multicast/file/sandbox.h"
#include "tests/support/cases.h"

/* Under AddressSanitizer, building the filter takes 6 MiB of this. */
#define MORE_BYTES ((size_t)32 * 1024 * 1024)

static bool is_denied(long result)
{
    return result == -1 && errno == EPERM;
}

static long map(size_t bytes, long protection, long flags)
{
    return syscall(SYS_mmap, 0L, bytes, protection, flags | MAP_ANONYMOUS, -1L, 0L);
}

/* Return 0, or the number of the first thing that is wrong. `other` is an open socket. */
static int try_everything(int other)
{
    const long self = getpid();
    char *const nothing[] = {NULL};
    if (!sandbox_enter(MORE_BYTES)) {
        return 1;
    }
    const bool facts[] = {syscall(SYS_write, STDIN_FILENO, "x", 1) == 1,
                          map(MORE_BYTES / 2, PROT_READ | PROT_WRITE, MAP_PRIVATE) != -1,
                          map(MORE_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE) == -1,
                          is_denied(map(1, PROT_EXEC, MAP_PRIVATE)),
                          is_denied(map(1, PROT_READ, MAP_SHARED)),
                          is_denied(syscall(SYS_write, other, "x", 1)),
                          is_denied(syscall(SYS_openat, AT_FDCWD, "/dev/null", O_RDONLY)),
                          is_denied(syscall(SYS_socket, AF_UNIX, SOCK_STREAM, 0)),
                          is_denied(syscall(SYS_kill, self, 0)),
                          is_denied(syscall(SYS_execve, "", nothing, nothing)),
                          is_denied(syscall(SYS_setitimer, 0, NULL, NULL))};
    for (size_t i = 0; i < sizeof facts / sizeof *facts; i++) {
        if (!facts[i]) {
            return (int)i + 2;
        }
    }
    return 0;
}

CASE(a_confined_process_reaches_only_its_input_and_bounded_memory)
{
    int ends[2];
    int status = -1;
    assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM, 0, ends), 0);
    const pid_t child = fork();
    if (child == 0) {
        (void)dup2(ends[1], STDIN_FILENO);
        (void)syscall(SYS_exit_group, try_everything(ends[1]));
    }
    assert_int_equal(waitpid(child, &status, 0), child);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 0);
    close(ends[0]);
    close(ends[1]);
}

CASES_MAIN(NULL, NULL)
