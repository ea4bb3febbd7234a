/* SPDX-License-Identifier: Apache-2.0 */
/* link: the life of one link; link_internal.h has its states.
 *
 * 1. A round looks the name up anew and tries its addresses one after the other. Pauses between
 *    rounds double, with jitter, so that the clients of a node do not come back in step.
 * 2. Whether an open link lives is judged by the kernel, which counts bytes: a slow link is alive,
 *    and so is a program that is busy or asleep. */
#include <errno.h>
#include <netinet/tcp.h>
#include <string.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "multicast/base/grow.h"
#include "multicast/net/descriptor.h"
#include "multicast/net/link_internal.h"

/* Unsent bytes in the kernel: no prompt frame can overtake them. */
#define UNSENT_BYTES_MAX (128 * 1024)

/* In a first round, an address that is not the last has this long to connect: a dead one must not
 * use up the deadline of an operation. Later rounds have full patience with each. */
#define FIRST_CONNECT_US 250000

/* Longer than a round trip between continents, and within the second that `kvctl status` waits. */
#define RELAY_AFTER_US 400000

/* Between two attempts to reach a relayed node at its own address. */
#define PROBE_US         (10 * KV_US_PER_S)

#define GENERATION_SHIFT 32

static const char looking_up[] = "no answer from the name server yet";
static const char connecting[] = "no answer yet";

const char *link_error_text(int error)
{
    static const struct {
        int error;
        const char *text;
    } texts[] = {
        {ECONNREFUSED, "connection refused"},   {ECONNRESET, "connection closed"},
        {EPIPE, "connection closed"},           {ETIMEDOUT, "stopped responding"},
        {EHOSTUNREACH, "no route to the host"}, {ENETUNREACH, "no route to the network"},
    };
    for (size_t i = 0; i < sizeof texts / sizeof texts[0]; i++) {
        if (texts[i].error == error) {
            return texts[i].text;
        }
    }
    return strerror(error);
}

static struct link_list *list_of(const struct link *link)
{
    if (link->state == LINK_FREE) {
        return &link->set->unused;
    }
    if (link->target != NULL) {
        return &link->set->made;
    }
    return link->state == LINK_OPEN ? &link->set->accepted : &link->set->greeting;
}

void link_set_state(struct link *link, enum link_state state, uint64_t time_us)
{
    struct link_set *set = link->set;
    struct link_list *from = list_of(link);
    link->state = state;
    struct link_list *to = list_of(link);
    if (from != to) {
        TAILQ_REMOVE(from, link, by_state);
        TAILQ_INSERT_TAIL(to, link, by_state);
        set->greeting_count -= from == &set->greeting;
        set->greeting_count += to == &set->greeting;
    }
    link->due_us = time_us == 0 ? UINT64_MAX : kv_monotonic_us() + time_us;
    link_set_wake_at(set, link->due_us);
}

static struct link *unused_link(struct link_set *set)
{
    if (TAILQ_EMPTY(&set->unused)) {
        KV_GROW(set->links, set->link_count, set->link_capacity);
        struct link *link = kv_alloc(sizeof *link);
        *link = (struct link){.set = set, .place = set->link_count, .generation = 1, .fd = -1};
        set->links[set->link_count++] = link;
        TAILQ_INSERT_HEAD(&set->unused, link, by_state);
    }
    return TAILQ_FIRST(&set->unused);
}

/* End the connection or the lookup. Closing alone would leave a descriptor in the epoll as long as
 * a forked child has a copy of it. */
static void hang_up(struct link *link)
{
    if (link->target != NULL && link->target->lookup != NULL) {
        (void)epoll_ctl(link->set->epoll_fd, EPOLL_CTL_DEL, names_lookup_fd(link->target->lookup),
                        NULL);
        names_lookup_destroy(&link->target->lookup);
    }
    link_take_back(link);
    if (link->fd >= 0) {
        (void)epoll_ctl(link->set->epoll_fd, EPOLL_CTL_DEL, link->fd, NULL);
        (void)close(link->fd);
        link->fd = -1;
    }
    link->generation = link->generation == UINT32_MAX ? 1 : link->generation + 1;
    link->hung_up = false;
    link->note = 0;
    link->steps = 0;
    tls_destroy(&link->tls);
    link->trusted = false;
    link->expires = false;
    link->screened = false;
    link->buffer_bytes = 0;
    link_forget_input(link);
}

