/* SPDX-License-Identifier: Apache-2.0 */
/* cluster: start, stop, status, kill, restart, pause, resume and destroy of a local cluster.
 *
 * start of a new cluster chooses ports, writes the cluster file and starts all nodes. Between
 * the choice and kvd's bind another process may take a port; then kvd says so and ends, and as
 * nobody has used the cluster yet, it is made anew on other ports. */
#include <errno.h>
#include <limits.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/kvctl/local/cluster.h"
#include "client/kvctl/local/cluster_file.h"
#include "client/kvctl/local/cluster_gate.h"
#include "client/kvctl/health/health.h"
#include "client/kvctl/health/inspect.h"
#include "client/kvctl/cli/advice.h"
#include "client/kvctl/cli/target.h"
#include "client/kvctl/local/local_commands.h"
#include "client/kvctl/local/security.h"
#include "client/survey/survey.h"
#include "multicast/base/address.h"
#include "multicast/file/file.h"
#include "multicast/net/keys.h"

/* How often a new cluster is made on other ports before we give up: two collisions in a row mean
 * something else. */
#define START_ATTEMPTS_MAX 5

/* How long nodes may take until they serve, and to end after SIGTERM. */
#define SERVE_TIMEOUT_MS 15000
#define STOP_GRACE_MS    10000

/* Bytes of --name. */
#define CLUSTER_NAME_BYTES_MAX NODE_CONFIG_NAME_BYTES_MAX

#define NODES_DEFAULT          3
#define PARTITIONS_DEFAULT     2

/* ---- Printing ---- */

void kvctl_cluster_print_nodes(const struct kvctl_cluster *cluster)
{
    struct kvctl_table table = {.columns = 5};
    static const char *const heads[] = {"NODE", "PID", "STATE", "ENDPOINT", "LOG"};
    for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++) {
        kvctl_table_add(&table, "%s", heads[i]);
    }
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        const struct node_config_node *node = &cluster->file.nodes[i];
        const pid_t pid = kvctl_process_of(&cluster->local, node->node.value);
        kvctl_table_add(&table, "%u", (unsigned)node->node.value);
        if (pid == 0) {
            kvctl_table_add(&table, "-");
        } else {
            kvctl_table_add(&table, "%d", (int)pid);
        }
        kvctl_table_add(
            &table, "%s",
            kvctl_process_state_name(kvctl_process_state(&cluster->local, node->node.value)));
        kvctl_table_add(&table, "%s", node->endpoint);
        const char *log = kvctl_node_path(&cluster->local, node->node.value, "log");
        kvctl_table_add(&table, "%s",
                        access(log, F_OK) == 0 ? log : "-"); /* 'cluster run' has none */
    }
    kvctl_table_print(&table, stdout);
    kvctl_gate_print(&cluster->local);
}

json_t *kvctl_cluster_nodes_json(const struct kvctl_cluster *cluster)
{
    json_t *nodes = json_array();
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        const struct node_config_node *node = &cluster->file.nodes[i];
        const pid_t pid = kvctl_process_of(&cluster->local, node->node.value);
        const enum kvctl_process_state state =
            kvctl_process_state(&cluster->local, node->node.value);
        json_t *json = json_object();
        json_object_set_new(json, "node", json_integer(node->node.value));
        json_object_set_new(json, "pid", pid == 0 ? json_null() : json_integer(pid));
        json_object_set_new(json, "state", json_string(kvctl_process_state_name(state)));
        json_object_set_new(json, "endpoint", json_string(node->endpoint));
        json_array_append_new(nodes, json);
    }
    return nodes;
}

