/* SPDX-License-Identifier: Apache-2.0 */
/* net: the seam. Chooses a transport, and does what is the same under all of them: the addresses to
 * listen on, counters, and faults. */
#include "multicast/net/net.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "multicast/base/assert.h"
#include "multicast/net/link.h"
#include "multicast/net/net_bypass.h"
#include "multicast/net/net_faults.h"
#include "multicast/net/net_note.h"
#include "multicast/net/net_internal.h"
#include "multicast/net/net_threads.h"

/* The longest wait: a day is as good as for ever, and fits every type of time. */
#define WAIT_US_MAX (86400 * KV_US_PER_S)

struct net_server {
    const struct net_server_transport *transport;
    void *self;
    struct pumps *threads; /* those of its links; NULL: there are none */
    struct net_counters counters;
    struct net_faults *faults; /* by node id, 0 for clients; NULL until the first one is set */
    char endpoint[NAMES_ENDPOINT_BYTES];
    bool exposed; /* the server listens on more than the loopback */
};

struct net_client {
    const struct net_client_transport *transport;
    void *self;
    char *endpoints[NET_CLIENT_SLOTS_MAX];
};

bool net_transport_named(const char *name, enum net_transport *ret)
{
    if (name == NULL || name[0] == '\0') {
        name = getenv("KV_TRANSPORT");
    }
    if (name == NULL || name[0] == '\0' || strcmp(name, "direct") == 0) {
        *ret = NET_TRANSPORT_DIRECT;
        return true;
    }
    if (strcmp(name, "zeromq") == 0) {
        *ret = NET_TRANSPORT_ZEROMQ;
        return true;
    }
    return false;
}

/* ---- Servers ---- */

/* Returns why not, or NULL. A name may have addresses that are not ours, as ::1 without IPv6. */
static const char *listen_on(struct net_server *server, const char *text)
{
    struct names_endpoint endpoint;
    struct names_addresses addresses = {0};
    const char *why = names_parse(text, &endpoint) ? names_to_bind(&endpoint, &addresses)
                                                   : "not of the form tcp://HOST:PORT";
    if (why != NULL) {
        errno = EINVAL;
        return why;
    }
    for (uint32_t i = 0; i < addresses.count; i++) {
        addresses.at[i].v4.sin_port = htons(endpoint.port);
        const int port = server->transport->bind(server->self, &addresses.at[i]);
        if (port < 0 && errno != EADDRNOTAVAIL && errno != EAFNOSUPPORT && errno != ENODEV) {
            return strerror(errno);
        }
        server->exposed = server->exposed || (port >= 0 && !names_is_loopback(&addresses.at[i]));
        if (port >= 0 && server->endpoint[0] == '\0' &&
            names_of_address(&addresses.at[i], &endpoint)) {
            endpoint.port = (uint16_t)port;
            names_format(&endpoint, server->endpoint);
        }
    }
    errno = EADDRNOTAVAIL;
    return server->endpoint[0] == '\0' ? "not an address of this machine" : NULL;
}

enum status net_server_open(const struct net_settings *settings, struct net_server **ret,
                            const char **ret_why)
{
    enum net_transport transport = settings->transport;
    *ret = NULL;
    if (transport == NET_TRANSPORT_DEFAULT && !net_transport_named(NULL, &transport)) {
        *ret_why = "KV_TRANSPORT must be direct or zeromq";
        errno = EINVAL;
        return STATUS_INVALID;
    }
    struct net_server *server = kv_alloc_zero(1, sizeof *server);
    server->transport =
        transport == NET_TRANSPORT_ZEROMQ ? &zeromq_server_transport : &direct_server_transport;
    server->self = server->transport->open(settings, &server->counters.dropped_in);
    *ret_why = server->self == NULL ? strerror(errno) : listen_on(server, settings->listen);
    if (*ret_why != NULL) {
        const int error = errno;
        net_server_close(&server);
        errno = error;
        return STATUS_NETWORK;
    }
    *ret = server;
    return STATUS_OK;
}

