/* SPDX-License-Identifier: Apache-2.0 */
/* service_crash: a service of kind crash is a cluster with all groups on all of its nodes. A
 * replica is replaced through the cluster map: one node is added, and then one is removed [DP6;
 * docs/internals/protocol/elastic.md]. */
#include "client/lib/admin/kv_directory.h"
#include "client/kvctl/service/service.h"
#include "client/survey/recovery.h"
#include "multicast/base/address.h"

#define STATUS_MS 1000

/* Entries of a group that a node may be behind and still serve: about a second of a busy one. */
#define LAG_MAX 65536

struct cluster {
    kv_client *client;
    struct wire_directory directory, copy;
};

static const char *address_of(const struct cluster *cluster, uint32_t id)
{
    return cluster->directory.wanted.nodes[id].endpoint + strlen("tcp://");
}

/* Merge the copies of the cluster map from all nodes, which the client asks in turn. */
static bool read_directory(struct service *service, struct cluster *cluster)
{
    for (uint32_t i = 0; i <= service->count; i++) {
        if (kv_directory_get(cluster->client, &cluster->copy) != KV_OK) {
            return service_fail(service, KVCTL_EXIT_UNAVAILABLE,
                                "%s; 'kvctl service deploy' starts stopped replicas",
                                kv_client_error(cluster->client));
        }
        if (cluster->directory.founded == 0) {
            cluster->directory = cluster->copy;
        }
        (void)wire_directory_merge(&cluster->directory, &cluster->copy);
    }
    return true;
}

static void close_cluster(struct cluster *cluster)
{
    kv_client_close(&cluster->client);
    kv_free(cluster);
}

static struct cluster *open_cluster(struct service *service)
{
    struct cluster *cluster = kv_alloc_zero(1, sizeof *cluster);
    if (!service_connect(service, &cluster->client) || !read_directory(service, cluster)) {
        close_cluster(cluster);
        return NULL;
    }
    return cluster;
}

static bool want(struct service *service, struct cluster *cluster)
{
    cluster->directory.wanted.version++;
    const kv_status status = kv_directory_set(cluster->client, &cluster->directory);
    if (status != KV_OK) {
        return service_fail(
            service, status == KV_MISMATCH ? KVCTL_EXIT_CONDITION : KVCTL_EXIT_UNAVAILABLE,
            "%s; run the command again",
            status == KV_MISMATCH ? "another change came first" : kv_client_error(cluster->client));
    }
    return true;
}

static struct service_replica replica_of(const struct service *service, const char *address,
                                         uint32_t id)
{
    struct service_replica replica = {.id = id};
    snprintf(replica.name, sizeof replica.name, "node-%u", id);
    snprintf(replica.address, sizeof replica.address, "%.*s", BFT_ADDRESS_BYTES - 1, address);
    const uint64_t born_s = service_written_s(service, replica.name);
    for (uint32_t i = 0; i < 2 * service->place_count; i++) {
        if (strcmp(service->places[i / 2].addresses[i % 2], address) == 0) {
            replica = service_replica_at(&service->places[i / 2], i % 2, id);
        }
    }
    replica.born_s = born_s != 0 ? born_s : service_written_s(service, "promise");
    return replica;
}

static void judge(struct service_replica *replica, const kv_cluster_status *status,
                  const uint64_t *commits)
{
    uint32_t voting = 0;
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        if (member.node == replica->id) {
            const uint64_t lag =
                commits[member.group] > member.applied ? commits[member.group] - member.applied : 0;
            replica->answers = true;
            if (member.group == 0) {
                replica->term = member.term;
            }
            if (lag > replica->lag) {
                replica->lag = lag;
            }
            const bool votes =
                strcmp(member.role, "leader") == 0 || strcmp(member.role, "follower") == 0;
            if (votes && member.leader != 0) {
                voting++;
            }
        }
    }
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        if (kv_cluster_status_node(status, i).node == replica->id) {
            replica->recovers = recovery_of(status, i).groups.bits != 0;
        }
    }
    replica->serves = voting > kv_cluster_status_partitions(status) && replica->lag <= LAG_MAX &&
                      !replica->recovers;
}