/* The directory and its nodes, as the result of start and stop. */
static void print_result(const struct kvctl_cluster *cluster, bool with_export)
{
    const struct kvctl_options *options = cluster->options;
    const char *directory = cluster->local.directory;
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = json_object();
        json_object_set_new(
            json, "directory",
            format_bytes_json(KVCTL_ENCODING_UTF8, kv_bytes_of(directory, strlen(directory))));
        json_object_set_new(json, "cluster", json_string(cluster->file.name));
        json_object_set_new(json, "partitions", json_integer(cluster->file.partitions));
        json_object_set_new(json, "nodes", kvctl_cluster_nodes_json(cluster));
        json_object_set_new(json, "gate", kvctl_gate_json(&cluster->local));
        kvctl_print_json(stdout, json);
        return;
    }
    if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
        kvctl_cluster_print_nodes(cluster);
        if (cluster->page[0] != '\0') {
            printf("status page: %s\n", cluster->page);
        }
    }
    const char *endpoints = getenv("KV_ENDPOINTS");
    if (with_export && endpoints != NULL && endpoints[0] != '\0') {
        printf("export KV_ENDPOINTS=\n"); /* which would take precedence over KV_CLUSTER */
    }
    if (with_export && cluster->hidden_identity != NULL) {
        printf("unset KV_IDENTITY\n"); /* which belongs to another cluster */
    }
    if (with_export) { /* quoted, so that eval takes any path */
        printf("export KV_CLUSTER='");
        for (const char *c = directory; *c != '\0'; c++) {
            if (*c == '\'') {
                printf("'\\''");
            } else {
                fputc(*c, stdout);
            }
        }
        printf("'\n");
    }
}

/* What an act has done to one node. */
static void print_act(const struct kvctl_cluster *cluster, uint32_t node, pid_t pid,
                      const char *state)
{
    const struct kvctl_options *options = cluster->options;
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = json_object();
        json_object_set_new(json, "node", json_integer(node));
        json_object_set_new(json, "pid", json_integer(pid));
        json_object_set_new(json, "state", json_string(state));
        kvctl_print_json(stdout, json);
    } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
        printf("node %u: %s (pid %d)\n", node, state, (int)pid);
    }
}

/* ---- start ---- */

/* A name that needs no quotes in YAML or in a shell. */
static bool is_plain_name(const char *name)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
    return strchr(letters, name[0]) != NULL && strlen(name) <= CLUSTER_NAME_BYTES_MAX &&
           name[strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_")] ==
               '\0';
}

static uint16_t port_of(const char *address)
{
    return kv_address_parse(kv_slice_of_text(address)).port;
}

uint16_t kvctl_cluster_free_port(const struct kvctl_cluster *cluster, uint16_t previous)
{
    uint16_t taken[KV_NODES_MAX + 3] = {0};
    uint32_t count = 0;
    for (; count < cluster->file.node_count; count++) {
        taken[count] = port_of(cluster->file.nodes[count].endpoint);
    }
    struct kvctl_gate_addresses gate;
    if (kvctl_gate_read_addresses(&cluster->local, &gate)) {
        taken[count++] = port_of(gate.redis);
        taken[count++] = port_of(gate.http);
    }
    taken[count++] = previous;
    return kvctl_free_port(taken, count);
}

static enum kvctl_exit choose_ports(struct kvctl_cluster *cluster)
{
    uint16_t ports[KV_NODES_MAX];
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        struct node_config_node *node = &cluster->file.nodes[i];
        ports[i] = kvctl_free_port(ports, i);
        if (ports[i] == 0) {
            return kvctl_fail(
                cluster->options, KVCTL_EXIT_FAILURE,
                "cluster start: there is no free port on 127.0.0.1; stop some programs that "
                "use ports");
        }
        snprintf(node->endpoint, sizeof(node->endpoint), "tcp://127.0.0.1:%u", ports[i]);
    }
    return KVCTL_EXIT_OK;
}

static bool is_foreign(const struct kvctl_cluster *cluster, const char *identity)
{
    char path[PATH_MAX];
    struct keys *given = NULL, *own = NULL;
    struct keys_error error;
    snprintf(path, sizeof(path), "%s/" KEYS_DIRECTORY, cluster->local.directory);
    if (access(path, F_OK) != 0) { /* It gets a new CA, or has none. */
        return cluster->created || cluster->file.security <= NODE_SECURITY_NONE;
    }
    snprintf(path, sizeof(path), "%s/" KEYS_ADMIN_FILE, cluster->local.directory);
    const bool differs = keys_load(path, &own, &error) == STATUS_OK &&
                         keys_load(identity, &given, &error) == STATUS_OK &&
                         !keys_may_replace(own, given);
    keys_drop(&given);
    keys_drop(&own);
    return differs;
}