/* Send what faults have held until this time; returns when the next frame is due. */
static uint64_t release_held(struct net_server *server, uint32_t peer, uint64_t now_us)
{
    struct net_faults *faults = &server->faults[peer];
    struct net_held *held;
    while ((held = net_faults_take(faults, now_us)) != NULL) {
        const kv_slice frame = kv_slice_of(held->bytes, held->size);
        if (peer == KV_NODE_NONE.value) {
            (void)server->transport->answer(server->self, &held->route, held->priority, frame);
        } else {
            (void)server->transport->send(server->self, peer, held->priority, frame);
        }
        kv_free(held);
    }
    return faults->first == NULL ? UINT64_MAX : faults->first->due_us;
}

/* Send the delayed frames that are due, for all peers. Returns the time until the next is due. */
static uint64_t release_due(struct net_server *server)
{
    uint64_t rest_us = WAIT_US_MAX;
    if (server->faults != NULL) {
        const uint64_t now_us = kv_monotonic_us();
        for (uint32_t peer = 0; peer <= KV_NODES_MAX; peer++) {
            rest_us = net_min(rest_us, release_held(server, peer, now_us) - now_us);
        }
    }
    return rest_us;
}

void net_server_close(struct net_server **server)
{
    struct net_server *closed = *server;
    *server = NULL;
    if (closed == NULL) {
        return;
    }
    for (uint32_t peer = 0; closed->faults != NULL && peer <= KV_NODES_MAX; peer++) {
        while (closed->faults[peer].first != NULL) {
            kv_free(net_faults_take(&closed->faults[peer], UINT64_MAX));
        }
    }
    if (closed->self != NULL) {
        closed->transport->close(closed->self);
    }
    kv_free(closed->faults);
    kv_free(closed);
}

static uint32_t slot_of(kv_node_id peer)
{
    KV_ASSERT(peer.value >= 1 && peer.value <= KV_NODES_MAX);
    return peer.value;
}

void net_server_fault(struct net_server *server, kv_node_id peer, struct net_fault fault)
{
    if (server->faults == NULL) {
        server->faults = kv_alloc_zero(KV_NODES_MAX + 1, sizeof *server->faults);
        for (uint32_t i = 0; i <= KV_NODES_MAX; i++) {
            kv_prng_init(&server->faults[i].prng, i);
        }
    }
    KV_ASSERT(peer.value <= KV_NODES_MAX);
    struct net_faults *faults = &server->faults[peer.value];
    faults->fault = fault;
    if (fault.delay_us == 0 && fault.bytes_per_second == 0) { /* mended is mended at once */
        faults->busy_until_us = 0;
        (void)release_held(server, peer.value, UINT64_MAX);
    }
}

const char *net_server_endpoint(const struct net_server *server)
{
    return server->endpoint;
}

bool net_server_reached_at(struct net_server *server, struct names_endpoint *ret)
{
    return names_of_socket(server->transport->last_socket(server->self), false /* other_side */,
                           ret);
}

enum status net_server_connect(struct net_server *server, kv_node_id peer, const char *endpoint)
{
    return server->transport->connect(server->self, slot_of(peer), endpoint);
}

void net_server_disconnect(struct net_server *server, kv_node_id peer)
{
    server->transport->disconnect(server->self, slot_of(peer));
}

bool net_server_admit(struct net_server *server, const struct net_route *route, kv_node_id peer)
{
    if (server->transport->insight != NULL) {
        server->transport->insight->admit(server->self, route, slot_of(peer));
    }
    return server->faults == NULL || !server->faults[slot_of(peer)].fault.cut_in;
}

static void count_sent(struct net_server *server, bool sent, size_t size)
{
    if (sent) {
        server->counters.frames_out++;
        server->counters.bytes_out += size;
    } else {
        server->counters.dropped_out++;
    }
}

