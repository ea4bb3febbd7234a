/* SPDX-License-Identifier: Apache-2.0 */
/* direct: servers and clients of net.h on links. A route is the id of an accepted link, so an
 * answer reaches the connection that asked, or nobody. */
#include <errno.h>
#include <string.h>

#include "multicast/base/assert.h"
#include "multicast/net/link.h"
#include "multicast/net/net_internal.h"

static_assert(KV_NODES_MAX < NET_CLIENT_SLOTS_MAX, "the id of a peer is a slot");

struct bypass {
    struct names_endpoint endpoint;
    struct link *link; /* NULL until bytes have had to wait */
};

struct direct {
    struct link_set *set;
    struct link *made[NET_CLIENT_SLOTS_MAX];
    /* In a server, the link of each peer's last frame, and the other one before it. One of the two
     * may be the peer's bypass. */
    uint64_t admitted[NET_CLIENT_SLOTS_MAX], admitted_before[NET_CLIENT_SLOTS_MAX];
    struct bypass *bypasses; /* by slot; NULL in a client */
    uint64_t last;           /* the link of the last frame */
};

static void *direct_open(const struct link_settings *settings)
{
    struct direct *direct = kv_alloc_zero(1, sizeof *direct);
    direct->set = link_set_new(settings);
    if (direct->set == NULL) {
        kv_free(direct);
        return NULL;
    }
    return direct;
}

static void direct_close(void *self)
{
    struct direct *direct = self;
    link_set_destroy(&direct->set);
    kv_free(direct->bypasses);
    kv_free(direct);
}

struct link_set *direct_set(const void *self)
{
    const struct direct *direct = self;
    return direct->set;
}

struct link *direct_link_in(const void *self, uint32_t slot)
{
    const struct direct *direct = self;
    return direct->made[slot];
}

struct link *direct_link_of(const void *self, const struct net_route *route)
{
    const struct direct *direct = self;
    uint64_t id;
    memcpy(&id, route->bytes, sizeof id);
    return route->size == sizeof id ? link_find(direct->set, id) : NULL;
}

struct net_route direct_route_of(const struct link *link)
{
    const uint64_t id = link_id(link);
    struct net_route route = {.size = sizeof id};
    memcpy(route.bytes, &id, sizeof id);
    return route;
}

static void direct_disconnect(void *self, uint32_t slot)
{
    struct direct *direct = self;
    if (direct->made[slot] != NULL) {
        link_close(direct->made[slot]);
        direct->made[slot] = NULL;
    }
    if (direct->bypasses != NULL && direct->bypasses[slot].link != NULL) {
        link_close(direct->bypasses[slot].link);
        direct->bypasses[slot].link = NULL;
    }
}

static enum status direct_connect(void *self, uint32_t slot, const char *text)
{
    struct direct *direct = self;
    struct names_endpoint endpoint;
    if (!names_parse(text, &endpoint) || endpoint.port == 0) {
        errno = EINVAL;
        return STATUS_INVALID;
    }
    direct_disconnect(direct, slot);
    direct->made[slot] = link_connect(direct->set, &endpoint, slot);
    if (direct->bypasses != NULL) {
        direct->bypasses[slot].endpoint = endpoint;
    }
    return STATUS_OK;
}

bool direct_move(void *self, uint32_t from, uint32_t to, const char *text)
{
    struct direct *direct = self;
    struct names_endpoint endpoint;
    KV_ASSERT(direct->made[from] != NULL && direct->made[to] == NULL);
    if (!names_parse(text, &endpoint) || endpoint.port == 0) {
        return false;
    }
    direct->made[to] = direct->made[from];
    direct->made[from] = NULL;
    link_reassign(direct->made[to], &endpoint, to);
    return true;
}

/* ---- Bypasses ---- */

void direct_prepare_bypass(void *self, uint32_t slot)
{
    struct direct *direct = self;
    struct bypass *bypass = &direct->bypasses[slot];
    if (bypass->link == NULL && direct->made[slot] != NULL) {
        bypass->link = link_connect(direct->set, &bypass->endpoint, slot);
    }
}

static bool has_queue(struct link *link)
{
    return link_waiting(link) > 0 || link_is_behind(link);
}

bool direct_bypass(void *self, uint32_t slot, kv_slice frame)
{
    struct direct *direct = self;
    if (direct->made[slot] == NULL || !has_queue(direct->made[slot])) {
        return false;
    }
    direct_prepare_bypass(direct, slot);
    struct link *link = direct->bypasses[slot].link;
    return !has_queue(link) && link_send(link, NET_PROMPT, frame);
}

/* ---- Insight ---- */

static size_t direct_waiting(const void *self, uint32_t slot)
{
    return direct_link_in(self, slot) == NULL ? 0 : link_waiting(direct_link_in(self, slot));
}

static struct net_flow direct_flow(void *self, uint32_t slot)
{
    const struct direct *direct = self;
    struct link *made = direct->made[slot];
    const struct link *admitted = link_find(direct->set, direct->admitted[slot]);
    const struct link *before = link_find(direct->set, direct->admitted_before[slot]);
    if (made == NULL) {
        return (struct net_flow){0};
    }
    return (struct net_flow){.behind = link_is_behind(made),
                             .arriving = link_is_arriving(admitted != NULL ? admitted : made) ||
                                         (before != NULL && link_is_arriving(before))};
}