/* Another cluster's identity file would make this process and its gateway distrust the nodes. */
static void ignore_identity(struct kvctl_cluster *cluster)
{
    const char *identity = getenv("KV_IDENTITY");
    if (identity == NULL || identity[0] == '\0' || !is_foreign(cluster, identity)) {
        return;
    }
    kvctl_note(
        cluster->options,
        "note: the identity file %s is not of this cluster and is ignored; unset KV_IDENTITY "
        "before you connect",
        identity);
    cluster->hidden_identity = strdup(identity);
    (void)unsetenv("KV_IDENTITY");
}

enum kvctl_exit kvctl_cluster_take_name(const struct kvctl_options *options, const char *otherwise,
                                        struct node_config *file)
{
    const char *name = options->name == NULL ? otherwise : options->name;
    if (!is_plain_name(name)) {
        return kvctl_fail(
            options, KVCTL_EXIT_USAGE,
            "--name takes a letter and then up to 63 letters, digits, - and _, not '%s'", name);
    }
    snprintf(file->name, sizeof(file->name), "%.*s", CLUSTER_NAME_BYTES_MAX, name);
    return KVCTL_EXIT_OK;
}

/* The file of a new cluster, in memory. */
static enum kvctl_exit describe(struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    struct node_config *file = &cluster->file;
    const char *otherwise = cluster->backup == NULL ? "demo" : cluster->head.cluster;
    if (kvctl_cluster_take_name(options, otherwise, file) != KVCTL_EXIT_OK) {
        return KVCTL_EXIT_USAGE;
    }
    file->partitions = cluster->backup != NULL    ? cluster->head.partitions
                       : options->partitions == 0 ? PARTITIONS_DEFAULT
                                                  : options->partitions;
    file->node_count = options->nodes == 0 ? NODES_DEFAULT : options->nodes;
    if (kvctl_cluster_choose_zones(cluster) != KVCTL_EXIT_OK) {
        return KVCTL_EXIT_USAGE;
    }
    for (uint32_t i = 0; i < file->node_count; i++) {
        file->nodes[i].node = (kv_node_id){(uint16_t)(i + 1)};
    }
    if (options->replicas > file->node_count) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "--replicas %u needs that many nodes, but there are %u (--nodes)",
                          options->replicas, file->node_count);
    }
    cluster->write_groups = options->replicas != 0;
    kvctl_cluster_file_place(file, options->replicas == 0 ? NODE_CONFIG_MEMBERS_DEFAULT
                                                          : options->replicas);
    if (file->groups[0].count % 2 == 0) {
        kvctl_note(options,
                   "note: %u replicas per group survive no more crashes than %u; use an odd "
                   "number",
                   file->groups[0].count, file->groups[0].count - 1);
    }
    if (file->groups[0].count == 1 && file->node_count > 1) {
        kvctl_note(options, "note: with one replica per group, the cluster cannot survive the "
                            "failure of a node; use three nodes and --replicas 3");
    }
    file->security = kvctl_given(options, KVCTL_OPTION_SECURE)      ? NODE_SECURITY_KEYS
                     : kvctl_given(options, KVCTL_OPTION_NO_SECURE) ? NODE_SECURITY_NONE
                                                                    : NODE_SECURITY_UNSAID;
    cluster->created = true;
    return KVCTL_EXIT_OK;
}

/* Options that describe a new cluster must not contradict one that exists. */
static enum kvctl_exit compare(const struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    const struct node_config *file = &cluster->file;
    const bool same = (options->nodes == 0 || options->nodes == file->node_count) &&
                      (options->partitions == 0 || options->partitions == file->partitions) &&
                      (options->replicas == 0 || options->replicas == file->groups[0].count) &&
                      (options->name == NULL || strcmp(options->name, file->name) == 0);
    if (same && !kvctl_cluster_has_given_zones(cluster)) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "cluster start: %s holds a cluster with other zones or delays; omit "
                          "--zones and --delay to start it, or run 'kvctl cluster destroy%s' first",
                          cluster->local.directory, kvctl_advise_dir(options->directory).text);
    }
    return same
               ? KVCTL_EXIT_OK
               : kvctl_fail(options, KVCTL_EXIT_USAGE,
                            "cluster start: %s holds cluster '%s' with %u nodes, %u partitions and "
                            "%u replicas; omit the options to start it, or run 'kvctl cluster "
                            "destroy%s' first",
                            cluster->local.directory, file->name, file->node_count,
                            file->partitions, file->groups[0].count,
                            kvctl_advise_dir(options->directory).text);
}

