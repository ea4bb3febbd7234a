/* SPDX-License-Identifier: Apache-2.0 */
/* node_links: see the header. */
#include "multicast/node/membership/node_links.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "multicast/base/note.h"
#include "multicast/file/file_stamp.h"
#include "multicast/file/resources.h"
#include "multicast/net/listen_choice.h"
#include "multicast/net/net_threads.h"
#include "multicast/node/membership/membership_internal.h"

/* A replica that catches up gets no more while so much waits for its node. With one more burst
 * that stays below NET_FULL_BYTES, so the other groups' entries still pass. */
#define CROWDED_BYTES (NET_FULL_BYTES * 3 / 8)

/* A node that has started waits this long to be reached, which is longer than name servers usually
 * cache. */
#define AWAITED_US UINT64_C(120000000)

/* The file of faults has room for a line for each peer of the largest cluster. */
#define FAULTS_BYTES_MAX (32 * 1024)

static bool is_peer(const struct node *node, uint16_t id)
{
    return node->has_link[id] && id != node->self.value;
}

static bool is_in(const struct node *node, uint16_t id)
{
    return !wire_directory_is_away(&node->membership->directory.copy, (kv_node_id){id});
}

enum status node_links_set(struct node *node, kv_node_id peer, const char *endpoint)
{
    struct node_links *links = &node->membership->links;
    struct node_link *link = &links->of[peer.value];
    enum status status = STATUS_OK;
    if (endpoint[0] == '\0') {
        net_server_disconnect(node->net, peer);
    } else if (!kv_node_equal(peer, node->self) && strcmp(link->endpoint, endpoint) != 0) {
        status = net_server_connect(node->net, peer, endpoint);
    }
    if (status == STATUS_OK) {
        snprintf(link->endpoint, sizeof link->endpoint, "%s", endpoint);
        node->has_link[peer.value] = endpoint[0] != '\0';
        links->last = peer.value > links->last ? peer.value : links->last;
    }
    return status;
}

/* Return the endpoint of a node on another host, or "". */
static const char *other_host(const struct node_config *config, const char *own)
{
    struct names_endpoint here, there;
    for (uint32_t i = 0; i < config->node_count && names_parse(own, &here); i++) {
        if (names_parse(config->nodes[i].endpoint, &there) && strcmp(here.host, there.host) != 0) {
            return config->nodes[i].endpoint;
        }
    }
    return "";
}

/* The nodes whose endpoints have this one's host share its cores. */
static uint32_t io_threads_of(const struct node_settings *settings, const char *own)
{
    const struct node_config *config = settings->config;
    struct names_endpoint here, there;
    uint32_t count = 0;
    if (settings->io_threads != PUMP_THREADS_AUTO) {
        return settings->io_threads;
    }
    for (uint32_t i = 0; i < config->node_count && names_parse(own, &here); i++) {
        count +=
            names_parse(config->nodes[i].endpoint, &there) && strcmp(here.host, there.host) == 0;
    }
    return pump_threads_for(resources_cores() / (count == 0 ? 1 : count));
}

enum status node_links_open(struct node *node, struct node_error *error)
{
    const struct node_config_node *self = node_config_find(node->settings.config, node->self);
    const struct listen_choice choice =
        listen_choose(node_config_listen(self), self->endpoint,
                      other_host(node->settings.config, self->endpoint));
    if (choice.is_hidden) {
        node_complain(node, NODE_WARN,
                      "%s is a loopback address on this machine, so the other nodes cannot reach "
                      "this one; correct /etc/hosts, or set 'listen: tcp://*%s'",
                      choice.endpoint, strrchr(choice.endpoint, ':'));
    }
    const struct net_settings settings = {.listen = choice.endpoint,
                                          .transport = node->settings.transport,
                                          .refusal = node_guard_refusal,
                                          .refusal_context = node,
                                          .report = node->settings.report,
                                          .report_context = node->settings.report_context};
    const char *why = NULL;
    enum status status = net_server_open(&settings, &node->net, &why);
    if (status != STATUS_OK && errno == EADDRNOTAVAIL) {
        snprintf(error->text, sizeof error->text,
                 "cannot listen on %.200s: %s; 'listen: tcp://*%s' listens on all interfaces",
                 settings.listen, why, strrchr(settings.listen, ':'));
    } else if (status != STATUS_OK) {
        snprintf(error->text, sizeof error->text, "cannot listen on %.200s: %s", settings.listen,
                 why);
    } else {
        net_server_start_threads(node->net, io_threads_of(&node->settings, self->endpoint));
    }
    if (status == STATUS_OK && node->settings.relays) {
        net_server_relay(node->net, node->self);
    }
    for (uint32_t i = 0; i < node->config->node_count && status == STATUS_OK; i++) {
        /* The cluster file may know of a move that the cluster map does not. If the file is wrong,
         * that node says so [N3]. */
        const struct node_config_node *peer =
            node_config_find(node->settings.config, node->config->nodes[i].node);
        peer = peer != NULL ? peer : &node->config->nodes[i];
        status = node_links_set(node, peer->node, peer->endpoint);
        if (status != STATUS_OK) {
            snprintf(error->text, sizeof error->text, "cannot connect to %s", peer->endpoint);
        }
    }
    node->membership->links.file = *node->settings.config;
    return status;
}

