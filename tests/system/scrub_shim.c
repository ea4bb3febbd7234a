/* SPDX-License-Identifier: Apache-2.0 */
/* scrub_shim: preloaded into kvd, it stalls a scrub's direct reads while a test locks the file. */
#include <fcntl.h>
#include <sys/file.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    if ((fcntl(fd, F_GETFL) & O_DIRECT) != 0) {
        (void)flock(fd, LOCK_SH);
    }
    return syscall(SYS_pread64, fd, buf, nbytes, offset);
}
