/* SPDX-License-Identifier: Apache-2.0 */
/* node_mesh: see the header. */
#include "multicast/node/membership/node_mesh.h"

#include "multicast/base/assert.h"

/* The sums of packets lose this part at each tick, so they cover about ten seconds. */
#define DECAY_PARTS 20
#define SIXTEENTHS  16

/* A link is lossy from this share of retransmissions on, unless they are only a few. */
#define LOSSY_PERCENT         2
#define LOSSY_RETRANSMISSIONS 3

/* A longer round trip is taken for a stall. */
#define ROUND_TRIP_US_MAX 5000000

/* A later wall time is ignored, so that no sum overflows. */
#define WALL_US_MAX (UINT64_C(1) << 60)

static bool is_reached(const struct node_mesh_peer *peer)
{
    return peer->echoed_us != 0 && peer->unanswered < NODE_MESH_UNANSWERED_MAX;
}

static void note_trouble(struct node_mesh_peer *peer, enum node_link_state trouble, kv_instant now)
{
    peer->trouble = trouble;
    peer->bad_until = kv_instant_add(now, NODE_MESH_BAD_US);
}

/* ---- Packet loss ---- */

static uint64_t decayed(uint64_t sum, uint64_t added)
{
    return sum - (sum + DECAY_PARTS - 1) / DECAY_PARTS + added * SIXTEENTHS;
}

void node_mesh_count(struct node_mesh *mesh, kv_node_id id, struct node_mesh_traffic traffic,
                     kv_instant now)
{
    struct node_mesh_peer *peer = &mesh->of[id.value];
    if (traffic.packets < peer->counted.packets) {
        peer->counted = (struct node_mesh_traffic){0}; /* the connection is a new one */
    }
    /* The count falls when a retransmission turns out to have been needless. */
    if (traffic.retransmissions < peer->counted.retransmissions) {
        traffic.retransmissions = peer->counted.retransmissions;
    }
    const uint64_t packets = traffic.packets - peer->counted.packets;
    const uint64_t repeated = traffic.retransmissions - peer->counted.retransmissions;
    peer->counted = traffic;
    peer->retransmissions += repeated;
    if (!is_reached(peer) || peer->unanswered > 0) {
        return; /* TCP also retransmits to a host that is down */
    }
    peer->recent.packets = decayed(peer->recent.packets, packets);
    peer->recent.retransmissions = decayed(peer->recent.retransmissions, repeated);
    if (repeated > 0 && peer->recent.packets > 0 &&
        peer->recent.retransmissions >= (uint64_t)LOSSY_RETRANSMISSIONS * SIXTEENTHS &&
        100 * peer->recent.retransmissions >= LOSSY_PERCENT * peer->recent.packets) {
        peer->loss_percent = (uint32_t)(100 * peer->recent.retransmissions / peer->recent.packets);
        note_trouble(peer, NODE_LINK_LOSSY, now);
    }
}

/* ---- Rounds ---- */

uint32_t node_mesh_round_trip_us(const struct node_mesh *mesh, kv_node_id id)
{
    const struct node_mesh_peer *peer = &mesh->of[id.value];
    if (!is_reached(peer) || peer->sample_count < 2) {
        return 0; /* a single sample may include a stall */
    }
    uint32_t least_us = UINT32_MAX;
    for (uint32_t i = 0; i < NODE_MESH_SAMPLES && i < peer->sample_count; i++) {
        least_us = peer->samples_us[i] < least_us ? peer->samples_us[i] : least_us;
    }
    return least_us;
}

/* Return the nearest node that reaches the target, or none. */
static kv_node_id find_relay(const struct node_mesh *mesh, kv_node_id target)
{
    kv_node_id best = KV_NODE_NONE;
    for (kv_node_id id = {1}; id.value <= KV_NODES_MAX; id.value++) {
        const struct node_mesh_peer *peer = &mesh->of[id.value];
        if (is_reached(peer) && wire_node_set_has(&peer->told.reached, target) &&
            (best.value == 0 ||
             node_mesh_round_trip_us(mesh, id) < node_mesh_round_trip_us(mesh, best))) {
            best = id;
        }
    }
    return best;
}

static uint32_t longer(uint32_t a_us, uint32_t b_us)
{
    return a_us > b_us ? a_us : b_us;
}