static void fill_view(struct service *service, const struct cluster *cluster,
                      const kv_cluster_status *status)
{
    const struct wire_wanted *wanted = &cluster->directory.wanted;
    struct service_view *view = &service->view;
    uint64_t commits[KV_GROUPS_MAX] = {0};
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        if (member.commit > commits[member.group]) {
            commits[member.group] = member.commit;
        }
    }
    *view = (struct service_view){0};
    for (uint16_t id = 1; id <= KV_NODES_MAX; id++) {
        const enum wire_node_state state = wanted->nodes[id].state;
        if (state != WIRE_NODE_NONE) {
            view->epoch = id;
        }
        view->changing = view->changing || state == WIRE_NODE_LEAVING;
        if (state == WIRE_NODE_IN || state == WIRE_NODE_LEAVING) {
            view->kept[view->kept_count++] = id;
        }
        if (wire_config_find(&wanted->voters[0], (kv_node_id){id}) != NULL &&
            view->count < BFT_REPLICAS_MAX) {
            view->replicas[view->count] = replica_of(service, address_of(cluster, id), id);
            judge(&view->replicas[view->count++], status, commits);
        }
    }
    view->confirmed = 2 * service_serving(service) > view->count;
}

static bool look(struct service *service)
{
    struct cluster *cluster = open_cluster(service);
    kv_cluster_status *status = NULL;
    service->view.confirmed = false;
    for (uint32_t i = 0; i < service->view.count; i++) {
        service->view.replicas[i].answers = service->view.replicas[i].serves = false;
    }
    if (cluster == NULL) {
        return false;
    }
    if (kv_cluster_status_get(cluster->client, STATUS_MS, &status) == KV_OK) {
        fill_view(service, cluster, status);
    }
    kv_cluster_status_free(status);
    close_cluster(cluster);
    if (!service->view.confirmed) {
        return service_fail(service, KVCTL_EXIT_UNAVAILABLE,
                            "a majority of the replicas of %s is not serving; 'kvctl service "
                            "deploy' starts stopped replicas",
                            service->name);
    }
    return true;
}

/* Start a node. Without `joins` it bootstraps the cluster. */
static bool start(struct service *service, const struct service_replica *replica, const char *joins)
{
    const char *programs = service->programs.text;
    struct kv_buffer script = {0};
    char name[BFT_NAME_BYTES];
    snprintf(name, sizeof name, "node-%u", replica->id);
    if (!service_write(service, name, kv_slice_of_text(replica->name))) {
        return false;
    }
    service_say(&script, "member %u\nstop", replica->id);
    if (!service_put_file(service, &script, "data/" KVCTL_FILE_NAME,
                          service_path(service, KVCTL_FILE_NAME).text) ||
        !service_certify(service, &script, replica->id, NULL)) {
        return false;
    }
    if (joins == NULL && service->count == 1) {
        service_say(&script, "../bin/%s/kvd init data/store >/dev/null", programs);
    }
    service_say(&script, "command_of %s kvd --node %u --dir data/store --%s '%s' --security %s \\",
                programs, replica->id, joins != NULL ? "join" : "config",
                joins != NULL ? joins : "data/" KVCTL_FILE_NAME,
                service->secure ? "keys --identity data/key.pem" : "none");
    service_say(&script,
                service->procedures.text[0] != '\0' ? "--procedures ../bin/%s/procedures\nstart"
                                                    : "\nstart",
                programs);
    return service_run(service, replica->place, &script, NULL);
}

static bool found(struct service *service)
{
    bool good = true;
    service->view.count = service->count;
    for (uint32_t i = 0; good && i < service->count; i++) {
        service->view.replicas[i] = service_replica_at(&service->places[i], 0, i + 1);
        good = start(service, &service->view.replicas[i], NULL);
    }
    return good;
}

/* Return true if an interrupted change has added this node, and no group wants it. */
static bool is_idle(const struct service *service, const struct cluster *cluster, uint16_t id)
{
    const struct wire_wanted *wanted = &cluster->directory.wanted;
    bool idle = wanted->nodes[id].state == WIRE_NODE_IN &&
                replica_of(service, address_of(cluster, id), id).place != NULL;
    for (uint32_t g = 0; idle && g < wanted->group_count; g++) {
        idle = wire_config_find(&wanted->voters[g], (kv_node_id){id}) == NULL;
    }
    return idle;
}

