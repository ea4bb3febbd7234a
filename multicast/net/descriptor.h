/* SPDX-License-Identifier: Apache-2.0 */
/* descriptor: keeps the descriptors of a client above those of the standard streams. A daemon may
 * have closed 0 to 2, and later writes to them or redirects them, which would break a connection.
 *
 * Threads: any. Tests. tests/system/users.sh */
#ifndef MULTICAST_NET_DESCRIPTOR_H
#define MULTICAST_NET_DESCRIPTOR_H

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/* Take a new descriptor, and return it or a copy above 2 that is closed on exec. The argument and
 * the result may be -1, with errno set. */
static inline int net_raise_descriptor(int fd)
{
    if (fd < 0 || fd > STDERR_FILENO) {
        return fd;
    }
    const int raised = fcntl(fd, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    const int error = errno;
    (void)close(fd);
    errno = error;
    return raised;
}

#endif