/* End and remove what a failed attempt to make a cluster has left. */
static void undo(struct kvctl_cluster *cluster)
{
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        bool killed;
        const uint32_t node = cluster->file.nodes[i].node.value;
        kvctl_process_stop(&cluster->local, node, 0, &killed);
        if (cluster->pids[i] != 0) {
            kvctl_process_ended(cluster->pids[i]);
            cluster->pids[i] = 0;
        }
    }
    (void)kvctl_cluster_remove(cluster);
}

/* A node of a copy must not start: it would join the original, or take its answers for its own. */
static enum kvctl_exit check_alone(const struct kvctl_cluster *cluster)
{
    struct kv_endpoints_error error;
    return kv_endpoints_are_taken(cluster->local.directory, &cluster->file, &error)
               ? kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: %s", cluster->command->name,
                            error.text)
               : KVCTL_EXIT_OK;
}

/* Whether an earlier start wrote this cluster file, but never got as far as starting a node. */
static bool was_cut_off(const struct kvctl_cluster *cluster, const char *path)
{
    const uint32_t first = cluster->file.nodes[0].node.value;
    return kvctl_cluster_file_is_made(path) &&
           access(kvctl_node_path(&cluster->local, first, ""), F_OK) != 0;
}

/* One attempt: files, processes, wait. KVCTL_WAIT_ENDED with an address in use may be tried
 * again. */
static enum kvctl_exit start_once(struct kvctl_cluster *cluster, enum kvctl_wait *ret_wait,
                                  uint32_t *ret_place)
{
    const struct kvctl_options *options = cluster->options;
    char path[PATH_MAX];
    char error[512];
    enum kvctl_exit code = kvctl_cluster_find_kvd(cluster);
    code = code == KVCTL_EXIT_OK && cluster->created ? choose_ports(cluster) : code;
    snprintf(path, sizeof(path), "%s/" KVCTL_FILE_NAME, cluster->local.directory);
    if (code == KVCTL_EXIT_OK && cluster->created &&
        !kvctl_cluster_file_write(&cluster->file, cluster->write_groups, path, error,
                                  sizeof(error))) {
        code = kvctl_fail(options, KVCTL_EXIT_FAILURE, "cluster start: %s", error);
    }
    if (code == KVCTL_EXIT_OK && cluster->file.security == NODE_SECURITY_KEYS &&
        (cluster->created || was_cut_off(cluster, path))) {
        code = kvctl_keygen_missing(options, cluster->local.directory, &cluster->file, NULL);
    }
    if (code == KVCTL_EXIT_OK && cluster->created && options->delay != NULL) {
        code = kvctl_cluster_write_delays(cluster, options->delay);
    }
    if (code == KVCTL_EXIT_OK && cluster->backup != NULL && cluster->load == NULL) {
        code = kvctl_cluster_fill(cluster);
    }
    if (cluster->created) { /* its nodes need not wait for an existing cluster to reach them */
        (void)setenv("KVD_NEW_CLUSTER", "1", 1);
    }
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_start_missing(cluster) : code;
    (void)unsetenv("KVD_NEW_CLUSTER");
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    if (!cluster->created) {
        kvctl_cluster_unlock(cluster);
    }
    *ret_wait =
        kvctl_cluster_wait(cluster, 0, kvctl_timeout_ms(options, SERVE_TIMEOUT_MS), ret_place);
    return KVCTL_EXIT_OK;
}

/* A backup goes where nothing is. */
static enum kvctl_exit check_empty(const struct kvctl_cluster *cluster)
{
    return cluster->backup == NULL
               ? compare(cluster)
               : kvctl_fail(cluster->options, KVCTL_EXIT_USAGE,
                            "restore: %s holds cluster '%s'; give another --dir",
                            cluster->local.directory, cluster->file.name);
}

