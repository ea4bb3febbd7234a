/* SPDX-License-Identifier: Apache-2.0 */
/* link_relay: a client reaches one node through another. [docs/internals/transports.md]
 *
 * 1. The client begins with a preface that names the node. The relay repeats it once it has
 *    connected, and then only copies bytes, so TLS is end to end. It refuses by closing.
 * 2. The relay connects only to where its own open link to that node leads. So it needs no name
 *    server, and a client cannot choose an address.
 * 3. Bytes stay in the source's socket until the other has taken them: a tunnel has no buffer.
 * 4. A tunnel ends with either connection. So the far node's limits on a handshake hold for it. */
#include <errno.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "multicast/net/link_internal.h"

/* The mark, "N", and the node id in little-endian order. Neither ZMTP nor TLS begins so. */
#define PREFACE_MARK  'R'
#define PREFACE_BYTES 4

/* One direction's share of a look at the epoll. */
#define COPY_BYTES ((size_t)64 * 1024)

enum side { CLIENT, NODE, SIDES };

struct preface {
    uint8_t bytes[PREFACE_BYTES];
};

struct link_tunnel {
    int fds[SIDES];
    kv_node_id node; /* none: the place is free */
    bool confirmed;  /* the preface has been repeated */
    bool used;       /* the client has sent more than the preface */
};

struct link_relay {
    kv_node_id self;
    struct link_tunnel tunnels[LINK_TUNNELS_MAX];
    uint8_t buffer[COPY_BYTES];
};

static struct preface preface_of(kv_node_id node)
{
    return (struct preface){{PREFACE_MARK, 'N', (uint8_t)node.value, (uint8_t)(node.value >> 8)}};
}

bool link_relay_send_preface(int fd, kv_node_id node)
{
    const struct preface preface = preface_of(node);
    return send(fd, preface.bytes, PREFACE_BYTES, MSG_NOSIGNAL) == PREFACE_BYTES;
}

bool link_peer_address(int fd, union names_address *ret)
{
    return getpeername(fd, &ret->any, &(socklen_t){sizeof *ret}) == 0;
}

/* ---- The client ---- */

bool link_relay_choose(struct link *link, union names_address *ret)
{
    const struct link *chosen = NULL;
    const struct link *other;
    uint32_t count = 0;
    if (link->target->node.value == 0) {
        return false;
    }
    TAILQ_FOREACH(other, &link->set->made, by_state)
    {
        /* At random, because one node may hang or have its relay off. */
        if (other->state == LINK_OPEN && kv_prng_between(&link->set->prng, 0, count++) == 0) {
            chosen = other;
        }
    }
    *ret = link->set->last_relay;
    return chosen != NULL ? link_peer_address(chosen->fd, ret) : ret->any.sa_family != AF_UNSPEC;
}

bool link_relay_take_answer(struct link *link)
{
    const struct preface preface = preface_of(link->target->node);
    const kv_slice hello = zmtp_hello(ZMTP_ROUTER);
    uint8_t bytes[256];
    KV_ASSERT(hello.size + PREFACE_BYTES <= sizeof bytes);
    const ssize_t size = recv(link->fd, bytes, sizeof bytes, MSG_PEEK);
    /* A relay without TLS has greeted before it saw the preface. */
    const size_t skip = size > 0 && bytes[0] == hello.data[0] ? hello.size : 0;
    const bool whole = size >= (ssize_t)(skip + PREFACE_BYTES);
    if (whole && memcmp(bytes + skip, preface.bytes, PREFACE_BYTES) == 0) {
        (void)!recv(link->fd, bytes, skip + PREFACE_BYTES, 0);
        (void)link_peer_address(link->fd, &link->set->last_relay);
        return true;
    }
    if (whole || link->hung_up) {
        link_fail(link, NULL);
    }
    return false;
}

/* ---- Tunnels ---- */

void link_set_relay(struct link_set *set, kv_node_id self)
{
    KV_ASSERT(set->relay == NULL && set->settings.slots_are_nodes);
    set->relay = kv_alloc_zero(1, sizeof *set->relay);
    set->relay->self = self;
}

static void close_tunnel(struct link_set *set, struct link_tunnel *tunnel)
{
    for (enum side side = CLIENT; side < SIDES && tunnel->node.value != 0; side++) {
        (void)epoll_ctl(set->epoll_fd, EPOLL_CTL_DEL, tunnel->fds[side], NULL);
        (void)close(tunnel->fds[side]);
    }
    tunnel->node = KV_NODE_NONE;
}

void link_relay_close(struct link_set *set)
{
    for (uint32_t i = 0; set->relay != NULL && i < LINK_TUNNELS_MAX; i++) {
        close_tunnel(set, &set->relay->tunnels[i]);
    }
    kv_free(set->relay);
}