static const char *direct_why(const void *self, uint32_t slot)
{
    return direct_link_in(self, slot) == NULL ? "" : link_why(direct_link_in(self, slot));
}

static bool direct_is_gone(const void *self, uint32_t slot)
{
    const struct direct *direct = self;
    return direct->made[slot] != NULL && link_is_refused(direct->made[slot]) &&
           link_find(direct->set, direct->admitted[slot]) == NULL;
}

/* Two links for each peer are trusted, so those who claim to be one cannot take memory without
 * end. */
static void direct_admit(void *self, const struct net_route *route, uint32_t slot)
{
    struct direct *direct = self;
    struct link *link = direct_link_of(direct, route);
    if (link == NULL || link_id(link) == direct->admitted[slot]) {
        return;
    }
    struct link *oldest = link_find(direct->set, direct->admitted_before[slot]);
    if (oldest != NULL) {
        link_trust(oldest, false);
    }
    link_trust(link, true);
    direct->admitted_before[slot] = direct->admitted[slot];
    direct->admitted[slot] = link_id(link);
    if (direct->made[slot] != NULL) {
        link_hurry(direct->made[slot]);
    }
}

static const struct net_insight direct_insight = {.waiting = direct_waiting,
                                                  .flow = direct_flow,
                                                  .why = direct_why,
                                                  .is_gone = direct_is_gone,
                                                  .admit = direct_admit};

/* ---- Servers ---- */

static void *server_open(const struct net_settings *settings, uint64_t *dropped_in)
{
    struct link_settings links = link_settings_default();
    links.dropped_in = dropped_in;
    links.report = settings->report;
    links.report_context = settings->report_context;
    links.refusal = settings->refusal;
    links.refusal_context = settings->refusal_context;
    links.slots_are_nodes = true;
    struct direct *direct = direct_open(&links);
    if (direct != NULL) {
        direct->bypasses = kv_alloc_zero(KV_NODES_MAX + 1, sizeof *direct->bypasses);
    }
    return direct;
}

static int server_bind(void *self, const union names_address *address)
{
    return link_set_listen(direct_set(self), address);
}

static bool server_send(void *self, uint32_t slot, enum net_priority priority, kv_slice frame)
{
    return direct_link_in(self, slot) != NULL &&
           link_send(direct_link_in(self, slot), priority, frame);
}

static bool server_answer(void *self, const struct net_route *route, enum net_priority priority,
                          kv_slice frame)
{
    struct link *link = direct_link_of(self, route);
    return link != NULL && link_send(link, priority, frame);
}

static bool server_receive(void *self, struct net_route *ret_route, kv_slice *ret_frame)
{
    struct direct *direct = self;
    struct link *link = link_set_receive(direct->set, ret_frame);
    uint32_t slot;
    if (link == NULL) {
        return false;
    }
    if (link_is_made(link, &slot)) { /* a peer sends only refusals on a link that we made */
        link_distrust(link, "rejects this node; see its log");
        return false;
    }
    direct->last = link_id(link);
    *ret_route = direct_route_of(link);
    return true;
}

static int server_last_socket(void *self)
{
    const struct direct *direct = self;
    const struct link *link = link_find(direct->set, direct->last);
    return link == NULL ? -1 : link_socket(link);
}

static void server_watch(void *self, int wake_fd)
{
    link_set_watch(direct_set(self), wake_fd);
}

static bool server_wait(void *self, uint64_t timeout_us)
{
    return link_set_wait(direct_set(self), timeout_us);
}

const struct net_server_transport direct_server_transport = {
    .open = server_open,
    .close = direct_close,
    .bind = server_bind,
    .connect = direct_connect,
    .disconnect = direct_disconnect,
    .send = server_send,
    .answer = server_answer,
    .receive = server_receive,
    .last_socket = server_last_socket,
    .watch = server_watch,
    .wait = server_wait,
    .insight = &direct_insight,
};

/* ---- Clients ---- */

static void *client_open(void)
{
    struct link_settings links = link_settings_default();
    links.keeps_frames = true;
    /* A program may put as much at once as it may get, and that on each link. */
    links.made_bytes_max = links.accepted_bytes_max;
    links.waiting_bytes_max = SIZE_MAX;
    return direct_open(&links);
}

static bool client_reopen(void *self, char *const endpoints[NET_CLIENT_SLOTS_MAX])
{
    (void)endpoints; /* Each link knows its own. */
    return link_set_reopen(direct_set(self));
}

static bool client_send(void *self, uint32_t slot, kv_slice frame)
{
    return link_send(direct_link_in(self, slot), NET_PROMPT, frame);
}

static bool client_receive(void *self, uint32_t *ret_slot, kv_slice *ret_frame)
{
    const struct link *link = link_set_receive(direct_set(self), ret_frame);
    return link != NULL && link_is_made(link, ret_slot);
}

static void client_wait(void *self, uint64_t timeout_us)
{
    (void)link_set_wait(direct_set(self), timeout_us);
}

static int client_fd(void *self)
{
    return link_set_fd(direct_set(self));
}

const struct net_client_transport direct_client_transport = {
    .open = client_open,
    .reopen = client_reopen,
    .close = direct_close,
    .connect = direct_connect,
    .disconnect = direct_disconnect,
    .send = client_send,
    .receive = client_receive,
    .wait = client_wait,
    .fd = client_fd,
    .insight = &direct_insight,
};