static enum kvctl_exit enable_tags(const struct kvctl_cluster *cluster)
{
    const struct kvctl_options *options = cluster->options;
    struct kvctl_target target;
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_target_of_path(options, cluster->local.directory, &target);
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_connect(options, &target, &client);
    }
    const kv_status status = code == KVCTL_EXIT_OK ? kv_tags_enable(client) : KV_OK;
    if (status == KV_EXISTS || status == KV_LOCKED) {
        code = kvctl_fail(options, KVCTL_EXIT_CONDITION,
                          "cluster start: the nodes run without hash tags, because keys with a tag "
                          "exist or are locked; run 'kvctl tags enable'");
    } else if (status != KV_OK) {
        code = kvctl_fail_status(options, client, status, "cluster start --tags");
    }
    kv_client_close(&client);
    kvctl_target_close(&target);
    return code;
}

enum kvctl_exit kvctl_cluster_start(struct kvctl_cluster *cluster)
{
    enum kvctl_wait wait = KVCTL_WAIT_TIMEOUT;
    uint32_t place = 0;
    enum kvctl_exit code = kvctl_cluster_open(cluster, false);
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_lock(cluster) : code;
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_open(cluster, false) : code; /* as it is now */
    if (code == KVCTL_EXIT_OK) {
        kvctl_cluster_protect_keys(cluster);
        code = cluster->file.node_count == 0 ? describe(cluster) : check_empty(cluster);
    }
    code = code == KVCTL_EXIT_OK && !cluster->created ? check_alone(cluster) : code;
    const bool started = code == KVCTL_EXIT_OK;
    if (started) {
        ignore_identity(cluster);
    }
    for (int attempt = 0; attempt < START_ATTEMPTS_MAX && code == KVCTL_EXIT_OK; attempt++) {
        code = start_once(cluster, &wait, &place);
        const bool port_lost = cluster->created && wait == KVCTL_WAIT_ENDED &&
                               code == KVCTL_EXIT_OK &&
                               kvctl_log_has(&cluster->local, cluster->file.nodes[place].node.value,
                                             cluster->logs[place], "in use");
        if (!port_lost || attempt == START_ATTEMPTS_MAX - 1) {
            break;
        }
        undo(cluster);
    }
    if (code == KVCTL_EXIT_OK && cluster->load != NULL) {
        code = kvctl_cluster_fail_wait(cluster, wait, place);
        code = code == KVCTL_EXIT_OK ? cluster->load(cluster) : code;
    }
    if (started && code != KVCTL_EXIT_OK && cluster->backup != NULL) {
        undo(cluster); /* a part of a backup is nothing to start with */
    }
    if (started && code == KVCTL_EXIT_OK) {
        code = kvctl_cluster_fail_wait(cluster, wait, place);
    }
    if (code == KVCTL_EXIT_OK && kvctl_given(cluster->options, KVCTL_OPTION_SECURE)) {
        code = kvctl_cluster_secure(cluster);
    }
    if (code == KVCTL_EXIT_OK && kvctl_given(cluster->options, KVCTL_OPTION_TAGS)) {
        code = enable_tags(cluster);
    }
    if (code == KVCTL_EXIT_OK) {
        code = kvctl_gate_ensure(cluster);
    }
    if (code == KVCTL_EXIT_OK) {
        print_result(cluster, true);
    }
    return code;
}

enum kvctl_exit kvctl_run_cluster_start(const struct kvctl_command *command,
                                        const struct kvctl_options *options)
{
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    const enum kvctl_exit code = kvctl_cluster_start(cluster);
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}

/* ---- stop, destroy ---- */

static enum kvctl_exit check_stoppable(const struct kvctl_cluster *cluster)
{
    if (access("/proc/self", F_OK) != 0) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE,
                          "%s: cannot find the nodes' processes; mount /proc",
                          cluster->command->name);
    }
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        const uint32_t node = cluster->file.nodes[i].node.value;
        const pid_t pid = kvctl_process_of(&cluster->local, node);
        if (pid != 0 && kill(pid, 0) != 0 && errno == EPERM) {
            return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE,
                              "%s: another user started node %u (pid %d); run this as that user",
                              cluster->command->name, node, (int)pid);
        }
    }
    return KVCTL_EXIT_OK;
}