static void judge_link(struct node_mesh *mesh, kv_node_id id, kv_instant now)
{
    struct node_mesh_peer *peer = &mesh->of[id.value];
    peer->via = peer->unanswered < NODE_MESH_UNANSWERED_MAX ? KV_NODE_NONE : find_relay(mesh, id);
    KV_ASSERT(!kv_node_equal(peer->via, id));
    peer->relayed_ticks = peer->via.value == 0 ? 0 : peer->relayed_ticks + 1;
    if (!is_reached(peer)) {
        return;
    }
    wire_node_set_add(&mesh->own.reached, id);
    if (!kv_instant_reached(peer->bad_until, now)) {
        wire_node_set_add(&mesh->own.bad, id);
    }
    mesh->own.longest_us = longer(mesh->own.longest_us, node_mesh_round_trip_us(mesh, id));
    if (peer->told.longest_us <= ROUND_TRIP_US_MAX) {
        mesh->longest_us = longer(mesh->longest_us, peer->told.longest_us);
    }
}

void node_mesh_begin_round(struct node_mesh *mesh, const struct wire_node_set *peers,
                           kv_instant now)
{
    KV_ASSERT(!wire_node_set_has(peers, mesh->self));
    mesh->pings = true;
    mesh->own = (struct wire_ping){.started_us = mesh->started.us};
    mesh->longest_us = 0;
    for (kv_node_id id = {1}; id.value <= KV_NODES_MAX; id.value++) {
        struct node_mesh_peer *peer = &mesh->of[id.value];
        if (wire_node_set_has(peers, id)) {
            peer->unanswered += peer->unanswered < NODE_MESH_UNANSWERED_MAX;
        } else if (peer->unanswered > 0 || peer->heard_at.us != 0) {
            *peer = (struct node_mesh_peer){0};
        }
    }
    for (kv_node_id id = {1}; id.value <= KV_NODES_MAX; id.value++) {
        if (wire_node_set_has(peers, id)) {
            judge_link(mesh, id, now);
        }
    }
    mesh->longest_us = longer(mesh->longest_us, mesh->own.longest_us);
}

struct wire_ping node_mesh_ping(const struct node_mesh *mesh, kv_node_id id, kv_instant now)
{
    const struct node_mesh_peer *peer = &mesh->of[id.value];
    struct wire_ping ping = mesh->own;
    ping.sent_us = now.us;
    ping.echo_us = peer->told.sent_us;
    ping.held_us = ping.echo_us == 0 ? 0 : now.us - peer->heard_at.us;
    return ping;
}

void node_mesh_on_ping(struct node_mesh *mesh, kv_node_id from, const struct wire_ping *ping,
                       kv_instant now)
{
    struct node_mesh_peer *peer = &mesh->of[from.value];
    if (ping->started_us != peer->told.started_us) {
        /* The peer has restarted, so its silence was no fault of the link. */
        *peer = (struct node_mesh_peer){.unanswered = peer->unanswered,
                                        .counted = peer->counted,
                                        .retransmissions = peer->retransmissions};
    }
    peer->told = *ping;
    peer->passed_at = peer->heard_at.us == 0 ? now : peer->heard_at;
    peer->heard_at = now;
    if (ping->echo_us <= peer->echoed_us || ping->echo_us < mesh->started.us ||
        ping->echo_us > now.us) {
        return;
    }
    if (peer->echoed_us != 0 && !is_reached(peer)) {
        note_trouble(peer, NODE_LINK_UNSTABLE, now);
    }
    /* The extra PINGs of a start wait behind its syncs, so they give no sample. */
    const bool is_extra =
        peer->echoed_us == 0 || ping->echo_us - peer->echoed_us < NODE_MESH_TICK_US * 3 / 4;
    peer->echoed_us = ping->echo_us;
    peer->unanswered = 0;
    const uint64_t passed_us = now.us - ping->echo_us;
    const uint64_t trip_us = passed_us > ping->held_us ? passed_us - ping->held_us : 1;
    if (!is_extra && trip_us <= ROUND_TRIP_US_MAX) {
        peer->samples_us[peer->sample_count++ % NODE_MESH_SAMPLES] = (uint32_t)trip_us;
    }
}

/* ---- Verdicts ---- */

/* Return the earliest time at which the peer can have sent its last PING. Without an echo the delay
 * counts as 0, since a clock that seems slow does less harm than one that seems fast. */
