/* SPDX-License-Identifier: Apache-2.0 */
/* socket_buffer: see the header. */
#include "multicast/net/socket_buffer.h"

#include <sys/socket.h>

/* All connections together get this part of the limit, for each direction. */
#define LIMIT_PARTS 8

/* The least is the kernel's initial size. A connection has been promised that window already, and
 * with less it would lose packets. From the most on, the kernel's own tuning is smaller. */
#define SHARE_BYTES_MIN (128 * 1024)
#define SHARE_BYTES_MAX (8 * 1024 * 1024)

/* SO_BUF_LOCK, of Linux 5.15; older headers lack it. */
#define OPTION_BUFFER_LOCK 72
#define LOCK_RECEIVING     2

/* A buffer is grown in steps of this part of its share. */
#define GROWTH_PARTS 16

uint32_t socket_buffer_share(uint64_t memory_bytes, uint64_t connection_count)
{
    uint32_t share = SHARE_BYTES_MAX;
    while (share > SHARE_BYTES_MIN && share * connection_count > memory_bytes / LIMIT_PARTS) {
        share /= 2;
    }
    return memory_bytes == 0 || share == SHARE_BYTES_MAX ? 0 : share;
}

static bool set_option(int fd, int option, int value)
{
    return setsockopt(fd, SOL_SOCKET, option, &value, sizeof value) == 0;
}

/* Returns false if the kernel does not tell. */
static bool is_smaller(int fd, int bytes)
{
    int size = 0;
    return getsockopt(fd, SOL_SOCKET, SO_RCVBUF, &size, &(socklen_t){sizeof size}) == 0 &&
           size < bytes;
}

/* net.core.rmem_max caps SO_RCVBUF, by default at a small part of what TCP's own tuning reaches.
 * It does not cap the growth of an unlocked buffer to its low-water mark. The kernel adds up to
 * three times that mark for its overhead, so the last step ends within the share. */
static void grow_beyond_cap(int fd, int share)
{
    const int step = share / GROWTH_PARTS;
    const int enough = share - 4 * step;
    if (!is_smaller(fd, enough) || !set_option(fd, OPTION_BUFFER_LOCK, 0)) {
        return;
    }
    for (int mark = step; mark < share && is_smaller(fd, enough); mark += step) {
        (void)set_option(fd, SO_RCVLOWAT, mark);
    }
    (void)set_option(fd, SO_RCVLOWAT, 1);
    (void)set_option(fd, OPTION_BUFFER_LOCK, LOCK_RECEIVING);
}

/* The kernel doubles the size that it is given, and then stops tuning until the lock is lifted. */
void socket_buffer_fit(int fd, uint32_t share, uint32_t *present)
{
    if (share == *present) {
        return;
    }
    const int bytes = (int)(share == 0 ? SHARE_BYTES_MAX : share);
    *present = share;
    if (set_option(fd, SO_RCVBUF, bytes / 2)) {
        grow_beyond_cap(fd, bytes);
    }
    if (share == 0) {
        (void)set_option(fd, OPTION_BUFFER_LOCK, 0);
    }
}
