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

uint32_t socket_buffer_share(uint64_t memory_bytes, uint64_t connection_count)
{
    uint32_t share = SHARE_BYTES_MAX;
    while (share > SHARE_BYTES_MIN && share * connection_count > memory_bytes / LIMIT_PARTS) {
        share /= 2;
    }
    return memory_bytes == 0 || share == SHARE_BYTES_MAX ? 0 : share;
}

/* The kernel doubles the size that it is given, and then stops tuning until the lock is lifted. */
void socket_buffer_fit(int fd, uint32_t share, uint32_t *present)
{
    if (share == *present) {
        return;
    }
    const int half = (int)(share == 0 ? SHARE_BYTES_MAX : share) / 2;
    *present = share;
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &half, sizeof half);
    if (share == 0) {
        (void)setsockopt(fd, SOL_SOCKET, OPTION_BUFFER_LOCK, &(int){0}, sizeof(int));
    }
}