/* End all nodes at once, then wait for each. */
static enum kvctl_exit stop_all(struct kvctl_cluster *cluster, uint64_t grace_ms)
{
    const struct kvctl_local *local = &cluster->local;
    const uint64_t end_us = kv_now_us() + grace_ms * 1000;
    if (check_stoppable(cluster) != KVCTL_EXIT_OK) {
        return KVCTL_EXIT_FAILURE;
    }
    kvctl_gate_stop(cluster);
    for (uint32_t i = 0; i < cluster->file.node_count && grace_ms > 0; i++) {
        const pid_t pid = kvctl_process_of(local, cluster->file.nodes[i].node.value);
        if (pid != 0) {
            kill(pid, SIGTERM);
            kill(pid, SIGCONT);
        }
    }
    for (uint32_t i = 0; i < cluster->file.node_count; i++) {
        const uint32_t node = cluster->file.nodes[i].node.value;
        const uint64_t now_us = kv_now_us();
        bool killed = false;
        if (grace_ms > 0 &&
            kvctl_process_wait(local, node, end_us > now_us ? (end_us - now_us) / 1000 : 0)) {
            continue;
        }
        const pid_t pid = kvctl_process_of(local, node);
        if (!kvctl_process_stop(local, node, 0, &killed)) {
            return kvctl_fail(
                cluster->options, KVCTL_EXIT_FAILURE,
                "%s: node %u (pid %d) did not exit even after SIGKILL; inspect it with ps",
                cluster->command->name, node, (int)pid);
        }
        if (killed && grace_ms > 0) {
            kvctl_note(cluster->options, "note: node %u did not exit within %llu s and was killed",
                       node, (unsigned long long)(grace_ms / 1000));
        }
    }
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_cluster_stop(const struct kvctl_command *command,
                                       const struct kvctl_options *options)
{
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    enum kvctl_exit code = kvctl_cluster_open(cluster, true);
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_lock(cluster) : code;
    code =
        code == KVCTL_EXIT_OK ? stop_all(cluster, kvctl_timeout_ms(options, STOP_GRACE_MS)) : code;
    if (code == KVCTL_EXIT_OK) {
        print_result(cluster, false);
    }
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}

enum kvctl_exit kvctl_run_cluster_destroy(const struct kvctl_command *command,
                                          const struct kvctl_options *options)
{
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    enum kvctl_exit code = kvctl_cluster_open(cluster, true);
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_confirm(cluster) : code;
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_lock(cluster) : code;
    code = code == KVCTL_EXIT_OK ? stop_all(cluster, 0) : code;
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_remove(cluster) : code;
    if (code == KVCTL_EXIT_OK) {
        if (rmdir(cluster->local.directory) != 0) {
            kvctl_note(options,
                       "note: the cluster's data are deleted, but the directory %s stays: %s",
                       cluster->local.directory,
                       errno == ENOTEMPTY ? "it contains other files" : strerror(errno));
        }
        if (options->output == KVCTL_OUTPUT_JSON) {
            json_t *json = json_object();
            json_object_set_new(json, "directory", json_string(cluster->local.directory));
            json_object_set_new(json, "state", json_string("destroyed"));
            kvctl_print_json(stdout, json);
        } else if (!kvctl_given(options, KVCTL_OPTION_QUIET)) {
            printf("destroyed %s\n", cluster->local.directory);
        }
    }
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}

/* ---- status ---- */

static enum kvctl_exit print_health(const struct kvctl_cluster *cluster, kv_client *client)
{
    const struct kvctl_options *options = cluster->options;
    kv_cluster_status *status = NULL;
    struct health health = {.healthy = false};
    struct kv_endpoints_error other;
    const bool taken = kv_endpoints_are_taken(cluster->local.directory, &cluster->file, &other);
    const kv_status got =
        taken ? KV_REFUSED : survey_status(client, /* all */ 0, options->timeout_ms, &status);
    if (got == KV_INTERRUPTED) {
        return kvctl_fail_status(options, client, got, cluster->command->name);
    }
    const bool answered = got == KV_OK;
    const char *refusal = taken ? other.text : got == KV_REFUSED ? kv_client_error(client) : NULL;
    if (answered) {
        health_of(status, &cluster->file, &health);
        health_judge_certificate(&health, "this user", kv_client_key_ends(client));
    }
    if (options->output == KVCTL_OUTPUT_JSON) {
        json_t *json = answered ? kvctl_health_json(status, &health) : json_object();
        if (!answered) {
            json_object_set_new(json, "cluster", json_string(cluster->file.name));
            json_object_set_new(json, "healthy", json_false());
            json_object_set_new(json, "problems",
                                json_pack("[s]", refusal != NULL ? refusal : "no node answered"));
        }
        json_object_set_new(json, "processes", kvctl_cluster_nodes_json(cluster));
        json_object_set_new(json, "gate", kvctl_gate_json(&cluster->local));
        kvctl_print_json(stdout, json);
    } else {
        kvctl_cluster_print_nodes(cluster);
        fputc('\n', stdout);
        if (answered) {
            kvctl_health_print(status, &health, kvctl_advise_dir(cluster->options->directory).text,
                               stdout);
            kvctl_print_monitors(status);
        } else if (refusal != NULL) {
            printf("! %s\n", refusal);
        } else {
            printf("! no node answered; 'kvctl cluster start%s' starts those that are down\n",
                   kvctl_advise_dir(cluster->local.directory).text);
        }
    }
    const enum kvctl_exit verdict = kvctl_health_exit(&health);
    if (answered) {
        health_close(&health);
        kv_cluster_status_free(status);
    }
    return verdict;
}

enum kvctl_exit kvctl_run_cluster_status(const struct kvctl_command *command,
                                         const struct kvctl_options *options)
{
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    kv_client *client = NULL;
    enum kvctl_exit code = kvctl_cluster_open(cluster, true);
    if (code == KVCTL_EXIT_OK) {
        struct kvctl_target target;
        code = kvctl_target_of_path(options, cluster->local.directory, &target);
        code = code == KVCTL_EXIT_OK ? kvctl_connect(options, &target, &client) : code;
        kvctl_target_close(&target);
    }
    if (code == KVCTL_EXIT_OK) {
        code = print_health(cluster, client);
    }
    kv_client_close(&client);
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}

/* ---- kill, pause, resume, restart ---- */

/* In the place of a node. */
#define PLACE_OF_GATE KV_NODES_MAX

/* The place of a node that a word names. */
static enum kvctl_exit place_of(const struct kvctl_cluster *cluster, const char *word,
                                uint32_t *ret_place)
{
    uint64_t id = 0;
    const bool number = format_number_parse(word, KV_NODES_MAX, &id);
    if (strcmp(word, "gate") == 0) {
        *ret_place = PLACE_OF_GATE;
        return KVCTL_EXIT_OK;
    }
    for (uint32_t i = 0; i < cluster->file.node_count && number; i++) {
        if (cluster->file.nodes[i].node.value == id) {
            *ret_place = i;
            return KVCTL_EXIT_OK;
        }
    }
    return kvctl_fail(cluster->options, KVCTL_EXIT_USAGE,
                      "%s: '%s' is not a node of %s; 'kvctl cluster status%s' lists them",
                      cluster->command->name, word, cluster->local.directory,
                      kvctl_advise_dir(cluster->options->directory).text);
}

static enum kvctl_exit signal_node(const struct kvctl_cluster *cluster, uint32_t node)
{
    const int signal_number = cluster->command->detail;
    const pid_t pid = kvctl_process_of(&cluster->local, node);
    if (pid == 0) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE,
                          "%s: node %u is not running; 'kvctl cluster restart %u%s' starts it",
                          cluster->command->name, node, node,
                          kvctl_advise_dir(cluster->options->directory).text);
    }
    bool killed = false;
    if (signal_number == SIGKILL ? !kvctl_process_stop(&cluster->local, node, 0, &killed)
                                 : kill(pid, signal_number) != 0) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE, "%s: node %u (pid %d): %s",
                          cluster->command->name, node, (int)pid, strerror(errno));
    }
    print_act(cluster, node, pid,
              signal_number == SIGKILL   ? "killed"
              : signal_number == SIGSTOP ? "paused"
                                         : "running");
    return KVCTL_EXIT_OK;
}

