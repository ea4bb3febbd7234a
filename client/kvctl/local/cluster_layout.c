/* SPDX-License-Identifier: Apache-2.0 */
/* cluster_layout: the cluster file and the units' settings for several nodes on each machine. */
#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "client/format/parse.h"
#include "client/kvctl/cli/report.h"
#include "client/kvctl/local/cluster.h"
#include "client/kvctl/local/cluster_file.h"
#include "client/kvctl/local/local_commands.h"
#include "multicast/base/assert.h"
#include "multicast/file/file.h"

#define PORT_DEFAULT   7400
#define MONITOR_OFFSET 80 /* from a node's port to its monitor's */
#define SHARE_MAX      64 /* nodes on one machine; their ports stay below the monitors' */

struct layout {
    const struct kvctl_options *options;
    const char *directory;
    uint32_t machines, share;
    struct node_config config; /* the nodes take turns on the machines */
    uint32_t ports[KV_NODES_MAX];
};

/* 0: it is no number from 1 to `most`. */
static uint32_t number_of(const char *text, uint32_t most)
{
    uint64_t number = 0;
    return format_number_parse(text, most, &number) ? (uint32_t)number : 0;
}

/* A host in lower case. An IPv6 address loses its brackets, and has dashes for colons. */
static bool label_of(const char *host, size_t size, char ret[WIRE_MACHINE_BYTES_MAX + 1])
{
    const size_t bracket = size > 2 && host[0] == '[' && host[size - 1] == ']';
    if (size > WIRE_MACHINE_BYTES_MAX) {
        return false;
    }
    (void)snprintf(ret, WIRE_MACHINE_BYTES_MAX + 1, "%.*s", (int)(size - 2 * bracket),
                   host + bracket);
    for (char *at = ret; *at != '\0'; at++) {
        *at = (char)(bracket && *at == ':' ? '-' : tolower((unsigned char)*at));
    }
    return ret[0] != '.' && wire_is_machine(ret);
}

static uint32_t replicas_of(const struct layout *layout)
{
    return layout->options->replicas != 0 ? layout->options->replicas
                                          : MIN(layout->machines, NODE_CONFIG_MEMBERS_DEFAULT);
}

static enum kvctl_exit add_machine(struct layout *layout, uint32_t machine, const char *word)
{
    const char *colon = strrchr(word, ':');
    const bool has_port = colon != NULL && strchr(colon, ']') == NULL;
    const size_t size = has_port ? (size_t)(colon - word) : strlen(word);
    const uint32_t port_max = UINT16_MAX - MONITOR_OFFSET - layout->share;
    const uint32_t port = has_port ? number_of(colon + 1, port_max) : PORT_DEFAULT;
    char label[WIRE_MACHINE_BYTES_MAX + 1];
    if (port == 0 || !label_of(word, size, label)) {
        return kvctl_fail(layout->options, KVCTL_EXIT_USAGE,
                          "'%s' is not HOST or HOST:PORT; give each machine as its own argument, "
                          "with a host of up to %d characters and a port up to %u",
                          word, WIRE_MACHINE_BYTES_MAX, port_max);
    }
    for (uint32_t other = 0; other < machine; other++) {
        if (strcmp(layout->config.nodes[other].machine, label) == 0) {
            return kvctl_fail(layout->options, KVCTL_EXIT_USAGE,
                              "the machine %s is given twice; name each machine once", label);
        }
    }
    /* A machine often resolves its own name to a loopback address. */
    struct in_addr address;
    const bool is_name = word[0] != '[' && inet_pton(AF_INET, label, &address) != 1;
    /* A group's first node leads it. If each group has all machines, those take turns at that. */
    const uint32_t step = replicas_of(layout) == layout->machines ? layout->machines - 1 : 0;
    for (uint32_t i = 0; i < layout->share; i++) {
        const uint32_t place = i * layout->machines + (machine + i * step) % layout->machines;
        struct node_config_node *node = &layout->config.nodes[place];
        layout->ports[place] = port + i;
        node->node.value = (uint16_t)(place + 1);
        (void)snprintf(node->machine, sizeof node->machine, "%s", label);
        (void)snprintf(node->endpoint, sizeof node->endpoint, "tcp://%.*s:%u", (int)size, word,
                       port + i);
        if (is_name) {
            (void)snprintf(node->listen, sizeof node->listen, "tcp://*:%u", port + i);
        }
    }
    return KVCTL_EXIT_OK;
}

/* A group takes consecutive nodes, which are on different machines because they take turns. With
 * as many machines as replicas, a node thus replicates with the same few nodes for all groups. */