static void follow_endpoints(struct node *node, const struct node_config *file)
{
    for (uint32_t i = 0; i < file->node_count; i++) {
        const struct node_config_node *now = &file->nodes[i];
        const struct node_config_node *before =
            node_config_find(&node->membership->links.file, now->node);
        if (is_peer(node, now->node.value) &&
            (before == NULL || strcmp(before->endpoint, now->endpoint) != 0) &&
            node_links_set(node, now->node, now->endpoint) == STATUS_OK) {
            node_report(node, "the cluster file changed: node %u is now at %s",
                        (unsigned)now->node.value, now->endpoint);
        }
    }
}

static void read_file(struct node *node)
{
    struct node_config *file = kv_alloc(sizeof *file);
    struct node_config_error error;
    if (node_config_read(node->settings.config_path, file, &error) != STATUS_OK) {
        node_complain(node, NODE_WARN, "%s; keeping the previous settings", error.text);
    } else if (strcmp(file->name, node->config->name) == 0) {
        follow_endpoints(node, file);
        node->membership->links.file = *file;
        if (file->warning[0] != '\0') {
            node_complain(node, NODE_WARN, "%s", file->warning);
        }
    }
    kv_free(file);
}

static void read_faults(struct node *node)
{
    struct net_fault faults[KV_NODES_MAX + 1];
    struct kv_buffer text = {0};
    if (file_load(NULL, node->settings.faults_path, FAULTS_BYTES_MAX, &text, NULL) != STATUS_OK) {
        kv_buffer_clear(&text); /* no file, no faults */
    }
    kv_buffer_append(&text, "", 1);
    const bool sound = net_faults_parse((const char *)text.data, faults);
    for (uint16_t id = 0; id <= KV_NODES_MAX && sound; id++) {
        net_server_fault(node->net, (kv_node_id){id}, faults[id]);
    }
    node_report(node, "injected link faults in %s: %s", node->settings.faults_path,
                sound ? "applied" : "invalid");
    kv_buffer_close(&text);
}

static void step_members(struct node *node, kv_node_id peer, struct net_flow flow)
{
    const struct node_link *link = &node->membership->links.of[peer.value];
    const struct raft_link told = {.full = link->full,
                                   .crowded = link->crowded,
                                   .behind = flow.behind,
                                   .arriving = flow.arriving,
                                   .passed_at =
                                       node->membership->pings.mesh.of[peer.value].passed_at};
    for (uint32_t i = 0; i < node->member_count; i++) {
        (void)node_step_raft(
            node, &node->members[i],
            (struct raft_event){.kind = RAFT_EVENT_LINK, .node = peer, .link = told});
    }
}

/* A lasting condition is repeated at each tick, because a replica that has just begun to lead does
 * not know it. */
static void tell_members(struct node *node, kv_node_id peer, size_t backlog, bool with_flows)
{
    struct node_link *link = &node->membership->links.of[peer.value];
    const bool full = backlog > NET_FULL_BYTES;
    const bool crowded = link->crowded && backlog >= CROWDED_BYTES;
    const struct net_flow flow =
        with_flows ? net_server_flow(node->net, peer) : (struct net_flow){0};
    if (with_flows) {
        node_outbox_note_flow(&node->outbox, peer, flow.behind);
    }
    if (full == link->full && crowded == link->crowded && !(with_flows && (full || crowded)) &&
        !flow.behind && !flow.arriving) {
        return;
    }
    link->full = full;
    link->crowded = crowded;
    step_members(node, peer, flow);
}

void node_links_note_crowds(struct node *node)
{
    for (uint16_t id = 1; id <= node->membership->links.last; id++) {
        struct node_link *link = &node->membership->links.of[id];
        if (is_peer(node, id) && !link->crowded &&
            net_server_backlog(node->net, (kv_node_id){id}) >= CROWDED_BYTES) {
            link->crowded = true;
            step_members(node, (kv_node_id){id}, (struct net_flow){0});
        }
    }
}

void node_links_follow_backlogs(struct node *node)
{
    const struct node_links *links = &node->membership->links;
    for (kv_node_id id = {1}; id.value <= links->last; id.value++) {
        if (!is_peer(node, id.value)) {
            continue;
        }
        const struct node_link *link = &links->of[id.value];
        const size_t backlog = net_server_backlog(node->net, id);
        if (backlog > NET_FULL_BYTES || link->full || link->crowded) {
            tell_members(node, id, backlog, /* with_flows */ false);
        }
    }
}