void net_server_send_peer(struct net_server *server, kv_node_id peer, enum net_priority priority,
                          kv_slice frame)
{
    const uint32_t slot = slot_of(peer);
    KV_ASSERT(frame.size <= (size_t)KV_FRAME_BYTES_MAX);
    if (server->faults == NULL) {
        count_sent(server, server->transport->send(server->self, slot, priority, frame),
                   frame.size);
        return;
    }
    const uint64_t now_us = kv_monotonic_us();
    count_sent(server, net_faults_hold(&server->faults[slot], now_us, priority, frame), frame.size);
    (void)release_held(server, slot, now_us);
}

static bool hinders(const struct net_fault *fault)
{
    return fault->cut_out || fault->delay_us > 0 || fault->drop_permille > 0 ||
           fault->bytes_per_second > 0;
}

void net_server_send_route(struct net_server *server, const struct net_route *route,
                           enum net_priority priority, kv_slice frame)
{
    KV_ASSERT(route->size <= NET_ROUTE_BYTES_MAX);
    KV_ASSERT(frame.size <= (size_t)KV_FRAME_BYTES_MAX);
    if (route->size == 0) {
        return;
    }
    if (server->faults == NULL || !hinders(&server->faults[KV_NODE_NONE.value].fault)) {
        count_sent(server, server->transport->answer(server->self, route, priority, frame),
                   frame.size);
        return;
    }
    struct net_faults *faults = &server->faults[KV_NODE_NONE.value];
    const uint64_t now_us = kv_monotonic_us();
    const bool held = net_faults_hold(faults, now_us, priority, frame);
    if (held) {
        faults->last->route = *route;
    }
    count_sent(server, held, frame.size);
    (void)release_held(server, KV_NODE_NONE.value, now_us);
}

size_t net_server_waiting(const struct net_server *server, kv_node_id peer)
{
    const struct net_insight *insight = server->transport->insight;
    return (insight == NULL ? 0 : insight->waiting(server->self, slot_of(peer))) +
           (server->faults == NULL ? 0 : server->faults[slot_of(peer)].bytes);
}

size_t net_server_backlog(const struct net_server *server, kv_node_id peer)
{
    const struct net_insight *insight = server->transport->insight;
    const size_t queued = insight == NULL ? 0 : insight->waiting(server->self, slot_of(peer));
    if (server->faults == NULL) {
        return queued;
    }
    const struct net_faults *faults = &server->faults[slot_of(peer)];
    const uint64_t now_us = kv_monotonic_us();
    const uint64_t busy_us = faults->busy_until_us > now_us ? faults->busy_until_us - now_us : 0;
    return queued + busy_us * faults->fault.bytes_per_second / KV_US_PER_S;
}

struct net_flow net_server_flow(struct net_server *server, kv_node_id peer)
{
    const struct net_insight *insight = server->transport->insight;
    struct net_flow flow =
        insight == NULL ? (struct net_flow){0} : insight->flow(server->self, slot_of(peer));
    if (server->faults != NULL) {
        const struct net_faults *faults = &server->faults[slot_of(peer)];
        flow.arriving = flow.arriving && !faults->fault.cut_in;
        flow.behind = flow.behind || (faults->first != NULL && faults->fault.bytes_per_second > 0 &&
                                      kv_monotonic_us() - faults->first->sent_us >= NET_BEHIND_US);
    }
    return flow;
}

const char *net_server_why(const struct net_server *server, kv_node_id peer)
{
    const struct net_insight *insight = server->transport->insight;
    if (server->faults != NULL && server->faults[slot_of(peer)].fault.cut_out) {
        return "disconnected by an injected fault";
    }
    return insight == NULL ? "" : insight->why(server->self, slot_of(peer));
}

bool net_server_is_gone(const struct net_server *server, kv_node_id peer)
{
    const struct net_insight *insight = server->transport->insight;
    return insight != NULL && insight->is_gone(server->self, slot_of(peer));
}

enum status net_server_receive(struct net_server *server, struct net_route *ret_route,
                               kv_slice *ret_frame)
{
    (void)release_due(server);
    if (!server->transport->receive(server->self, ret_route, ret_frame)) {
        return STATUS_END;
    }
    server->counters.frames_in++;
    server->counters.bytes_in += ret_frame->size;
    return STATUS_OK;
}