void link_close(struct link *link)
{
    hang_up(link);
    link_forget_output(link);
    link_set_state(link, LINK_FREE, 0);
    kv_free(link->target);
    link->target = NULL;
}

/* A socket that lacks an option, as one of a pair does, works without it. */
static void set_options(int fd, int keepalive_s, int silence_ms)
{
    const int options[][3] = {
        {IPPROTO_TCP, TCP_NODELAY, 1},
        {IPPROTO_TCP, TCP_NOTSENT_LOWAT, UNSENT_BYTES_MAX},
        {IPPROTO_TCP, TCP_KEEPIDLE, keepalive_s},
        {IPPROTO_TCP, TCP_KEEPINTVL, keepalive_s},
        {IPPROTO_TCP, TCP_USER_TIMEOUT, silence_ms},
        {SOL_SOCKET, SO_KEEPALIVE, 1},
        {SOL_SOCKET, SO_REUSEADDR, 1}, /* a restarting node may need this socket's port */
    };
    for (size_t i = 0; i < sizeof options / sizeof options[0]; i++) {
        (void)setsockopt(fd, options[i][0], options[i][1], &options[i][2], sizeof(int));
    }
}

static void pause_link(struct link *link)
{
    struct link_target *target = link->target;
    target->pause_us = target->pause_us == 0
                           ? NET_RECONNECT_MS * NET_US_PER_MS
                           : net_min(2 * target->pause_us, NET_RECONNECT_MS_MAX * NET_US_PER_MS);
    const uint64_t most_us = target->probe_for != 0 ? PROBE_US : target->pause_us;
    link_set_state(link, LINK_PAUSE, kv_prng_between(&link->set->prng, most_us / 2, most_us));
}