static uint64_t earliest_sending_us(const struct node_mesh *mesh, const struct node_mesh_peer *peer)
{
    const struct wire_ping *ping = &peer->told;
    const uint64_t heard_us = peer->heard_at.us;
    const bool has_echo = ping->echo_us >= mesh->started.us && ping->echo_us <= heard_us &&
                          ping->held_us <= heard_us - ping->echo_us;
    return has_echo ? ping->echo_us + ping->held_us : heard_us;
}

bool node_mesh_reading(const struct node_mesh *mesh, kv_node_id id, struct node_reading *ret)
{
    const struct node_mesh_peer *peer = &mesh->of[id.value];
    if (peer->told.wall_us == 0 || peer->told.wall_us >= WALL_US_MAX) {
        return false;
    }
    const int64_t wall_us = (int64_t)peer->told.wall_us;
    *ret = (struct node_reading){.least_us = wall_us - (int64_t)peer->heard_at.us,
                                 .most_us = wall_us - (int64_t)earliest_sending_us(mesh, peer)};
    return true;
}

enum node_link_state node_mesh_state(const struct node_mesh *mesh, kv_node_id id)
{
    const struct node_mesh_peer *peer = &mesh->of[id.value];
    if (wire_node_set_has(&mesh->own.bad, id)) {
        return peer->trouble == NODE_LINK_LOSSY ? NODE_LINK_LOSSY : NODE_LINK_UNSTABLE;
    }
    if (wire_node_set_has(&mesh->own.reached, id)) {
        return NODE_LINK_GOOD;
    }
    if (peer->relayed_ticks >= NODE_MESH_RELAYED_TICKS) {
        return NODE_LINK_RELAYED;
    }
    return peer->unanswered < NODE_MESH_UNANSWERED_MAX ? NODE_LINK_UNKNOWN : NODE_LINK_DOWN;
}

const char *node_link_state_name(enum node_link_state state)
{
    static const char *const names[] = {
#define X(NAME, name) name,
        NODE_LINK_STATE_MAP(X)
#undef X
    };
    return names[state];
}

/* Return what a node has last said about its links, or NULL if it is not reached. */
static const struct wire_ping *report_of(const struct node_mesh *mesh, kv_node_id node)
{
    if (kv_node_equal(node, mesh->self)) {
        return &mesh->own;
    }
    return wire_node_set_has(&mesh->own.reached, node) ? &mesh->of[node.value].told : NULL;
}

/* A node that only others reach may be saturated in their eyes. It counts as busy, so that this
 * node does not hand back the groups that they spread. */
struct wire_load node_mesh_load(const struct node_mesh *mesh, kv_node_id node)
{
    const struct wire_ping *report = report_of(mesh, node);
    const bool is_relayed = mesh->of[node.value].via.value != 0;
    return report != NULL ? report->load
                          : (struct wire_load){.busy = is_relayed ? WIRE_BUSY_MAX : 0};
}

enum wire_hindrance node_mesh_hindrance(const struct node_mesh *mesh,
                                        const struct wire_node_set *peers)
{
    enum wire_hindrance gravest = mesh->own.hindrance;
    for (kv_node_id id = {1}; id.value <= KV_NODES_MAX; id.value++) {
        const struct wire_ping *report = report_of(mesh, id);
        const enum wire_hindrance told =
            report == NULL ? WIRE_HINDRANCE_UNHEALTHY : report->hindrance;
        if (wire_node_set_has(peers, id) && told > gravest) {
            gravest = told;
        }
    }
    return gravest;
}

/* One node's view would not do: if its own network is at fault, all its peers look unwell. */
bool node_mesh_is_well(const struct node_mesh *mesh, kv_node_id node)
{
    const struct wire_ping *its = report_of(mesh, node);
    uint32_t reporters = 0;
    uint32_t complaints = 0;
    if (!mesh->pings || its == NULL) {
        return !mesh->pings;
    }
    for (kv_node_id id = {1}; id.value <= KV_NODES_MAX; id.value++) {
        const struct wire_ping *other = kv_node_equal(id, node) ? NULL : report_of(mesh, id);
        if (other != NULL) {
            reporters++;
            complaints += !wire_node_set_has(&other->reached, node) ||
                          wire_node_set_has(&other->bad, node) || wire_node_set_has(&its->bad, id);
        }
    }
    return 2 * complaints <= reporters;
}