void node_links_tick(struct node *node)
{
    for (kv_node_id id = {1}; id.value <= node->membership->links.last; id.value++) {
        if (is_peer(node, id.value)) {
            tell_members(node, id, net_server_backlog(node->net, id), /* with_flows */ true);
        }
    }
}

void node_links_check_leaders(struct node *node)
{
    for (uint32_t i = 0; i < node->member_count; i++) {
        struct node_member *member = &node->members[i];
        const kv_node_id leader = raft_leader(order_raft(member->order));
        if (leader.value != 0 && is_peer(node, leader.value) &&
            net_server_is_gone(node->net, leader)) {
            (void)node_step_raft(node, member,
                                 (struct raft_event){.kind = RAFT_EVENT_GONE, .node = leader});
        }
    }
}

void node_links_on_frame(struct node *node, kv_node_id from)
{
    node->membership->links.of[from.value].heard = true;
}

void node_links_read_files(struct node *node)
{
    struct node_links *links = &node->membership->links;
    if (file_has_changed(node->settings.config_path, &links->file_stamp)) {
        read_file(node);
    }
    if (file_has_changed(node->settings.faults_path, &links->faults_stamp)) {
        read_faults(node);
    }
}

/* A wildcard endpoint is one of this machine, so use the address at which the client has just
 * reached this node. */
static const char *reachable_form(struct node *node, struct node_link *link)
{
    struct names_endpoint given;
    struct names_endpoint reached;
    if (!names_parse(link->endpoint, &given) || !names_is_wildcard(&given) ||
        !net_server_reached_at(node->net, &reached)) {
        return link->endpoint;
    }
    reached.port = given.port != 0 ? given.port : reached.port;
    names_format(&reached, link->welcomed);
    return link->welcomed;
}

uint32_t node_links_welcome(struct node *node, struct wire_node ret[KV_NODES_MAX])
{
    uint32_t count = 0;
    for (uint16_t id = 1; id <= node->membership->links.last; id++) {
        struct node_link *link = &node->membership->links.of[id];
        if (link->endpoint[0] != '\0' && is_in(node, id)) {
            ret[count++] = (struct wire_node){{id}, kv_slice_of_text(reachable_form(node, link))};
        }
    }
    return count;
}

static const char *why_down(const struct node *node, uint16_t id)
{
    return is_peer(node, id) && is_in(node, id) ? net_server_why(node->net, (kv_node_id){id}) : "";
}

/* Return whether a peer is connected, or another node reaches it. */
static bool is_running(const struct node *node, kv_node_id peer)
{
    const struct node_mesh *mesh = &node->membership->pings.mesh;
    for (uint16_t id = 1; id <= node->membership->links.last; id++) {
        const kv_instant stale_at = kv_instant_add(
            mesh->of[id].heard_at, (uint64_t)NODE_MESH_UNANSWERED_MAX * NODE_MESH_TICK_US);
        if (wire_node_set_has(&mesh->of[id].told.reached, peer) &&
            !kv_instant_reached(stale_at, node->now)) {
            return true;
        }
    }
    return why_down(node, peer.value)[0] == '\0' && net_server_quality(node->net, peer).packets > 0;
}

kv_node_id node_links_awaited(const struct node *node)
{
    const struct node_mesh *mesh = &node->membership->pings.mesh;
    /* Without PINGs, two followers may have nothing to say to each other. */
    if (!mesh->pings || kv_instant_reached(kv_instant_add(mesh->started, AWAITED_US), node->now)) {
        return KV_NODE_NONE;
    }
    for (uint32_t i = 0; i < node->member_count; i++) {
        const struct wire_config *voters =
            &node->membership->directory.copy.wanted.voters[node->members[i].group.value];
        for (uint32_t m = 0; m < voters->count; m++) {
            const kv_node_id peer = voters->members[m].node;
            if (is_peer(node, peer.value) && !node->membership->links.of[peer.value].heard &&
                is_running(node, peer)) {
                return peer;
            }
        }
    }
    return KV_NODE_NONE;
}

uint32_t node_links_down(const struct node *node)
{
    uint32_t count = 0;
    for (uint16_t id = 1; id <= node->membership->links.last; id++) {
        count += why_down(node, id)[0] != '\0';
    }
    return count;
}

void node_links_notes(const struct node *node, struct kv_buffer *ret)
{
    for (uint16_t id = 1; id <= node->membership->links.last; id++) {
        const char *why = why_down(node, id);
        if (why[0] != '\0') {
            node_note(ret, NOTE_LINK "=%s: %s", (unsigned)id,
                      node->membership->links.of[id].endpoint, why);
        }
    }
}

const struct node_config *node_file_in_force(const struct node *node)
{
    return &node->membership->links.file;
}