void net_server_watch(struct net_server *server, int wake_fd)
{
    server->transport->watch(server->self, wake_fd);
}

bool net_server_wait(struct net_server *server, uint64_t timeout_us)
{
    return server->transport->wait(server->self, net_min(timeout_us, release_due(server)));
}

struct net_counters net_server_counters(const struct net_server *server)
{
    return server->counters;
}

/* ---- Clients ---- */

enum status net_client_open(enum net_transport transport, struct net_client **ret)
{
    *ret = NULL;
    if (transport == NET_TRANSPORT_DEFAULT && !net_transport_named(NULL, &transport)) {
        return STATUS_INVALID;
    }
    const struct net_client_transport *chosen =
        transport == NET_TRANSPORT_ZEROMQ ? &zeromq_client_transport : &direct_client_transport;
    /* First in *ret: whoever survives a lack of memory (kv_rescue) closes what is there. */
    *ret = kv_alloc_zero(1, sizeof **ret);
    (*ret)->transport = chosen;
    (*ret)->self = chosen->open();
    if ((*ret)->self == NULL) {
        net_client_close(ret);
        return STATUS_NETWORK;
    }
    return STATUS_OK;
}

void net_client_close(struct net_client **client)
{
    if (*client == NULL) {
        return;
    }
    for (uint32_t slot = 0; slot < NET_CLIENT_SLOTS_MAX; slot++) {
        net_client_disconnect(*client, slot);
    }
    if ((*client)->self != NULL) {
        (*client)->transport->close((*client)->self);
    }
    kv_free(*client);
    *client = NULL;
}

bool net_replace_epoll(int fd)
{
    const int fresh = epoll_create1(EPOLL_CLOEXEC);
    if (fresh < 0) {
        return false;
    }
    const bool replaced = dup3(fresh, fd, O_CLOEXEC) == fd;
    (void)close(fresh);
    return replaced;
}

bool net_client_reopen(struct net_client *client)
{
    return client->transport->reopen(client->self, client->endpoints);
}

const char *net_client_endpoint(const struct net_client *client, uint32_t slot)
{
    KV_ASSERT(slot < NET_CLIENT_SLOTS_MAX);
    return client->endpoints[slot];
}

enum status net_client_connect(struct net_client *client, uint32_t slot, const char *endpoint)
{
    const char *before = net_client_endpoint(client, slot);
    if (before != NULL && strcmp(before, endpoint) == 0) {
        return STATUS_OK;
    }
    net_client_disconnect(client, slot);
    const size_t size = strlen(endpoint) + 1;
    client->endpoints[slot] = memcpy(kv_alloc(size), endpoint, size);
    const enum status status = client->transport->connect(client->self, slot, endpoint);
    if (status != STATUS_OK) {
        kv_free(client->endpoints[slot]);
        client->endpoints[slot] = NULL;
    }
    return status;
}

void net_client_disconnect(struct net_client *client, uint32_t slot)
{
    if (net_client_endpoint(client, slot) != NULL) {
        client->transport->disconnect(client->self, slot);
        kv_free(client->endpoints[slot]);
        client->endpoints[slot] = NULL;
    }
}

enum status net_client_send(struct net_client *client, uint32_t slot, kv_slice frame)
{
    KV_ASSERT(frame.size <= (size_t)KV_FRAME_BYTES_MAX);
    const bool sent = net_client_endpoint(client, slot) != NULL &&
                      client->transport->send(client->self, slot, frame);
    return sent ? STATUS_OK : STATUS_FULL;
}

static const struct net_insight *insight_into(const struct net_client *client, uint32_t slot)
{
    return net_client_endpoint(client, slot) == NULL ? NULL : client->transport->insight;
}

struct net_flow net_client_flow(struct net_client *client, uint32_t slot)
{
    const struct net_insight *insight = insight_into(client, slot);
    return insight == NULL ? (struct net_flow){0} : insight->flow(client->self, slot);
}

