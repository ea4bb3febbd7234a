/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_wait: opening the directory of a local cluster, its lock, starting nodes and waiting
 * until they serve. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kvctl/local/cluster.h"
#include "client/kvctl/health/health.h"
#include "client/kvctl/cli/advice.h"
#include "client/kvctl/cli/target.h"
#include "client/lib/admin/kv_inspect.h"
#include "multicast/base/note.h"
#include "multicast/config/node_init.h"
#include "multicast/wire/directory_file.h"

/* How long the nodes have for one answer, and the pause between two questions: a new cluster is
 * up within some hundred ms. */
#define ASK_TIMEOUT_MS 250
#define ASK_PAUSE_MS   20

/* A running node has this long to say whether it can serve this version of kvctl. */
#define VERSION_MS 2000

/* For so long a start waits for all members, so that a status right behind it is 0; then a cluster that serves is enough. */
#define SETTLE_MS 5000

struct kvctl_cluster *kvctl_cluster_new(const struct kvctl_command *command,
                                        const struct kvctl_options *options)
{
    struct kvctl_cluster *cluster = kv_alloc_zero(1, sizeof(*cluster));
    cluster->began_us = kv_now_us();
    cluster->command = command;
    cluster->options = options;
    cluster->local.lock = -1;
    return cluster;
}

void kvctl_cluster_close(struct kvctl_cluster *cluster)
{
    kvctl_cluster_unlock(cluster);
    if (cluster->hidden_identity != NULL) { /* the prompt runs further commands in this process */
        (void)setenv("KV_IDENTITY", cluster->hidden_identity, 1);
        free(cluster->hidden_identity);
    }
    kv_free(cluster);
}

const char *kvctl_cluster_path(const struct kvctl_options *options)
{
    const char *variable = getenv("KV_CLUSTER");
    return options->directory != NULL                ? options->directory
           : variable != NULL && variable[0] != '\0' ? variable
                                                     : KV_ENDPOINTS_DEFAULT_PATH;
}

enum kvctl_exit kvctl_cluster_open(struct kvctl_cluster *cluster, bool required)
{
    const struct kvctl_options *options = cluster->options;
    const struct file_path given = kvctl_directory_of(kvctl_cluster_path(options));
    const char *directory = given.text;
    char path[PATH_MAX];
    struct node_config_error error;
    struct file_error failure;
    if (!required && file_create_directory(directory, 0755, &failure) != STATUS_OK) {
        return kvctl_fail(options, KVCTL_EXIT_FAILURE, "%s: %s", cluster->command->name,
                          failure.text);
    }
    char *absolute = realpath(directory, NULL);
    const bool fits = absolute != NULL && strlen(absolute) < sizeof(cluster->local.directory);
    snprintf(cluster->local.directory, sizeof(cluster->local.directory), "%s",
             fits ? absolute : "");
    free(absolute);
    snprintf(path, sizeof(path), "%s/" KVCTL_FILE_NAME, cluster->local.directory);
    if (fits && access(path, F_OK) == 0) {
        return node_config_read(path, &cluster->file, &error) == STATUS_OK
                   ? KVCTL_EXIT_OK
                   : kvctl_fail(options, KVCTL_EXIT_FAILURE, "%s", error.text);
    }
    if (required || !fits) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%s: there is no cluster in %s; give --dir DIR, or create one with "
                          "'kvctl cluster start --dir DIR'",
                          cluster->command->name, directory);
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_cluster_lock(struct kvctl_cluster *cluster)
{
    struct kvctl_local *local = &cluster->local;
    local->lock = open(local->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    while (local->lock >= 0 && flock(local->lock, LOCK_EX) != 0) {
        if (errno != EINTR || kvctl_interrupted()) {
            kvctl_cluster_unlock(cluster);
        }
    }
    if (kvctl_interrupted()) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_INTERRUPTED, "%s: interrupted",
                          cluster->command->name);
    }
    if (local->lock < 0) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: cannot lock %s: %s",
                          cluster->command->name, local->directory,
                          file_explain(local->directory, errno).text);
    }
    return KVCTL_EXIT_OK;
}

void kvctl_cluster_unlock(struct kvctl_cluster *cluster)
{
    if (cluster->local.lock >= 0) {
        close(cluster->local.lock);
        cluster->local.lock = -1;
    }
}

enum kvctl_exit kvctl_cluster_find_kvd(struct kvctl_cluster *cluster)
{
    char error[PATH_MAX + 256];
    return cluster->local.kvd[0] != '\0' ||
                   kvctl_find_kvd(&cluster->local, cluster->options->kvd, error, sizeof(error))
               ? KVCTL_EXIT_OK
               : kvctl_fail(cluster->options, KVCTL_EXIT_USAGE, "%s: %s", cluster->command->name,
                            error);
}

