/* SPDX-License-Identifier: Apache-2.0 */
/* link_quality: the kernel's figures of a connection. This is a file of its own because the C
 * library's netinet/tcp.h lacks the newer fields, and conflicts with the kernel's header. */
#include <linux/tcp.h>
#include <sys/socket.h>

#include "multicast/net/link_internal.h"

struct net_quality link_quality(const struct link *link)
{
    struct tcp_info info = {0};
    if (link->fd < 0 || link->state == LINK_CONNECT ||
        getsockopt(link->fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) != 0) {
        return (struct net_quality){0};
    }
    /* TCP also repeats a packet when a busy receiver is late with its acknowledgement. */
    const uint32_t needless = (uint32_t)net_min(info.tcpi_dsack_dups, info.tcpi_total_retrans);
    return (struct net_quality){.round_trip_us =
                                    info.tcpi_min_rtt == UINT32_MAX ? 0 : info.tcpi_min_rtt,
                                .packets = info.tcpi_data_segs_out,
                                .retransmissions = info.tcpi_total_retrans - needless};
}

/* A kernel before 5.4 does not tell, and leaves the field as it is. */
bool link_receiver_is_full(const struct link *link)
{
    struct tcp_info info = {.tcpi_snd_wnd = UINT32_MAX};
    return getsockopt(link->fd, IPPROTO_TCP, TCP_INFO, &info, &(socklen_t){sizeof info}) == 0 &&
           info.tcpi_snd_wnd <= info.tcpi_snd_mss;
}
