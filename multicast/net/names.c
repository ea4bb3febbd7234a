/* SPDX-License-Identifier: Apache-2.0 */
/* names: getaddrinfo, in a thread where it may block. A lookup belongs to its thread and to who
 * began it; the later one of them to let go frees it. */
#include "multicast/net/names.h"

#include <errno.h>
#include <ifaddrs.h>
#include <netdb.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include "multicast/base/address.h"
#include "multicast/base/assert.h"
#include "multicast/base/bytes.h"
#include "multicast/net/descriptor.h"

struct names_lookup {
    atomic_int owners;
    atomic_bool answered;
    int fd;
    struct names_endpoint endpoint;
    struct names_addresses addresses;
    const char *error;
};

bool names_parse(const char *text, struct names_endpoint *ret)
{
    const struct kv_address address = kv_address_parse(kv_slice_of_text(text));
    const kv_slice host = kv_address_unbracket(address.host);
    if (!address.has_scheme || address.form == KV_PORT_MISSING || address.form == KV_PORT_INVALID ||
        host.size == 0 || host.size >= sizeof ret->host) {
        return false;
    }
    (void)snprintf(ret->host, sizeof ret->host, "%.*s", (int)host.size, (const char *)host.data);
    ret->port = address.port;
    return true;
}

void names_format(const struct names_endpoint *endpoint, char ret[NAMES_ENDPOINT_BYTES])
{
    const bool brackets = strchr(endpoint->host, ':') != NULL;
    (void)snprintf(ret, NAMES_ENDPOINT_BYTES,
                   brackets ? KV_ADDRESS_SCHEME "[%s]:%hu" : KV_ADDRESS_SCHEME "%s:%hu",
                   endpoint->host, endpoint->port);
}

static void add_address(struct names_addresses *addresses, const struct sockaddr *found,
                        uint16_t port)
{
    union names_address address = {.v6 = {0}};
    const size_t size = found->sa_family == AF_INET ? sizeof address.v4 : sizeof address.v6;
    memcpy(&address, found, size);
    address.v4.sin_port = htons(port); /* both families have it in the same place */
    for (uint32_t i = 0; i < addresses->count; i++) {
        if (kv_slice_equal(kv_slice_of(&addresses->at[i], size), kv_slice_of(&address, size))) {
            return;
        }
    }
    if (addresses->count < NAMES_ADDRESSES_MAX) {
        addresses->at[addresses->count++] = address;
    }
}

static const char *resolve(const struct names_endpoint *endpoint, int flags,
                           struct names_addresses *ret)
{
    const struct addrinfo hints = {.ai_flags = flags, .ai_socktype = SOCK_STREAM};
    const char *host = strcmp(endpoint->host, "*") == 0 ? "0.0.0.0" : endpoint->host;
    struct addrinfo *list = NULL;
    const int error = getaddrinfo(host, NULL /* service */, &hints, &list);
    if (error == EAI_NONAME || error == EAI_NODATA) {
        return "no such host";
    }
    if (error != 0) {
        return error == EAI_AGAIN ? "no answer from the name server" : gai_strerror(error);
    }
    ret->count = 0;
    for (const struct addrinfo *found = list; found != NULL; found = found->ai_next) {
        add_address(ret, found->ai_addr, endpoint->port);
    }
    freeaddrinfo(list);
    return NULL;
}

bool names_numeric(const struct names_endpoint *endpoint, struct names_addresses *ret)
{
    return resolve(endpoint, AI_NUMERICHOST, ret) == NULL;
}

bool names_is_wildcard(const struct names_endpoint *endpoint)
{
    struct names_addresses addresses = {0};
    if (!names_numeric(endpoint, &addresses)) {
        return false;
    }
    const union names_address *address = &addresses.at[0];
    return address->any.sa_family == AF_INET ? address->v4.sin_addr.s_addr == INADDR_ANY
                                             : IN6_IS_ADDR_UNSPECIFIED(&address->v6.sin6_addr);
}

bool names_is_loopback(const union names_address *address)
{
    return address->any.sa_family == AF_INET
               ? ntohl(address->v4.sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET
               : IN6_IS_ADDR_LOOPBACK(&address->v6.sin6_addr);
}

static bool has_ipv6(void)
{
    const int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return errno != EAFNOSUPPORT;
    }
    (void)close(fd);
    return true;
}