enum kvctl_exit kvctl_cluster_start_node(struct kvctl_cluster *cluster, uint32_t place)
{
    char error[PATH_MAX + 256];
    struct kvctl_local *local = &cluster->local;
    const uint32_t node = cluster->file.nodes[place].node.value;
    const enum kvctl_exit code = kvctl_cluster_find_kvd(cluster);
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    cluster->pids[place] =
        kvctl_process_start(local, node, &cluster->logs[place], error, sizeof(error));
    return cluster->pids[place] != 0 ? KVCTL_EXIT_OK
                                     : kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: %s",
                                                  cluster->command->name, error);
}

/* A removal is for ever, so any node's stored cluster map proves it. */
static void find_removed(const struct kvctl_cluster *cluster, bool ret[KV_NODES_MAX + 1])
{
    struct wire_directory *map = kv_alloc(sizeof *map);
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        struct kv_buffer bytes = {0};
        const char *path = kvctl_node_path(&cluster->local, cluster->file.nodes[i].node.value,
                                           "data/" WIRE_DIRECTORY_FILE_NAME);
        const bool is_known =
            file_load(NULL, path, WIRE_DIRECTORY_BYTES_MAX, &bytes, NULL) == STATUS_OK &&
            wire_directory_file_decode(kv_buffer_slice(&bytes), map, &(kv_group_set){0});
        for (uint32_t node = 1; is_known && node <= KV_NODES_MAX; node++) {
            ret[node] = ret[node] || map->wanted.nodes[node].state == WIRE_NODE_OUT;
        }
        kv_buffer_close(&bytes);
    }
    kv_free(map);
}

enum kvctl_exit kvctl_cluster_init_node(const struct kvctl_cluster *cluster, uint32_t node)
{
    const struct kvctl_local *local = &cluster->local;
    struct file_error error;
    if (file_create_directory(kvctl_node_path(local, node, ""), 0755, &error) != STATUS_OK ||
        node_init_write(kvctl_node_path(local, node, "data"), &error) != STATUS_OK) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: %s", cluster->command->name,
                          error.text);
    }
    return KVCTL_EXIT_OK;
}

/* The node's log stays when its data are lost, and the gateway's if its whole directory is. So only
 * a first start finds neither. */
static bool is_new_and_alone(const struct kvctl_cluster *cluster, uint32_t node)
{
    return cluster->file.node_count == 1 &&
           access(kvctl_node_path(&cluster->local, node, ""), F_OK) != 0 &&
           (cluster->created ||
            access(kvctl_node_path(&cluster->local, KVCTL_GATE, "log"), F_OK) != 0);
}

enum kvctl_exit kvctl_cluster_start_missing(struct kvctl_cluster *cluster)
{
    bool is_removed[KV_NODES_MAX + 1] = {false};
    enum kvctl_exit code = KVCTL_EXIT_OK;
    find_removed(cluster, is_removed);
    for (uint32_t i = 0; i < cluster->file.node_count && code == KVCTL_EXIT_OK; i++) {
        const uint32_t node = cluster->file.nodes[i].node.value;
        if (kvctl_process_is_current(&cluster->local, node)) {
            continue;
        }
        /* A node from before a rename of the directory cannot create files any more. */
        (void)kvctl_process_stop(&cluster->local, node, /* grace_ms */ 0, &(bool){false});
        if (is_removed[node]) {
            kvctl_note(cluster->options, "note: node %u was removed, so it is not started", node);
            continue;
        }
        if (is_new_and_alone(cluster, node)) {
            code = kvctl_cluster_init_node(cluster, node);
        }
        if (code == KVCTL_EXIT_OK) {
            code = kvctl_cluster_start_node(cluster, i);
        }
    }
    return code;
}

/* Whether all members that a node hosts answer and know a leader. */
static bool node_serves(const struct kvctl_cluster *cluster, const kv_cluster_status *status,
                        uint32_t node)
{
    uint32_t wanted = 0;
    uint32_t serving = 0;
    for (uint32_t g = 0; g <= kv_cluster_status_partitions(status); g++) {
        const kv_group_id group = {(uint16_t)g};
        wanted += node_config_hosts(&cluster->file, group, (kv_node_id){(uint16_t)node}) ? 1 : 0;
    }
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        serving += member.node == node && member.leader != 0 ? 1 : 0;
    }
    if (health_voters(status, 0) > 0) { /* the file does not tell any more */
        wanted = 0;
        for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
            wanted += kv_cluster_status_member(status, i).node == node;
        }
        for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
            const kv_node_status told = kv_cluster_status_node(status, i);
            wanted += told.node == node &&
                      kv_cluster_status_node_note(status, i, NOTE_DIRECTORY)[0] == '\0';
        }
    }
    return serving >= wanted;
}