const char *net_client_why(const struct net_client *client, uint32_t slot)
{
    const struct net_insight *insight = insight_into(client, slot);
    return insight == NULL ? "" : insight->why(client->self, slot);
}

enum status net_client_receive(struct net_client *client, uint32_t *ret_slot, kv_slice *ret_frame)
{
    return client->transport->receive(client->self, ret_slot, ret_frame) ? STATUS_OK : STATUS_END;
}

void net_client_wait(struct net_client *client, uint64_t timeout_us)
{
    client->transport->wait(client->self, net_min(timeout_us, WAIT_US_MAX));
}

int net_client_fd(struct net_client *client)
{
    return client->transport->fd(client->self);
}

/* ---- What only links can do ---- */

static bool has_links(const struct net_server *server)
{
    return server->transport == &direct_server_transport;
}

static struct link *link_of(const struct net_server *server, const struct net_route *route)
{
    return has_links(server) ? direct_link_of(server->self, route) : NULL;
}

struct net_quality net_server_quality(const struct net_server *server, kv_node_id peer)
{
    const struct link *link =
        has_links(server) ? direct_link_in(server->self, slot_of(peer)) : NULL;
    struct net_quality quality = link == NULL ? (struct net_quality){0} : link_quality(link);
    if (server->faults != NULL) {
        quality.packets += server->faults[peer.value].dropped;
        quality.retransmissions += server->faults[peer.value].dropped;
    }
    return quality;
}

/* An injected fault stands for the line itself, which no connection gets around. */
static bool has_bypass(const struct net_server *server, uint32_t slot)
{
    return has_links(server) && (server->faults == NULL || !hinders(&server->faults[slot].fault));
}

bool net_server_bypass(struct net_server *server, kv_node_id peer, kv_slice frame)
{
    const uint32_t slot = slot_of(peer);
    const bool sent = has_bypass(server, slot) && direct_bypass(server->self, slot, frame);
    if (sent) {
        count_sent(server, sent, frame.size);
    }
    return sent;
}

void net_server_prepare_bypass(struct net_server *server, kv_node_id peer)
{
    if (has_bypass(server, slot_of(peer))) {
        direct_prepare_bypass(server->self, slot_of(peer));
    }
}

void net_server_guess(struct net_server *server, const struct net_route *route, kv_node_id peer)
{
    const struct link *accepted = link_of(server, route);
    if (accepted != NULL && direct_link_in(server->self, slot_of(peer)) != NULL) {
        link_guess(direct_link_in(server->self, slot_of(peer)), accepted);
    }
}

uint64_t net_server_round_trip_us(const struct net_server *server, const struct net_route *route)
{
    const struct link *link = link_of(server, route);
    return (link == NULL ? 0 : link_quality(link).round_trip_us) +
           (server->faults == NULL ? 0 : server->faults[KV_NODE_NONE.value].fault.delay_us);
}

bool net_server_has_lost(const struct net_server *server, const struct net_route *route)
{
    return has_links(server) && link_of(server, route) == NULL;
}

bool net_server_is_backed_up(const struct net_server *server, const struct net_route *route)
{
    struct link *link = link_of(server, route);
    return link != NULL && link_is_congested(link);
}

bool net_client_is_backed_up(const struct net_client *client, uint32_t slot)
{
    struct link *link =
        client->transport == &direct_client_transport ? direct_link_in(client->self, slot) : NULL;
    return link != NULL && link_is_congested(link);
}

void net_server_start_threads(struct net_server *server, uint32_t count)
{
    if (has_links(server)) {
        link_set_start_threads(direct_set(server->self), count);
        server->threads = link_set_threads(direct_set(server->self));
    }
}

void net_server_flush(struct net_server *server)
{
    if (server->threads != NULL) {
        pumps_flush(server->threads);
    }
}

struct pump_load net_server_thread_load(const struct net_server *server)
{
    return pumps_load(server->threads);
}

void net_server_look_again(struct net_server *server)
{
    if (has_links(server)) {
        link_set_look_again(direct_set(server->self));
    }
}