static bool add_node(struct service *service, struct cluster *cluster, struct service_replica *next)
{
    for (uint16_t id = 1; id <= KV_NODES_MAX; id++) {
        if (is_idle(service, cluster, id) && strcmp(address_of(cluster, id), next->address) == 0) {
            next->id = id;
            return true;
        }
    }
    if (next->id > KV_NODES_MAX) {
        return service_fail(service, KVCTL_EXIT_LIMIT,
                            "all %d node ids are used; move to a new cluster with 'kvctl backup'",
                            KV_NODES_MAX);
    }
    struct wire_directory_node *node = &cluster->directory.wanted.nodes[next->id];
    if (node->state != WIRE_NODE_NONE) {
        return service_fail(service, KVCTL_EXIT_CONDITION,
                            "another change came first; run the command again");
    }
    node->state = WIRE_NODE_IN;
    (void)kv_address_with_scheme(kv_slice_of_text(next->address), node->endpoint,
                                 sizeof node->endpoint);
    return want(service, cluster) && read_directory(service, cluster);
}

static bool is_up(struct cluster *cluster, uint32_t id)
{
    kv_cluster_status *status = NULL;
    const bool up = kv_cluster_status_of_node(cluster->client, id, STATUS_MS, &status) == KV_OK;
    kv_cluster_status_free(status);
    return up;
}

static bool change(struct service *service, uint32_t slot, struct service_replica *next)
{
    const uint64_t until_us = service_deadline(service, SERVICE_LEARN_MS);
    const kv_node_id old = {(uint16_t)service->view.replicas[slot].id};
    const char *joins = service->endpoints;
    struct cluster *cluster = open_cluster(service);
    if (cluster == NULL) {
        return false;
    }
    struct wire_wanted *wanted = &cluster->directory.wanted;
    for (uint32_t i = 0; i < service->view.count; i++) {
        const struct service_replica *other = &service->view.replicas[i];
        if (other->serves && other->place != NULL) {
            joins = other->address;
        }
    }
    bool good = add_node(service, cluster, next) && start(service, next, joins);
    while (good && !is_up(cluster, next->id)) {
        good = service_do(service, next->place, "check %u", next->id) &&
               service_wait(service, until_us, next->name, SERVICE_NOT_LEARNT) &&
               read_directory(service, cluster);
    }
    for (uint32_t g = 0; g < wanted->group_count; g++) {
        for (uint32_t i = 0; i < wanted->voters[g].count; i++) {
            kv_node_id *node = &wanted->voters[g].members[i].node;
            if (kv_node_equal(*node, old)) {
                node->value = (uint16_t)next->id;
            }
        }
    }
    wanted->nodes[old.value].state = WIRE_NODE_LEAVING;
    good = good && want(service, cluster);
    while (good && wanted->nodes[old.value].state != WIRE_NODE_OUT) {
        (void)read_directory(service, cluster); /* nodes may be away for a while */
        good = service_wait(service, until_us, next->name, SERVICE_NOT_LEARNT);
    }
    close_cluster(cluster);
    return good;
}

/* An idle node would hold up the feature level. */
static bool keep(struct service *service)
{
    bool any = false;
    if (service->view.kept_count == service->view.count) {
        return true;
    }
    struct cluster *cluster = open_cluster(service);
    if (cluster == NULL) {
        return false;
    }
    for (uint16_t id = 1; id <= KV_NODES_MAX; id++) {
        if (is_idle(service, cluster, id)) {
            cluster->directory.wanted.nodes[id].state = WIRE_NODE_LEAVING;
            any = true;
        }
    }
    const bool good = !any || want(service, cluster);
    close_cluster(cluster);
    return good;
}

static bool runs(struct service *service)
{
    kv_client *client = NULL;
    kv_cluster_status *status = NULL;
    const bool answers = service_connect(service, &client) &&
                         kv_cluster_status_get(client, STATUS_MS, &status) == KV_OK &&
                         strcmp(kv_cluster_status_name(status), service->name) == 0;
    kv_cluster_status_free(status);
    kv_client_close(&client);
    return answers;
}

const struct service_way service_crash_way = {found, look, change, keep, runs};