/* What has run since before this command is not the node that it has started, which is about to find its address in use. */
static bool has_stranger(const struct kvctl_cluster *cluster, const kv_cluster_status *status)
{
    const uint64_t age_ms = (kv_now_us() - cluster->began_us) / 1000;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const kv_node_status node = kv_cluster_status_node(status, i);
        for (uint32_t place = 0; place < cluster->file.node_count; place++) {
            if (cluster->pids[place] != 0 && cluster->file.nodes[place].node.value == node.node &&
                node.uptime_ms > age_ms) {
                return true;
            }
        }
    }
    return false;
}

/* All members vote, and the level is the highest that all nodes know. */
static bool is_settled(const kv_cluster_status *status, const struct health *health)
{
    bool may_rise = true;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        may_rise =
            may_rise && kv_cluster_status_node_level(status, i) > kv_cluster_status_level(status);
    }
    return !may_rise && !health->degraded && !health->recovering;
}

/* Other refusals may pass, as that of a restored cluster without its admin. */
static bool is_too_far_apart(const kv_client *client, kv_status status)
{
    return status == KV_REFUSED && strstr(kv_client_error(client), "is too old for") != NULL;
}

/* Silence is no failure, because a restart must also work while kvctl cannot connect. */
static enum kvctl_exit ask_version(const struct kvctl_cluster *cluster, uint32_t node)
{
    struct kv_endpoints endpoints = {0};
    struct kv_endpoints_error error;
    kv_client *client = NULL;
    kv_cluster_status *status = NULL;
    enum kvctl_exit code = KVCTL_EXIT_OK;
    if (kv_endpoints_from_file(cluster->local.directory, &endpoints, &error) == STATUS_OK) {
        const kv_client_options options = {.struct_size = sizeof options,
                                           .cluster_name = endpoints.cluster,
                                           .cluster_path = endpoints.file,
                                           .is_interrupted = kvctl_ends_waits};
        if (kv_client_open(endpoints.list, &options, &client) == KV_OK &&
            is_too_far_apart(client,
                             kv_cluster_status_patiently(client, node, VERSION_MS, &status))) {
            code =
                kvctl_fail(cluster->options, KVCTL_EXIT_AUTH, "%s: nothing was changed, because %s",
                           cluster->command->name, kv_client_error(client));
        } else if (kvctl_interrupted()) {
            code = kvctl_fail(cluster->options, KVCTL_EXIT_INTERRUPTED,
                              "%s: interrupted; nothing was changed", cluster->command->name);
        }
    }
    kv_cluster_status_free(status);
    kv_client_close(&client);
    kv_endpoints_close(&endpoints);
    return code;
}

enum kvctl_exit kvctl_cluster_check_version(const struct kvctl_cluster *cluster, uint32_t spared)
{
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        const uint32_t node = cluster->file.nodes[i].node.value;
        if (i != spared && kvctl_process_state(&cluster->local, node) == KVCTL_PROCESS_RUNNING) {
            return ask_version(cluster, node);
        }
    }
    return KVCTL_EXIT_OK;
}

static bool is_ready(struct kvctl_cluster *cluster, kv_client *client, uint32_t node, bool settled)
{
    kv_cluster_status *status = NULL;
    bool ready = false;
    const kv_status got = kv_cluster_status_patiently(client, /* all */ 0, ASK_TIMEOUT_MS, &status);
    if (is_too_far_apart(client, got)) {
        snprintf(cluster->refusal, sizeof cluster->refusal, "%s", kv_client_error(client));
    }
    if (got != KV_OK) {
        return false;
    }
    if (node != 0) {
        ready = node_serves(cluster, status, node);
    } else {
        struct health health;
        health_of(status, &cluster->file, &health);
        ready = !settled || is_settled(status, &health);
        for (uint32_t group = 0; group < health.group_count; group++) {
            ready = ready && health.groups[group].leader != 0 &&
                    health.groups[group].reachable * 2 > health.groups[group].members;
        }
        health_close(&health);
    }
    ready = ready && !has_stranger(cluster, status);
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status) && cluster->page[0] == '\0'; i++) {
        snprintf(cluster->page, sizeof cluster->page, "%s",
                 ready ? kv_cluster_status_node_note(status, i, NOTE_MONITOR) : "");
    }
    kv_cluster_status_free(status);
    return ready;
}

static void find_admin(void *found, const kv_user *user)
{
    *(bool *)found = *(bool *)found || strcmp(user->name, "admin") == 0;
}

/* kvctl and the gateway of a local cluster are the user "admin", which a backup may lack. A node is
 * admitted whatever the users are. Return whether that user has been added. */
