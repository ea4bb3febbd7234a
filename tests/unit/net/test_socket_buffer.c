/* SPDX-License-Identifier: Apache-2.0 */
/* A receive buffer gets most of its share and no more, whatever net.core.rmem_max is. */
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "multicast/net/socket_buffer.h"
#include "tests/support/cases.h"

#define RMEM_MAX_DEFAULT   212992
#define OPTION_BUFFER_LOCK 72

/* This replaces the C library's function, to apply the cap of a default kernel. */
int setsockopt(int fd, int level, int optname, const void *optval, socklen_t optlen)
{
    static const int cap = RMEM_MAX_DEFAULT;
    const int *value = optval;
    return (int)syscall(SYS_setsockopt, fd, level, optname,
                        optname == SO_RCVBUF && *value > cap ? &cap : value, optlen);
}

static int option_of(int fd, int option)
{
    int value = -1;
    (void)getsockopt(fd, SOL_SOCKET, option, &value, &(socklen_t){sizeof value});
    return value;
}

CASE(a_buffer_follows_its_share)
{
    static const uint32_t shares[] = {2 << 20, 128 << 10, 1 << 20, 512 << 10};
    const int fd = socket(AF_INET, SOCK_STREAM, 0);
    uint32_t present = 0;
    if (option_of(fd, OPTION_BUFFER_LOCK) < 0) {
        skip();
    }
    for (size_t i = 0; i < sizeof shares / sizeof shares[0]; i++) {
        socket_buffer_fit(fd, shares[i], &present);
        assert_in_range(option_of(fd, SO_RCVBUF), shares[i] / 4 * 3, shares[i]);
        assert_int_equal(option_of(fd, SO_RCVLOWAT), 1);
        assert_int_not_equal(option_of(fd, OPTION_BUFFER_LOCK), 0);
    }
    socket_buffer_fit(fd, 0, &present);
    assert_int_equal(option_of(fd, OPTION_BUFFER_LOCK), 0);
    close(fd);
}

CASES_MAIN(NULL, NULL)
