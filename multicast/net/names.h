/* SPDX-License-Identifier: Apache-2.0 */
/* names: from the text of an endpoint to its addresses.
 *
 * An endpoint is "tcp://HOST:PORT". HOST is an IPv4 address, an IPv6 address in brackets, a name,
 * or "*" for every IPv4 address of this machine; PORT is a number, or "*" for any that is free.
 *
 * Threads.    The C library can only block on a name server, so each lookup has a thread, which
 *             takes no signal and ends with the answer. Nobody ever waits for it.
 * Errors.     Fixed texts for a person; NULL: none.
 * Ownership.  Inputs are borrowed until the call returns. */
#ifndef KV_NET_NAMES_H
#define KV_NET_NAMES_H

#include <netinet/in.h>
#include <stdint.h>

/* Bytes of a host, and of an endpoint, with the final NUL: a name of the DNS has at most 253. */
#define NAMES_HOST_BYTES     256
#define NAMES_ENDPOINT_BYTES (NAMES_HOST_BYTES + 16)

/* Addresses of one name that are used: a machine has a few, and each may cost seconds to try. */
#define NAMES_ADDRESSES_MAX 16

struct names_endpoint {
    char host[NAMES_HOST_BYTES]; /* without brackets */
    uint16_t port;               /* 0: any */
};

union names_address {
    struct sockaddr_in6 v6;
    struct sockaddr_in v4;
    struct sockaddr any;
};

struct names_addresses {
    uint32_t count;
    union names_address at[NAMES_ADDRESSES_MAX];
};

/* Read the text of an endpoint (false: it has another form), and write it. */
bool names_parse(const char *text, struct names_endpoint *ret);
void names_format(const struct names_endpoint *endpoint, char ret[NAMES_ENDPOINT_BYTES]);

/* Return whether the host stands for every address of a machine, so that others cannot connect to
 * it. */
bool names_is_wildcard(const struct names_endpoint *endpoint);

/* Return whether only this machine can reach the address. */
bool names_is_loopback(const union names_address *address);

/* Return whether an endpoint is a loopback address or the name localhost. Never blocks. */
bool names_is_loopback_endpoint(const char *text);

/* The address of a host that is given in numbers; false: it is a name. Never blocks. */
bool names_numeric(const struct names_endpoint *endpoint, struct names_addresses *ret);

/* The addresses to listen on; here a host may also be a network interface. Blocks. */
const char *names_to_bind(const struct names_endpoint *endpoint, struct names_addresses *ret);

/* An address in numbers, and the one that a socket has on this side, or on the other one. */
bool names_of_address(const union names_address *address, struct names_endpoint *ret);
bool names_of_socket(int fd, bool other_side, struct names_endpoint *ret);

struct names_lookup;

/* Begin to look a name up. NULL (errno): no descriptor or no thread is to be had. */
struct names_lookup *names_lookup_new(const struct names_endpoint *endpoint);

/* Readable when the answer is there. */
int names_lookup_fd(const struct names_lookup *lookup);

/* The answer, once it is there. An error leaves *ret as it is. */
const char *names_lookup_answer(struct names_lookup *lookup, struct names_addresses *ret);

/* Lose interest, at any time; returns at once. */
void names_lookup_destroy(struct names_lookup **lookup);

#endif