static enum kvctl_exit place_groups(struct layout *layout)
{
    const struct kvctl_options *options = layout->options;
    struct node_config *config = &layout->config;
    const bool few = layout->machines < NODE_CONFIG_MEMBERS_DEFAULT;
    const uint32_t replicas = replicas_of(layout);
    KV_ASSERT(replicas > 0);
    if (replicas > layout->machines) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%u replicas need %u machines; name more machines, or lower --replicas",
                          replicas, replicas);
    }
    /* Further partitions on the same nodes would only slow the commands that span them. */
    const uint32_t sets = (config->node_count + replicas - 1) / replicas;
    config->partitions =
        MIN(options->partitions != 0 ? options->partitions : sets, KV_GROUPS_MAX - 1);
    config->group_count = config->partitions + 1;
    if (config->group_count * replicas < config->node_count) {
        return kvctl_fail(options, KVCTL_EXIT_USAGE,
                          "%u partitions would leave some of the %u nodes without a replica; raise "
                          "--partitions, or lower N",
                          config->partitions, config->node_count);
    }
    if (few) {
        kvctl_warn(options, "with fewer than three machines, the cluster stops when one fails");
    }
    for (uint32_t i = 0; i < config->group_count * replicas; i++) {
        struct wire_config *group = &config->groups[i / replicas];
        group->members[group->count++] = (struct wire_config_member){
            .node = config->nodes[i % config->node_count].node, .voter = true};
    }
    return KVCTL_EXIT_OK;
}

/* `folder` is below the layout's directory. */
static enum kvctl_exit write_file(const struct layout *layout, const char *folder, const char *name,
                                  const char *text)
{
    struct file_path parent, path;
    struct file_error error;
    if (file_path_join(&parent, layout->directory, folder, &error) != STATUS_OK ||
        file_path_join(&path, parent.text, name, &error) != STATUS_OK) {
        return kvctl_fail(layout->options, KVCTL_EXIT_USAGE, "%s", error.text);
    }
    return file_create_directory(parent.text, 0755, &error) == STATUS_OK &&
                   file_publish(path.text, kv_slice_of_text(text), &error) == STATUS_OK
               ? KVCTL_EXIT_OK
               : kvctl_fail(layout->options, KVCTL_EXIT_FAILURE, "%s", error.text);
}

static enum kvctl_exit write_files(const struct layout *layout)
{
    if (file_is_empty(layout->directory) == 0) {
        return kvctl_fail(layout->options, KVCTL_EXIT_USAGE,
                          "%s is not empty; name a new directory", layout->directory);
    }
    char *text = NULL;
    size_t size = 0;
    FILE *stream = open_memstream(&text, &size);
    if (stream == NULL) {
        return kvctl_fail(layout->options, KVCTL_EXIT_FAILURE, "no memory for the cluster file");
    }
    kvctl_cluster_file_print(&layout->config, true, stream);
    (void)fclose(stream);
    enum kvctl_exit code = write_file(layout, "", "cluster.yaml", text);
    free(text);
    for (uint32_t i = 0; i < layout->config.node_count && code == KVCTL_EXIT_OK; i++) {
        char name[32], settings[64];
        (void)snprintf(name, sizeof name, "kvd-%u.env", i + 1);
        (void)snprintf(settings, sizeof settings, "KV_MONITOR=127.0.0.1:%u\n",
                       layout->ports[i] + MONITOR_OFFSET);
        code = write_file(layout, layout->config.nodes[i].machine, name, settings);
    }
    return code;
}

static void report(const struct layout *layout)
{
    const struct node_config *config = &layout->config;
    if (layout->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_json(stdout, json_pack("{ss si si si}", "status", "OK", "nodes",
                                           config->node_count, "partitions", config->partitions,
                                           "replicas", config->groups[0].count));
    }
    kvctl_note(layout->options,
               "wrote %s/cluster.yaml (%u nodes, %u partition%s), and a directory for each "
               "machine; next, run 'kvctl keygen' in %s",
               layout->directory, config->node_count, config->partitions,
               config->partitions == 1 ? "" : "s", layout->directory);
}

static enum kvctl_exit lay_out(struct layout *layout, struct kvctl_arguments arguments)
{
    layout->directory = arguments.words[0];
    layout->machines = arguments.count - 2;
    layout->share = number_of(arguments.words[1], SHARE_MAX);
    layout->config.node_count = layout->share * layout->machines;
    layout->config.security = NODE_SECURITY_KEYS;
    if (layout->directory[0] == '\0' || layout->share == 0 ||
        layout->config.node_count > KV_NODES_MAX) {
        return kvctl_fail(
            layout->options, KVCTL_EXIT_USAGE,
            "expected a directory, then 1 to %d nodes for each machine, with at most %d "
            "in all; for example: kvctl cluster layout main 4 db1 db2 db3",
            SHARE_MAX, KV_NODES_MAX);
    }
    enum kvctl_exit code = kvctl_cluster_take_name(layout->options, "main", &layout->config);
    for (uint32_t i = 0; i < layout->machines && code == KVCTL_EXIT_OK; i++) {
        code = add_machine(layout, i, arguments.words[2 + i]);
    }
    code = code == KVCTL_EXIT_OK ? place_groups(layout) : code;
    return code == KVCTL_EXIT_OK ? write_files(layout) : code;
}

enum kvctl_exit kvctl_run_cluster_layout(const struct kvctl_command *command,
                                         const struct kvctl_options *options)
{
    struct layout *layout = kv_alloc_zero(1, sizeof *layout);
    layout->options = options;
    const enum kvctl_exit code = lay_out(layout, kvctl_arguments_of(command, options));
    if (code == KVCTL_EXIT_OK) {
        report(layout);
    }
    kv_free(layout);
    return code;
}