enum kvctl_exit kvctl_run_cluster_signal(const struct kvctl_command *command,
                                         const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    uint32_t place = 0;
    enum kvctl_exit code = kvctl_cluster_open(cluster, true);
    for (uint32_t i = 0; i < arguments.count && code == KVCTL_EXIT_OK; i++) {
        code = place_of(cluster, arguments.words[i], &place); /* all, before anything is done */
    }
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_lock(cluster) : code;
    for (uint32_t i = 0; i < arguments.count && code == KVCTL_EXIT_OK; i++) {
        code = place_of(cluster, arguments.words[i], &place);
        code = code != KVCTL_EXIT_OK ? code
               : place == PLACE_OF_GATE
                   ? kvctl_gate_act(cluster)
                   : signal_node(cluster, cluster->file.nodes[place].node.value);
    }
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}

static enum kvctl_exit restart_node(struct kvctl_cluster *cluster, uint32_t place)
{
    if (place == PLACE_OF_GATE) {
        return kvctl_gate_act(cluster);
    }
    const uint32_t node = cluster->file.nodes[place].node.value;
    bool killed = false;
    if (!kvctl_process_stop(&cluster->local, node, STOP_GRACE_MS, &killed)) {
        return kvctl_fail(cluster->options, KVCTL_EXIT_FAILURE,
                          "%s: node %u did not exit even after SIGKILL; inspect it with ps",
                          cluster->command->name, node);
    }
    if (killed) {
        kvctl_note(cluster->options, "note: node %u did not exit within %d s and was killed", node,
                   STOP_GRACE_MS / 1000);
    }
    return kvctl_cluster_start_node(cluster, place);
}