static bool add_admin(const struct kvctl_cluster *cluster, const struct kvctl_target *target)
{
    struct file_path identity = {""};
    kv_client *client = NULL;
    bool found = false;
    (void)file_path_join(&identity, cluster->local.directory, "keys/node-1.pem", NULL);
    const kv_client_options options = {.struct_size = sizeof options, .identity = identity.text};
    const bool is_added =
        kv_client_open(target->endpoints.list, &options, &client) == KV_OK &&
        kv_user_list(client, find_admin, &found) == KV_OK && !found &&
        kv_user_set(client, &(kv_user){.name = "admin", .role = "admin"}, NULL) == KV_OK;
    kv_client_close(&client);
    if (is_added) {
        kvctl_note(cluster->options, "note: the backup has no user 'admin', so this copy gets one");
    }
    return is_added;
}

enum kvctl_wait kvctl_cluster_wait(struct kvctl_cluster *cluster, uint32_t node,
                                   uint64_t timeout_ms, uint32_t *ret_place)
{
    struct kvctl_target target;
    kv_client *client = NULL;
    enum kvctl_wait wait = KVCTL_WAIT_TIMEOUT;
    const uint64_t end_us = kv_now_us() + timeout_ms * 1000;
    const uint64_t settle_us =
        kv_now_us() + (timeout_ms / 2 < SETTLE_MS ? timeout_ms / 2 : SETTLE_MS) * 1000;
    if (kvctl_target_of_path(cluster->options, cluster->local.directory, &target) !=
            KVCTL_EXIT_OK ||
        kvctl_connect(cluster->options, &target, &client) != KVCTL_EXIT_OK) {
        kvctl_target_close(&target);
        return KVCTL_WAIT_TIMEOUT;
    }
    do {
        for (uint32_t i = 0; i < cluster->file.node_count && wait != KVCTL_WAIT_ENDED; i++) {
            if (cluster->pids[i] != 0 && kvctl_process_ended(cluster->pids[i])) {
                cluster->pids[i] = 0;
                *ret_place = i;
                wait = KVCTL_WAIT_ENDED;
            }
        }
        if (wait == KVCTL_WAIT_ENDED) {
            break;
        }
        if (is_ready(cluster, client, node, kv_now_us() < settle_us)) {
            wait = KVCTL_WAIT_READY;
            break;
        }
        if (cluster->refusal[0] != '\0') {
            wait = KVCTL_WAIT_REFUSED;
            break;
        }
        if (cluster->backup != NULL && kv_client_is_turned_away(client) &&
            add_admin(cluster, &target)) {
            kv_client_close(&client);
            if (kvctl_connect(cluster->options, &target, &client) != KVCTL_EXIT_OK) {
                break;
            }
        }
        kvctl_pause(ASK_PAUSE_MS);
        wait = kvctl_interrupted() ? KVCTL_WAIT_INTERRUPTED : KVCTL_WAIT_TIMEOUT;
    } while (wait == KVCTL_WAIT_TIMEOUT && kv_now_us() < end_us);
    kv_client_close(&client);
    kvctl_target_close(&target);
    return wait;
}

enum kvctl_exit kvctl_cluster_fail_wait(const struct kvctl_cluster *cluster, enum kvctl_wait wait,
                                        uint32_t place)
{
    const char *name = cluster->command->name;
    const uint32_t node = cluster->file.nodes[place].node.value;
    char line[512];
    switch (wait) {
    case KVCTL_WAIT_ENDED:
        kvctl_log_last_line(&cluster->local, node, cluster->logs[place], line, sizeof(line));
        return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: node %u exited: %s (see %s)",
                          name, node, line[0] == '\0' ? "it left no message" : line,
                          kvctl_node_path(&cluster->local, node, "log"));
    case KVCTL_WAIT_TIMEOUT:
        return kvctl_fail(cluster->options, KVCTL_EXIT_UNHEALTHY,
                          "%s: the nodes are running, but the cluster is not ready; see 'kvctl "
                          "cluster status%s' and the logs there, or raise --timeout",
                          name, kvctl_advise_dir(cluster->local.directory).text);
    case KVCTL_WAIT_INTERRUPTED:
        return kvctl_fail(
            cluster->options, KVCTL_EXIT_INTERRUPTED,
            "%s: interrupted; the nodes keep running; stop them with 'kvctl cluster stop%s'", name,
            kvctl_advise_dir(cluster->local.directory).text);
    case KVCTL_WAIT_REFUSED:
        return kvctl_fail(cluster->options, KVCTL_EXIT_AUTH, "%s: %s", name, cluster->refusal);
    case KVCTL_WAIT_READY:
        return KVCTL_EXIT_OK;
    }
    return KVCTL_EXIT_FAILURE;
}
