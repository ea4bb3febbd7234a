/* SPDX-License-Identifier: Apache-2.0 */
/* socket_buffer: the kernel's buffers of clients' connections, which a cgroup charges to the
 * process. The kernel lets each grow to several MiB, so under a memory limit they share a part of
 * it. A buffer takes memory only while it holds bytes, so no connection is refused. Any thread. */
#ifndef KV_NET_SOCKET_BUFFER_H
#define KV_NET_SOCKET_BUFFER_H

#include <stdint.h>

/* The bytes that each of so many connections may hold in one direction; a power of two.
 * 0: the kernel decides, as it does without a limit, which is a `memory_bytes` of 0. */
uint32_t socket_buffer_share(uint64_t memory_bytes, uint64_t connection_count);

/* Give a socket that share for receiving, unless *present, which begins as 0, has it already. */
void socket_buffer_fit(int fd, uint32_t share, uint32_t *present);

#endif
