/* SPDX-License-Identifier: Apache-2.0 */
/* hint_shim: preloaded into a program, it makes the optional uses of the functions that $HINT_SHIM
 * names fail, as a sandbox or an emulator does. If it names another system call, all uses fail. */
#include <errno.h>
#include <linux/sockios.h>
#include <netinet/in.h>
#include <seccomp.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

static bool fails(const char *function)
{
    const char *names = getenv("HINT_SHIM");
    if (names == NULL || strstr(names, function) == NULL) {
        return false;
    }
    errno = EOPNOTSUPP;
    return true;
}

/* A filter also reaches the calls that the C library makes itself. Children inherit it. */
__attribute__((constructor)) static void remove_system_call(void)
{
    const char *name = getenv("HINT_SHIM");
    if (name == NULL || fails("ioctl") || fails("sockopt")) {
        return;
    }
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    if (seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), seccomp_syscall_resolve_name(name), 0) !=
            0 ||
        seccomp_load(filter) != 0) {
        abort();
    }
    seccomp_release(filter);
    (void)unsetenv("HINT_SHIM");
}

int ioctl(int fd, unsigned long request, ...)
{
    va_list arguments;
    va_start(arguments, request);
    void *argument = va_arg(arguments, void *);
    va_end(arguments);
    if ((request == SIOCOUTQ || request == SIOCOUTQNSD) && fails("ioctl")) {
        return -1;
    }
    return (int)syscall(SYS_ioctl, fd, request, argument);
}

int getsockopt(int fd, int level, int optname, void *optval, socklen_t *optlen)
{
    if (level == IPPROTO_TCP && fails("getsockopt")) {
        return -1;
    }
    return (int)syscall(SYS_getsockopt, fd, level, optname, optval, optlen);
}

int setsockopt(int fd, int level, int optname, const void *optval, socklen_t optlen)
{
    const bool is_optional = level == IPPROTO_TCP || (level == SOL_SOCKET && optname == SO_RCVBUF);
    if (is_optional && fails("setsockopt")) {
        return -1;
    }
    return (int)syscall(SYS_setsockopt, fd, level, optname, optval, optlen);
}