uint64_t net_client_round_trip_us(const struct net_client *client, uint32_t slot)
{
    return insight_into(client, slot) == NULL
               ? 0
               : link_quality(direct_link_in(client->self, slot)).round_trip_us;
}

bool net_client_move(struct net_client *client, uint32_t from, uint32_t to, const char *endpoint)
{
    if (client->transport != &direct_client_transport ||
        net_client_endpoint(client, from) == NULL || net_client_endpoint(client, to) != NULL) {
        return false;
    }
    const size_t size = strlen(endpoint) + 1;
    char *copy = memcpy(kv_alloc(size), endpoint, size);
    if (!direct_move(client->self, from, to, endpoint)) {
        kv_free(copy);
        return false;
    }
    client->endpoints[to] = copy;
    kv_free(client->endpoints[from]);
    client->endpoints[from] = NULL;
    return true;
}

void net_server_relay(struct net_server *server, kv_node_id self)
{
    if (has_links(server)) {
        link_set_relay(direct_set(server->self), self);
    }
}

void net_client_allow_relay(struct net_client *client, uint32_t slot, kv_node_id node)
{
    if (insight_into(client, slot) != NULL && node.value != 0) {
        link_allow_relay(direct_link_in(client->self, slot), node);
    }
}

/* ---- Keys ---- */

bool net_server_is_local(const struct net_server *server)
{
    return !server->exposed;
}

bool net_server_secure(struct net_server *server, struct keys *keys, bool closed)
{
    if (has_links(server)) {
        link_set_secure(direct_set(server->self), keys, closed);
    }
    return has_links(server) || keys == NULL;
}

kv_node_id net_server_would_lose(const struct net_server *server, const struct keys *keys)
{
    return has_links(server) ? link_set_would_lose(direct_set(server->self), keys) : KV_NODE_NONE;
}

const struct keys_who *net_server_who(const struct net_server *server,
                                      const struct net_route *route)
{
    return link_who(link_of(server, route));
}

uint64_t *net_server_note(struct net_server *server, const struct net_route *route)
{
    return link_note(link_of(server, route));
}

void net_server_refuse(struct net_server *server, const struct net_route *route, const char *why)
{
    if (link_of(server, route) != NULL) {
        link_report_refusal(link_of(server, route), why, "refused");
    }
}

void net_server_dismiss(struct net_server *server, const struct net_route *route, const char *why,
                        kv_slice frame)
{
    if (link_of(server, route) != NULL) {
        link_dismiss(link_of(server, route), why, frame);
    }
}

void net_server_expire(struct net_server *server, const struct net_route *route, const char *why)
{
    if (link_of(server, route) != NULL) {
        link_expire(link_of(server, route), why);
    }
}

uint64_t net_server_refused(const struct net_server *server)
{
    return has_links(server) ? link_set_refused(direct_set(server->self)) : 0;
}

bool net_server_next_route(const struct net_server *server, uint32_t *place, struct net_route *ret)
{
    const struct link *link =
        has_links(server) ? link_next_accepted(direct_set(server->self), place) : NULL;
    if (link != NULL) {
        *ret = direct_route_of(link);
    }
    return link != NULL;
}

bool net_client_secure(struct net_client *client, struct keys *keys)
{
    if (client->transport == &direct_client_transport) {
        link_set_secure(direct_set(client->self), keys, true /* closed */);
    }
    return client->transport == &direct_client_transport;
}

bool net_client_has_failed(const struct net_client *client, uint32_t slot)
{
    return insight_into(client, slot) != NULL &&
           link_has_failed(direct_link_in(client->self, slot));
}

bool net_client_is_gone(const struct net_client *client, uint32_t slot)
{
    const struct net_insight *insight = insight_into(client, slot);
    return insight != NULL && insight->is_gone(client->self, slot);
}

bool net_client_distrusts(const struct net_client *client, uint32_t slot)
{
    return insight_into(client, slot) != NULL &&
           link_is_distrusted(direct_link_in(client->self, slot));
}
