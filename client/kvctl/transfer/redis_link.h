/* SPDX-License-Identifier: Apache-2.0 */
/* redis_link: the addresses and logins of the two ends of 'kvctl import redis://...'.
 *
 * A password comes from a file, from the address, or from the environment, in that order. One in an
 * address is overwritten in the process's arguments, so that ps shows it only for a moment. */
#ifndef CLIENT_KVCTL_TRANSFER_REDIS_LINK_H
#define CLIENT_KVCTL_TRANSFER_REDIS_LINK_H

#include "client/kvctl/cli/options.h"

#define REDIS_URL_BYTES_MAX      1024
#define REDIS_PASSWORD_BYTES_MAX 4096

/* Redis has 16 unless it is configured otherwise. */
#define REDIS_SOURCE_DATABASES_MAX 1024

/* This struct must not be moved, because its texts point into itself. */
struct redis_end {
    const char *role; /* for messages */
    char url[REDIS_URL_BYTES_MAX];
    char secret[REDIS_PASSWORD_BYTES_MAX];
    const char *host, *user, *password; /* the last two may be NULL */
    long port, database;                /* database -1: not given */
    bool has_tls;
    struct redisContext *context; /* this and the next belong to redis_socket.h */
    struct redis_tls *tls;
};

/* Return true if the address, which may be NULL, begins with rediss://. */
bool redis_link_has_tls(const char *url);

/* Fill in all but `role` and the connection. A failure has been reported. The gateway is that of
 * --gateway, or else that of the local cluster. */
enum kvctl_exit redis_link_find_source(const struct kvctl_options *options, const char *url,
                                       struct redis_end *ret);
enum kvctl_exit redis_link_find_gateway(const struct kvctl_options *options, struct redis_end *ret);

#endif