const char *names_to_bind(const struct names_endpoint *endpoint, struct names_addresses *ret)
{
    struct ifaddrs *list = NULL;
    ret->count = 0;
    if (strcmp(endpoint->host, "::") == 0 && !has_ipv6()) { /* [::] includes IPv4. */
        return resolve(&(struct names_endpoint){"*", endpoint->port}, AI_NUMERICHOST, ret);
    }
    if (!names_numeric(endpoint, ret) && getifaddrs(&list) == 0) {
        for (const struct ifaddrs *found = list; found != NULL; found = found->ifa_next) {
            if (found->ifa_addr != NULL && found->ifa_addr->sa_family == AF_INET &&
                strcmp(found->ifa_name, endpoint->host) == 0) {
                add_address(ret, found->ifa_addr, endpoint->port);
            }
        }
        freeifaddrs(list);
    }
    return ret->count > 0 ? NULL : resolve(endpoint, 0 /* flags */, ret);
}

bool names_of_address(const union names_address *address, struct names_endpoint *ret)
{
    union names_address plain = *address;
    if (address->any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(&address->v6.sin6_addr)) {
        /* The other side speaks IPv4, and may know nothing else. */
        plain.v4.sin_family = AF_INET;
        plain.v4.sin_addr.s_addr = address->v6.sin6_addr.s6_addr32[3];
    }
    ret->port = ntohs(plain.v4.sin_port);
    return (plain.any.sa_family == AF_INET || plain.any.sa_family == AF_INET6) &&
           getnameinfo(&plain.any, sizeof plain, ret->host, sizeof ret->host, NULL, 0,
                       NI_NUMERICHOST) == 0;
}

bool names_of_socket(int fd, bool other_side, struct names_endpoint *ret)
{
    union names_address address = {.v6 = {0}};
    socklen_t size = sizeof address;
    const int failed =
        other_side ? getpeername(fd, &address.any, &size) : getsockname(fd, &address.any, &size);
    return failed == 0 && names_of_address(&address, ret);
}

void names_lookup_destroy(struct names_lookup **lookup)
{
    if (*lookup != NULL && atomic_fetch_sub(&(*lookup)->owners, 1) == 1) {
        (void)close((*lookup)->fd);
        kv_free(*lookup);
    }
    *lookup = NULL;
}

static void *look_up(void *argument)
{
    struct names_lookup *lookup = argument;
    lookup->error = resolve(&lookup->endpoint, 0 /* flags */, &lookup->addresses);
    atomic_store(&lookup->answered, true);
    (void)eventfd_write(lookup->fd, 1);
    names_lookup_destroy(&lookup);
    return NULL;
}

struct names_lookup *names_lookup_new(const struct names_endpoint *endpoint)
{
    struct names_lookup *lookup = kv_alloc_zero(1, sizeof *lookup);
    const int fd = net_raise_descriptor(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK));
    if (fd < 0) {
        kv_free(lookup);
        return NULL;
    }
    lookup->fd = fd;
    lookup->endpoint = *endpoint;
    atomic_init(&lookup->owners, 2);

    /* A thread inherits the mask: the program's signals must not end up in one that it never
     * made. */
    sigset_t all;
    sigset_t before;
    pthread_t thread;
    (void)sigfillset(&all);
    (void)pthread_sigmask(SIG_SETMASK, &all, &before);
    const int error = pthread_create(&thread, NULL, look_up, lookup);
    (void)pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (error != 0) {
        (void)close(fd);
        kv_free(lookup);
        errno = error;
        return NULL;
    }
    (void)pthread_detach(thread);
    return lookup;
}

int names_lookup_fd(const struct names_lookup *lookup)
{
    return lookup->fd;
}

const char *names_lookup_answer(struct names_lookup *lookup, struct names_addresses *ret)
{
    const bool answered = atomic_load(&lookup->answered);
    KV_ASSERT(answered);
    if (lookup->error == NULL) {
        *ret = lookup->addresses;
    }
    return lookup->error;
}

bool names_is_loopback_endpoint(const char *text)
{
    struct names_endpoint endpoint;
    struct names_addresses numeric = {0};
    if (!names_parse(text, &endpoint)) {
        return false;
    }
    return names_numeric(&endpoint, &numeric) ? names_is_loopback(&numeric.at[0])
                                              : strcmp(endpoint.host, "localhost") == 0;
}
