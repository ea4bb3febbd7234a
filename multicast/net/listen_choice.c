/* SPDX-License-Identifier: Apache-2.0 */
/* listen_choice: see the header. */
#include "multicast/net/listen_choice.h"

#include <poll.h>
#include <stdio.h>
#include <string.h>

/* A node on "*" must start while its name server is down. */
#define LOOKUP_MS_MAX 2000

/* If a host has several addresses, the one that comes last here counts. */
enum reach { REACH_UNKNOWN, REACH_LOOPBACK_6, REACH_LOOPBACK_4, REACH_IPV6, REACH_IPV4 };

static enum reach reach_of_address(const union names_address *address)
{
    const bool is_ipv4 = address->any.sa_family == AF_INET;
    if (names_is_loopback(address)) {
        return is_ipv4 ? REACH_LOOPBACK_4 : REACH_LOOPBACK_6;
    }
    if (is_ipv4) {
        return REACH_IPV4;
    }
    return IN6_IS_ADDR_LINKLOCAL(&address->v6.sin6_addr) ? REACH_UNKNOWN : REACH_IPV6;
}

static enum reach reach_of(const char *text)
{
    struct names_endpoint endpoint;
    struct names_addresses found = {0};
    if (names_parse(text, &endpoint) && !names_numeric(&endpoint, &found)) {
        struct names_lookup *lookup = names_lookup_new(&endpoint);
        if (lookup != NULL &&
            poll(&(struct pollfd){.fd = names_lookup_fd(lookup), .events = POLLIN}, 1,
                 LOOKUP_MS_MAX) > 0) {
            (void)names_lookup_answer(lookup, &found);
        }
        names_lookup_destroy(&lookup);
    }
    enum reach best = REACH_UNKNOWN;
    for (uint32_t i = 0; i < found.count; i++) {
        const enum reach reach = reach_of_address(&found.at[i]);
        best = reach > best ? reach : best;
    }
    return best;
}

/* A machine often resolves its own name to 127.0.1.1, which says nothing about its network. */
static bool needs_ipv6(const char *own, const char *peer)
{
    const enum reach reach = reach_of(own);
    if (reach == REACH_UNKNOWN || reach == REACH_LOOPBACK_4) {
        return !names_is_loopback_endpoint(own) && reach_of(peer) == REACH_IPV6;
    }
    return reach != REACH_IPV4;
}

static bool is_loopback(enum reach reach)
{
    return reach == REACH_LOOPBACK_4 || reach == REACH_LOOPBACK_6;
}

struct listen_choice listen_choose(const char *listen, const char *own, const char *peer)
{
    struct listen_choice choice = {.is_hidden = false};
    struct names_endpoint given;
    (void)snprintf(choice.endpoint, sizeof choice.endpoint, "%s", listen);
    if (!names_parse(listen, &given)) {
        return choice;
    }
    if (strcmp(given.host, "*") == 0 && needs_ipv6(own, peer)) {
        names_format(&(struct names_endpoint){"::", given.port}, choice.endpoint);
    }
    choice.is_hidden = peer[0] != '\0' && !names_is_loopback_endpoint(listen) &&
                       is_loopback(reach_of(listen)) && !is_loopback(reach_of(peer));
    return choice;
}