enum kvctl_exit kvctl_run_cluster_restart(const struct kvctl_command *command,
                                          const struct kvctl_options *options)
{
    const struct kvctl_arguments arguments = kvctl_arguments_of(command, options);
    struct kvctl_cluster *cluster = kvctl_cluster_new(command, options);
    uint32_t place = 0;
    enum kvctl_exit code = kvctl_cluster_open(cluster, true);
    for (uint32_t i = 0; i < arguments.count && code == KVCTL_EXIT_OK; i++) {
        code = place_of(cluster, arguments.words[i], &place);
    }
    code = code == KVCTL_EXIT_OK ? kvctl_cluster_lock(cluster) : code;
    if (code == KVCTL_EXIT_OK) {
        kvctl_cluster_protect_keys(cluster);
        ignore_identity(cluster);
        code = check_alone(cluster);
    }
    for (uint32_t i = 0; i < arguments.count && code == KVCTL_EXIT_OK; i++) {
        code = place_of(cluster, arguments.words[i], &place);
        /* Restarting the only running node is a full stop, which any version allows. */
        if (code == KVCTL_EXIT_OK && i == 0) {
            code = kvctl_cluster_check_version(cluster, /* spared */ place);
        }
        code = code == KVCTL_EXIT_OK ? restart_node(cluster, place) : code;
    }
    kvctl_cluster_unlock(cluster);
    for (uint32_t i = 0; i < arguments.count && code == KVCTL_EXIT_OK; i++) {
        code = place_of(cluster, arguments.words[i], &place);
        if (place == PLACE_OF_GATE) {
            continue;
        }
        const uint32_t node = cluster->file.nodes[place].node.value;
        const enum kvctl_wait wait =
            kvctl_cluster_wait(cluster, node, kvctl_timeout_ms(options, SERVE_TIMEOUT_MS), &place);
        code = kvctl_cluster_fail_wait(cluster, wait, place);
        if (code == KVCTL_EXIT_OK) {
            print_act(cluster, node, cluster->pids[place], "running");
        }
    }
    kvctl_cluster_close(cluster);
    return kvctl_flush(options, code);
}