int link_dial(const union names_address *address)
{
    const int fd = net_raise_descriptor(
        socket(address->any.sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    if (fd < 0) {
        return -1;
    }
    set_options(fd, NET_KEEPALIVE_MADE_S, NET_SILENCE_MADE_MS);
    if (connect(fd, &address->any, sizeof *address) != 0 && errno != EINPROGRESS) {
        const int error = errno;
        (void)close(fd);
        errno = error;
        return -1;
    }
    return fd;
}

/* False: errno. */
static bool begin_connect(struct link *link, const union names_address *address)
{
    link->fd = link_dial(address);
    return link->fd >= 0 && link_set_add(link->set, link->fd, LINK_SOCKET_EVENTS, link_id(link));
}

/* The last attempt of a round. A node that accepts connections gains nothing from a relay. */
static bool try_relay(struct link *link)
{
    struct link_target *target = link->target;
    union names_address relay;
    if (target->relaying || target->answered || !link_relay_choose(link, &relay)) {
        return false;
    }
    target->relaying = true;
    if (!begin_connect(link, &relay)) {
        hang_up(link);
        return false;
    }
    link_set_state(link, LINK_CONNECT, link->set->settings.patience_us);
    return true;
}

/* In a first round, a silent host or name server must leave an operation the time for a relay. */
static void leave_time_for_relay(struct link *link)
{
    union names_address relay;
    if (link->target->pause_us == 0 && link_relay_choose(link, &relay)) {
        link_set_state(link, link->state, RELAY_AFTER_US);
    }
}

static void try_next_address(struct link *link)
{
    struct link_target *target = link->target;
    while (target->tried < target->addresses.count) {
        if (begin_connect(link, &target->addresses.at[target->tried++])) {
            const bool hasty = target->pause_us == 0 && target->tried < target->addresses.count;
            link_set_state(link, LINK_CONNECT,
                           hasty ? FIRST_CONNECT_US : link->set->settings.patience_us);
            if (!hasty) {
                leave_time_for_relay(link);
            }
            return;
        }
        target->met_refusal = target->met_refusal || errno == ECONNREFUSED;
        /* Usable addresses are sorted first: a family that this machine lacks is not the reason. */
        target->why = target->tried == 1 ? link_error_text(errno) : target->why;
        hang_up(link);
    }
    if (!try_relay(link)) {
        target->refused = target->met_refusal && !target->answered;
        pause_link(link);
    }
}

void link_fail(struct link *link, const char *why)
{
    if (link->target == NULL) {
        link_close(link);
        return;
    }
    const bool at_relay = link->target->relaying && link->state <= LINK_RELAY;
    if (!(link->target->guessing || at_relay) || link->state == LINK_OPEN) {
        link->target->why = why; /* the operator needs to know why the endpoint fails */
    }
    hang_up(link);
    if (link->state == LINK_OPEN) {
        link_forget_output(link);
        pause_link(link);
        link->target->pause_us = 0; /* no round has failed yet */
        return;
    }
    if (link->output.written > 0) { /* frames had begun to leave before the other side's READY */
        link_forget_output(link);
    }
    try_next_address(link);
}

static void try_guess(struct link *link)
{
    struct link_target *target = link->target;
    target->guess_waits = false;
    target->tried = target->addresses.count;
    if (begin_connect(link, &target->guess)) {
        link_set_state(link, LINK_CONNECT, FIRST_CONNECT_US);
    } else {
        hang_up(link);
        pause_link(link);
    }
}

static void begin_round(struct link *link)
{
    struct link_target *target = link->target;
    /* A guess and the name take turns, so a wrong one cannot keep the other from being tried. */
    target->guessing = target->guess_waits && !target->guessing;
    if (target->guessing) {
        try_guess(link);
        return;
    }
    target->tried = 0;
    target->relaying = false;
    target->answered = false;
    target->met_refusal = false;
    if (names_numeric(&target->endpoint, &target->addresses)) {
        try_next_address(link);
        return;
    }
    link_set_state(link, LINK_NAME, 0); /* the resolver has time-outs of its own */
    leave_time_for_relay(link);
    target->lookup = names_lookup_new(&target->endpoint);
    if (target->lookup == NULL ||
        !link_set_add(link->set, names_lookup_fd(target->lookup), EPOLLIN, link_id(link))) {
        link_fail(link, link_error_text(errno));
    }
}

/* Without an answer the addresses of the last one are tried: a cluster outlives its name server. */
static void on_name(struct link *link)
{
    struct link_target *target = link->target;
    const char *error = names_lookup_answer(target->lookup, &target->addresses);
    target->why = error != NULL ? error : target->why;
    hang_up(link);
    try_next_address(link);
}

struct link *link_connect(struct link_set *set, const struct names_endpoint *endpoint,
                          uint32_t slot)
{
    struct link *link = unused_link(set);
    link->target = kv_alloc(sizeof *link->target);
    *link->target = (struct link_target){.slot = slot, .endpoint = *endpoint};
    link->reader.role = ZMTP_DEALER;
    begin_round(link);
    return link;
}

void link_reassign(struct link *link, const struct names_endpoint *endpoint, uint32_t slot)
{
    link->target->slot = slot;
    link->target->endpoint = *endpoint;
}

void link_allow_relay(struct link *link, kv_node_id node)
{
    const bool is_new = link->target->node.value == 0;
    link->target->node = node;
    if (is_new && link->state == LINK_PAUSE) {
        link->target->pause_us = 0; /* the link's first round continues */
        (void)try_relay(link);
    } else if (is_new && link->state <= LINK_CONNECT) {
        leave_time_for_relay(link);
    }
}

/* The address that worked is tried first: behind a published port it is not the endpoint's. */
void link_redial(struct link *link)
{
    struct link_target *target = link->target;
    target->guess_waits = link->state == LINK_OPEN && !target->relaying &&
                          link_peer_address(link->fd, &target->guess);
    target->guessing = false;
    target->pause_us = 0;
    hang_up(link);
    link_forget_output(link);
    begin_round(link);
}

void link_hurry(struct link *link)
{
    if (link->state == LINK_PAUSE) {
        begin_round(link);
    }
}

void link_guess(struct link *link, const struct link *accepted)
{
    struct link_target *target = link->target;
    struct names_endpoint source;
    struct names_addresses found = {0};
    if (link->state == LINK_OPEN || names_numeric(&target->endpoint, &found) ||
        !names_of_socket(accepted->fd, true /* other_side */, &source)) {
        return;
    }
    source.port = target->endpoint.port;
    if (!names_numeric(&source, &found)) {
        return;
    }
    const bool is_new = memcmp(&target->guess.v6, &found.at[0].v6, sizeof target->guess.v6) != 0;
    target->guess = found.at[0];
    target->guess_waits = true;
    /* Only a new address interrupts an attempt: a slow name server must get to answer. */
    if (is_new && link->state <= LINK_CONNECT) {
        hang_up(link);
        target->guessing = true;
        try_guess(link);
    }
}

/* A new socket has room for the greeting. */
bool link_say_hello(struct link *link)
{
    const kv_slice hello = zmtp_hello(link->reader.role);
    const ssize_t sent =
        link->tls != NULL ? tls_send(link->tls, &(struct iovec){(void *)hello.data, hello.size}, 1)
                          : send(link->fd, hello.data, hello.size, MSG_NOSIGNAL);
    if (sent != (ssize_t)hello.size) {
        link_fail(link, link_error_text(sent < 0 ? errno : ENOBUFS));
        return false;
    }
    link_set_state(link, LINK_HELLO, link->set->settings.patience_us);
    return true;
}

/* False: the link has failed. */
static bool on_connected(struct link *link)
{
    struct link_set *set = link->set;
    const uint64_t id = link_id(link);
    if (link->target != NULL) {
        link->target->refused = false;
        link->target->met_refusal = false;
    }
    if (link->target != NULL && link->target->plain && !set->closed) {
        link->target->plain = !link_say_hello(link); /* a dead address does not use it up */
        return !link->target->plain;
    }
    if (set->keys == NULL) {
        return link_say_hello(link);
    }
    link_set_state(link, LINK_SHAKE, set->settings.patience_us);
    if (link->target != NULL) {
        link_step_tls(link);
    }
    return link_id(link) == id;
}

/* A node's address often fails only briefly, as while DNS caches its previous one. So each relayed
 * connection has a probe: a link that only connects, and that the set itself owns. */
static void begin_probe(const struct link *relayed)
{
    struct link *probe = unused_link(relayed->set);
    probe->target = kv_alloc_zero(1, sizeof *probe->target);
    probe->target->endpoint = relayed->target->endpoint;
    probe->target->probe_for = link_id(relayed);
    pause_link(probe);
}

static void on_probe_dialed(struct link *probe)
{
    struct link *relayed = link_find(probe->set, probe->target->probe_for);
    union names_address address;
    if (!link_peer_address(probe->fd, &address)) {
        link_fail(probe, NULL);
        return;
    }
    link_close(probe);
    if (relayed != NULL) {
        link_fail(relayed, connecting);
        relayed->target->pause_us = NET_RECONNECT_MS * NET_US_PER_MS; /* no haste for a relay now */
        link_hurry(relayed);
    }
}

/* Connecting has ended, well or not. False: the link has failed, or waits for a relay. */
static bool on_dialed(struct link *link)
{
    struct link_target *target = link->target;
    union names_address address;
    int error = 0;
    if (target->probe_for != 0) {
        on_probe_dialed(link);
        return false;
    }
    if (getsockopt(link->fd, SOL_SOCKET, SO_ERROR, &error, &(socklen_t){sizeof error}) == 0 &&
        error != 0) {
        const bool is_own_address = !target->relaying && !target->guessing;
        target->met_refusal = target->met_refusal || (is_own_address && error == ECONNREFUSED);
        link_fail(link, link_error_text(error));
        return false;
    }
    if (!target->relaying) {
        target->answered = target->answered || link_peer_address(link->fd, &address);
        return on_connected(link);
    }
    if (link_relay_send_preface(link->fd, target->node)) {
        link_set_state(link, LINK_RELAY, link->set->settings.patience_us);
    } else {
        link_fail(link, NULL);
    }
    return false;
}

void link_adopt(struct link_set *set, int fd)
{
    if (set->greeting_count >= set->settings.handshakes_max) {
        link_close(TAILQ_FIRST(&set->greeting));
    }
    struct link *link = unused_link(set);
    link->fd = fd;
    link->reader.role = ZMTP_ROUTER;
    set_options(fd, NET_KEEPALIVE_ACCEPTED_S, NET_SILENCE_ACCEPTED_MS);
    if (on_connected(link) && !link_set_add(set, fd, LINK_SOCKET_EVENTS, link_id(link))) {
        link_close(link);
    }
}

/* Without TLS only now may frames leave: libzmq closes a connection on which one comes before its
 * own READY has left. */
void link_on_ready(struct link *link)
{
    KV_ASSERT(link->state == LINK_HELLO);
    link_set_state(link, LINK_OPEN, 0);
    if (link->target != NULL) {
        link->target->pause_us = 0;
        if (link->target->relaying) {
            begin_probe(link);
        }
    } else if (link->set->closed && link->tls == NULL) {
        link_turn_away(link, NULL);
        return;
    }
    link_write_on(link);
}

void link_on_event(struct link *link, uint32_t events)
{
    if (link->state == LINK_NAME) {
        on_name(link);
        return;
    }
    if (link->state == LINK_CONNECT && !on_dialed(link)) {
        return;
    }
    link->hung_up = link->hung_up || (events & (EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0;
    link_take_back(link); /* The epoll reports only the failure of a lent socket. */
    if (link->state == LINK_RELAY && !(link_relay_take_answer(link) && on_connected(link))) {
        return;
    }
    if (link->target == NULL && !link->screened && !link_relay_screen(link)) {
        return;
    }
    if (link->state == LINK_DISMISSED) {
        if (link->hung_up) {
            link_close(link);
        }
        return;
    }
    if (link->input == LINK_INPUT_NONE && (link->hung_up || (events & EPOLLIN) != 0)) {
        link_note_input(link, LINK_INPUT_READY);
    }
    if (link->state != LINK_OPEN && link->tls != NULL) {
        (void)tls_send(link->tls, &(struct iovec){0}, 0); /* the rest of a long handshake */
    } else if (link->state == LINK_OPEN && (link->hung_up || (events & EPOLLOUT) != 0)) {
        link_write_on(link);
    }
}

void link_on_time(struct link *link)
{
    struct link_set *set = link->set;
    if (link->due_us > set->now_us) {
        link_set_wake_at(set, link->due_us);
    } else if (link->state == LINK_PAUSE && link->target->probe_for != 0 &&
               link_find(set, link->target->probe_for) == NULL) {
        link_close(link);
    } else if (link->state == LINK_PAUSE) {
        begin_round(link);
    } else if (link->state == LINK_NAME) {
        link_fail(link, looking_up);
    } else if (link->input == LINK_INPUT_READY) {
        /* This process is the late one: the peer's hello may already have arrived. */
        link_set_wake_at(set, set->now_us + NET_RECONNECT_MS * NET_US_PER_MS);
    } else {
        if (link->state != LINK_DISMISSED) {
            link_report_stranger(link, "did not finish its handshake");
        }
        link_fail(link, link->state == LINK_CONNECT ? "no answer from the host"
                                                    : "connected, but the program does not answer");
    }
}

uint64_t link_id(const struct link *link)
{
    return (uint64_t)link->generation << GENERATION_SHIFT | link->place;
}

struct link *link_of_id(const struct link_set *set, uint64_t id)
{
    const uint32_t place = (uint32_t)id;
    return place < set->link_count && link_id(set->links[place]) == id ? set->links[place] : NULL;
}

struct link *link_find(const struct link_set *set, uint64_t id)
{
    struct link *link = link_of_id(set, id);
    return link != NULL && link->state == LINK_OPEN ? link : NULL;
}

bool link_is_made(const struct link *link, uint32_t *ret_slot)
{
    if (link->target != NULL) {
        *ret_slot = link->target->slot;
    }
    return link->target != NULL;
}

int link_socket(const struct link *link)
{
    return link->fd;
}

void link_trust(struct link *link, bool trusted)
{
    link->trusted = trusted;
}

const char *link_why(const struct link *link)
{
    if (link->state == LINK_OPEN || link->target == NULL) {
        return "";
    }
    if (link->target->relaying && link->target->pause_us == 0 && link->state != LINK_PAUSE) {
        return connecting; /* callers take a refusal for a node that is down */
    }
    if (link->target->why != NULL) {
        return link->target->why;
    }
    return link->state == LINK_NAME ? looking_up : connecting;
}

bool link_has_failed(const struct link *link)
{
    return link->state != LINK_OPEN && link->target != NULL && link->target->why != NULL;
}

bool link_is_refused(const struct link *link)
{
    return link->target->refused;
}
