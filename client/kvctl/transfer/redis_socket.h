/* SPDX-License-Identifier: Apache-2.0 */
/* redis_socket: the connection to one end of an import, with or without TLS. Commands are appended
 * to end->context with the functions of hiredis.
 *
 * A function that can fail returns NULL, or a text that says why. That lasts until the end is
 * closed. Threads: the main one. */
#ifndef CLIENT_KVCTL_TRANSFER_REDIS_SOCKET_H
#define CLIENT_KVCTL_TRANSFER_REDIS_SOCKET_H

#include "client/kvctl/transfer/redis_link.h"

/* The timeout is that of each wait for the server. With TLS, its certificate must be for end->host,
 * and come from a CA of the system or of `ca_file`, which may be NULL. Always close the end. */
const char *redis_socket_open(struct redis_end *end, uint64_t timeout_ms, const char *ca_file);
void redis_socket_close(struct redis_end *end);

/* Send what has been appended, and wait for the next redisReply. The caller frees it. */
const char *redis_socket_receive(const struct redis_end *end, void **ret);

#endif