/* The epoll then reports the socket again, although nothing has changed. */
static bool watch(struct link_set *set, uint32_t place, enum side side)
{
    struct epoll_event event = {.events = LINK_SOCKET_EVENTS, .data.u64 = LINK_ID_TUNNEL + place};
    return epoll_ctl(set->epoll_fd, EPOLL_CTL_MOD, set->relay->tunnels[place].fds[side], &event) ==
           0;
}

/* False: the tunnel has ended. */
static bool copy(struct link_set *set, uint32_t place, enum side from)
{
    struct link_tunnel *tunnel = &set->relay->tunnels[place];
    uint8_t *buffer = set->relay->buffer;
    const ssize_t size = recv(tunnel->fds[from], buffer, COPY_BYTES, MSG_PEEK);
    if (size <= 0) {
        return size < 0 && errno == EAGAIN;
    }
    if (from == CLIENT && !tunnel->used && buffer[0] == PREFACE_MARK) {
        return false; /* a chain would let one connection take every tunnel */
    }
    tunnel->used = tunnel->used || from == CLIENT;
    const ssize_t sent =
        send(tunnel->fds[from == CLIENT ? NODE : CLIENT], buffer, (size_t)size, MSG_NOSIGNAL);
    if (sent < 0) {
        return errno == EAGAIN;
    }
    /* More bytes, or the end of the connection, may be waiting after these. */
    return recv(tunnel->fds[from], buffer, (size_t)sent, MSG_TRUNC) == sent &&
           watch(set, place, from);
}

/* Check the sockets themselves, since the event may belong to an earlier tunnel in this place. */
void link_relay_on_event(struct link_set *set, uint32_t place)
{
    struct link_tunnel *tunnel = &set->relay->tunnels[place];
    union names_address address;
    bool alive = true;
    if (tunnel->node.value == 0) {
        return;
    }
    if (!tunnel->confirmed) {
        uint8_t first;
        const ssize_t size = recv(tunnel->fds[NODE], &first, 1, MSG_PEEK);
        const bool is_quiet = size < 0 && errno == EAGAIN;
        tunnel->confirmed = link_peer_address(tunnel->fds[NODE], &address);
        alive = tunnel->confirmed ? link_relay_send_preface(tunnel->fds[CLIENT], tunnel->node)
                                  : is_quiet;
    }
    if (!alive || (tunnel->confirmed && !(copy(set, place, NODE) && copy(set, place, CLIENT)))) {
        close_tunnel(set, tunnel);
    }
}

static bool find_node(const struct link_set *set, kv_node_id node, union names_address *ret)
{
    const struct link *link;
    TAILQ_FOREACH(link, &set->made, by_state)
    {
        if (link->target->slot == node.value && link->state == LINK_OPEN) {
            return link_peer_address(link->fd, ret);
        }
    }
    return false;
}

/* Takes the link's socket if it succeeds. Clients ask for every node that is down, so that refusal
 * is not reported. */
static void open_tunnel(struct link *link, kv_node_id node)
{
    struct link_set *set = link->set;
    union names_address address;
    uint32_t place = 0;
    if (!find_node(set, node, &address)) {
        return;
    }
    while (place < LINK_TUNNELS_MAX && set->relay->tunnels[place].node.value != 0) {
        place++;
    }
    if (place == LINK_TUNNELS_MAX || !link_has_descriptors(link->fd)) {
        link_report_stranger(link, "cannot be relayed, because tunnels or file descriptors have "
                                   "run out (let clients reach the nodes, or use a gateway)");
        return;
    }
    const int fd = link_dial(&address);
    if (fd < 0) {
        return;
    }
    set->relay->tunnels[place] = (struct link_tunnel){.fds = {link->fd, fd}, .node = node};
    link->fd = -1;
    if (!link_set_add(set, fd, LINK_SOCKET_EVENTS, LINK_ID_TUNNEL + place) ||
        !watch(set, place, CLIENT)) {
        close_tunnel(set, &set->relay->tunnels[place]);
    }
}

bool link_relay_screen(struct link *link)
{
    uint8_t bytes[PREFACE_BYTES] = {0};
    const struct link_relay *relay = link->set->relay;
    const ssize_t size = recv(link->fd, bytes, sizeof bytes, MSG_PEEK);
    if (size < PREFACE_BYTES && !link->hung_up && (size < 0 || bytes[0] == PREFACE_MARK)) {
        return false;
    }
    const kv_node_id node = {(uint16_t)(bytes[2] | bytes[3] << 8)};
    const struct preface preface = preface_of(node);
    link->screened = true;
    if (size < PREFACE_BYTES || memcmp(bytes, preface.bytes, PREFACE_BYTES) != 0) {
        return true;
    }
    (void)!recv(link->fd, bytes, sizeof bytes, 0);
    if (relay != NULL && !kv_node_equal(node, relay->self)) {
        open_tunnel(link, node);
    } else if (relay != NULL && link_relay_send_preface(link->fd, node)) {
        return link->state == LINK_SHAKE || link_say_hello(link); /* a balancer chose this node */
    }
    link_close(link);
    return false;
}
