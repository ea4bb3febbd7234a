/* SPDX-License-Identifier: Apache-2.0 */
/* node_config: libyaml parses, this file checks.
 *
 * 1. The file becomes a libyaml document, whose nodes know their lines.
 * 2. Each mapping is walked key by key: an unknown or repeated key is an error, so that a typing mistake never
 *    becomes a default.
 * 3. Relations are checked last: ids distinct, members exist, every group has one. */
#include "multicast/config/node_config.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/base/address.h"
#include "multicast/base/decimal.h"
#include "multicast/config/config_yaml.h"
#include "multicast/file/file.h"

/* Bytes of a cluster file: many times the largest cluster; a wrong file is not read into memory. */
#define CONFIG_FILE_BYTES_MAX (1024 * 1024)

struct reader {
    const char *path;
    yaml_document_t document;
    struct node_config *config;
    struct node_config_error *error;
};

__attribute__((format(printf, 3, 4))) static enum status
fail(struct reader *reader, const yaml_node_t *at, const char *format, ...)
{
    char text[NODE_CONFIG_ERROR_BYTES / 2];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    size_t line = at == NULL ? 1 : at->start_mark.line + 1;
    snprintf(reader->error->text, sizeof reader->error->text, "%.200s:%zu: %s", reader->path, line,
             text);
    return STATUS_INVALID;
}

/* `where` completes the message. */
static enum status read_map(struct reader *reader, const yaml_node_t *map, const char *const *keys,
                            const char *where, const yaml_node_t **values)
{
    const yaml_node_t *key = config_yaml_map(&reader->document, map, keys, values);
    return key == NULL ? STATUS_OK
                       : fail(reader, key, "unknown or repeated key '%.40s'%s",
                              key->type == YAML_SCALAR_NODE ? config_yaml_text(key) : "?", where);
}

/* These leave their result as it is without a node. */

static enum status read_number(struct reader *reader, const yaml_node_t *node, const char *what,
                               uint64_t low, uint64_t high, uint64_t *ret)
{
    if (node == NULL) {
        return STATUS_OK;
    }
    uint64_t value = 0;
    if (!kv_decimal_parse(kv_slice_of_text(config_yaml_text(node)), UINT64_MAX, &value)) {
        return fail(reader, node, "%s must be a number", what);
    }
    if (value < low || value > high) {
        return fail(reader, node, "%s must be %" PRIu64 "..%" PRIu64 ", not %" PRIu64, what, low,
                    high, value);
    }
    *ret = value;
    return STATUS_OK;
}

static enum status read_name(struct reader *reader, const yaml_node_t *node)
{
    if (node == NULL) {
        return STATUS_OK;
    }
    const char *text = config_yaml_text(node);
    if (*text == '\0' || strlen(text) > NODE_CONFIG_NAME_BYTES_MAX) {
        return fail(reader, node, "cluster must be a name of 1..%d bytes",
                    NODE_CONFIG_NAME_BYTES_MAX);
    }
    snprintf(reader->config->name, sizeof reader->config->name, "%s", text);
    return STATUS_OK;
}

static enum status read_endpoint(struct reader *reader, const yaml_node_t *node, const char *what,
                                 char ret[WIRE_ENDPOINT_BYTES_MAX])
{
    if (node == NULL) {
        return STATUS_OK;
    }
    const char *text = config_yaml_text(node);
    const struct kv_address address = kv_address_parse(kv_slice_of_text(text));
    if (strlen(text) >= WIRE_ENDPOINT_BYTES_MAX) {
        return fail(reader, node,
                    "%s is too long: %zu bytes, of at most %d; use a shorter host name", what,
                    strlen(text), WIRE_ENDPOINT_BYTES_MAX - 1);
    }
    if (!address.has_scheme || address.form == KV_PORT_MISSING || address.host.size == 0) {
        return fail(reader, node, "%s must look like tcp://127.0.0.1:7401", what);
    }
    if (address.port == 0 || address.form == KV_PORT_NEGATED) {
        return fail(reader, node, "the port of %s must be 1..65535", text);
    }
    snprintf(ret, WIRE_ENDPOINT_BYTES_MAX, "%s", text);
    return STATUS_OK;
}

static enum status read_machine(struct reader *reader, const yaml_node_t *node,
                                char ret[WIRE_MACHINE_BYTES_MAX + 1])
{
    if (node == NULL) {
        return STATUS_OK;
    }
    if (!wire_is_machine(config_yaml_text(node))) {
        return fail(reader, node, "machine must be a name of " WIRE_MACHINE_FORM);
    }
    snprintf(ret, WIRE_MACHINE_BYTES_MAX + 1, "%s", config_yaml_text(node));
    return STATUS_OK;
}

static enum status read_zone(struct reader *reader, const yaml_node_t *node,
                             char ret[WIRE_MACHINE_BYTES_MAX + 1])
{
    if (node == NULL) {
        return STATUS_OK;
    }
    if (!wire_is_zone(config_yaml_text(node))) {
        return fail(reader, node, "zone must be a name of " WIRE_ZONE_FORM);
    }
    snprintf(ret, WIRE_MACHINE_BYTES_MAX + 1, "%s", config_yaml_text(node));
    return STATUS_OK;
}

static enum status read_node(struct reader *reader, const yaml_node_t *node)
{
    struct node_config *config = reader->config;
    if (node->type != YAML_MAPPING_NODE) {
        return fail(reader, node, "a node must be a mapping with id and endpoint");
    }
    if (config->node_count == KV_NODES_MAX) {
        return fail(reader, node, "more than %d nodes", KV_NODES_MAX);
    }
    enum { ID, ENDPOINT, LISTEN, MACHINE, ZONE, KEYS };
    static const char *const keys[] = {"id", "endpoint", "listen", "machine", "zone", NULL};
    const yaml_node_t *values[KEYS] = {0};
    struct node_config_node read = {0};
    uint64_t id = 0;
    if (read_map(reader, node, keys, " in a node", values) != STATUS_OK ||
        read_number(reader, values[ID], "a node's id", 1, KV_NODES_MAX, &id) != STATUS_OK ||
        read_endpoint(reader, values[ENDPOINT], "endpoint", read.endpoint) != STATUS_OK ||
        read_endpoint(reader, values[LISTEN], "listen", read.listen) != STATUS_OK ||
        read_machine(reader, values[MACHINE], read.machine) != STATUS_OK ||
        read_zone(reader, values[ZONE], read.zone) != STATUS_OK) {
        return STATUS_INVALID;
    }
    read.node.value = (uint16_t)id;
    if (read.node.value == 0 || read.endpoint[0] == '\0') {
        return fail(reader, node, "a node needs an id and an endpoint");
    }
    if (node_config_find(config, read.node) != NULL) {
        return fail(reader, node, "node %u is listed twice", (unsigned)read.node.value);
    }
    config->nodes[config->node_count++] = read;
    return STATUS_OK;
}

static enum status read_members(struct reader *reader, const yaml_node_t *node,
                                struct wire_config *ret)
{
    if (node->type != YAML_SEQUENCE_NODE) {
        return fail(reader, node, "members must be a list of node ids");
    }
    *ret = (struct wire_config){0};
    const yaml_node_t *member;
    while ((member = config_yaml_item(&reader->document, node, ret->count)) != NULL) {
        uint64_t id = 0;
        enum status status =
            read_number(reader, member, "a node id in members", 1, KV_NODES_MAX, &id);
        if (status != STATUS_OK) {
            return status;
        }
        for (uint32_t i = 0; i < ret->count; i++) {
            if (ret->members[i].node.value == id) {
                return fail(reader, member, "node %" PRIu64 " is listed twice in members", id);
            }
        }
        if (ret->count == KV_MEMBERS_MAX) {
            return fail(reader, member, "members lists more than %d nodes", KV_MEMBERS_MAX);
        }
        ret->members[ret->count++] =
            (struct wire_config_member){.node = {(uint16_t)id}, .voter = true};
    }
    return ret->count > 0 ? STATUS_OK : fail(reader, node, "members must list at least one node");
}

static enum status read_group(struct reader *reader, const yaml_node_t *node)
{
    if (node->type != YAML_MAPPING_NODE) {
        return fail(reader, node, "a group must be a mapping with id and members");
    }
    enum { ID, MEMBERS, KEYS };
    static const char *const keys[] = {"id", "members", NULL};
    const yaml_node_t *values[KEYS] = {0};
    uint64_t id = UINT64_MAX;
    struct wire_config members = {0};
    if (read_map(reader, node, keys, " in a group", values) != STATUS_OK ||
        read_number(reader, values[ID], "a group's id", 0, KV_GROUPS_MAX - 1, &id) != STATUS_OK ||
        (values[MEMBERS] != NULL && read_members(reader, values[MEMBERS], &members) != STATUS_OK)) {
        return STATUS_INVALID;
    }
    if (id == UINT64_MAX || members.count == 0) {
        return fail(reader, node, "a group needs an id and members");
    }
    if (reader->config->groups[id].count != 0) {
        return fail(reader, node, "group %" PRIu64 " is listed twice", id);
    }
    reader->config->groups[id] = members;
    return STATUS_OK;
}

typedef enum status (*read_item)(struct reader *reader, const yaml_node_t *node);

static enum status read_list(struct reader *reader, const yaml_node_t *node, const char *what,
                             read_item read)
{
    if (node == NULL) {
        return STATUS_OK;
    }
    if (node->type != YAML_SEQUENCE_NODE) {
        return fail(reader, node, "%s must be a list", what);
    }
    const yaml_node_t *item;
    for (ptrdiff_t i = 0; (item = config_yaml_item(&reader->document, node, i)) != NULL; i++) {
        enum status status = read(reader, item);
        if (status != STATUS_OK) {
            return status;
        }
    }
    return STATUS_OK;
}

const char *node_security_name(enum node_security security)
{
    static const char *const names[] = {"", "none", "both", "keys"};
    return names[security];
}

enum node_security node_security_named(const char *name)
{
    for (enum node_security i = NODE_SECURITY_NONE; i <= NODE_SECURITY_KEYS && name != NULL; i++) {
        if (strcmp(name, node_security_name(i)) == 0) {
            return i;
        }
    }
    return NODE_SECURITY_UNSAID;
}

static enum status read_root(struct reader *reader, const yaml_node_t *root)
{
    struct node_config *config = reader->config;
    enum { CLUSTER, SECURITY, PARTITIONS, NODES, GROUPS, KEYS };
    static const char *const keys[] = {"cluster", "security", "partitions",
                                       "nodes",   "groups",   NULL};
    const yaml_node_t *values[KEYS] = {0};
    uint64_t partitions = 0;
    if (read_map(reader, root, keys, "", values) != STATUS_OK ||
        read_name(reader, values[CLUSTER]) != STATUS_OK ||
        read_number(reader, values[PARTITIONS], "partitions", 1, KV_GROUPS_MAX - 1, &partitions) !=
            STATUS_OK ||
        read_list(reader, values[NODES], "nodes", read_node) != STATUS_OK ||
        read_list(reader, values[GROUPS], "groups", read_group) != STATUS_OK) {
        return STATUS_INVALID;
    }
    config->partitions = (uint32_t)partitions;
    if (values[SECURITY] == NULL) {
        return STATUS_OK;
    }
    config->security = node_security_named(config_yaml_text(values[SECURITY]));
    return config->security != NODE_SECURITY_UNSAID
               ? STATUS_OK
               : fail(reader, values[SECURITY], "security must be none, both or keys");
}

static uint32_t crowding_of(const struct node_config_node *a, const struct node_config_node *b)
{
    return wire_crowding((struct wire_site){a->zone, a->machine},
                         (struct wire_site){b->zone, b->machine});
}

static bool has_shared_site(const struct node_config *config)
{
    bool shared = false;
    for (uint32_t i = 0; i < config->node_count; i++) {
        for (uint32_t j = 0; j < i; j++) {
            shared = shared || crowding_of(&config->nodes[i], &config->nodes[j]) > 0;
        }
    }
    return shared;
}

/* [elastic.md, N9] The lower, the better for one more member of group g. */
static uint32_t cost_of(const struct node_config *config, uint32_t g,
                        const struct node_config_node *node)
{
    const struct wire_config *group = &config->groups[g];
    uint32_t cost = 0;
    if (wire_config_find(group, node->node) != NULL) {
        return UINT32_MAX;
    }
    for (uint32_t i = 0; i < group->count; i++) {
        cost += KV_GROUPS_MAX * crowding_of(node, node_config_find(config, group->members[i].node));
    }
    for (uint32_t other = 0; other < config->group_count; other++) {
        cost += wire_config_find(&config->groups[other], node->node) != NULL;
    }
    return cost;
}

static kv_node_id cheapest_node(const struct node_config *config, uint32_t g)
{
    const struct node_config_node *best = &config->nodes[0];
    for (uint32_t i = 1; i < config->node_count; i++) {
        if (cost_of(config, g, &config->nodes[i]) < cost_of(config, g, best)) {
            best = &config->nodes[i];
        }
    }
    return best->node;
}

void node_config_spread(struct node_config *config, uint32_t size)
{
    const bool shared = has_shared_site(config);
    size = config->node_count < size ? config->node_count : size;
    for (uint32_t g = 0; g < config->group_count; g++) {
        struct wire_config *group = &config->groups[g];
        if (group->count != 0) {
            continue;
        }
        for (uint32_t i = 0; i < size; i++) {
            const kv_node_id node = shared ? cheapest_node(config, g)
                                           : config->nodes[(g + i) % config->node_count].node;
            group->members[group->count++] =
                (struct wire_config_member){.node = node, .voter = true};
        }
    }
}

static enum status check_relations(struct reader *reader, const yaml_node_t *root)
{
    struct node_config *config = reader->config;
    if (config->name[0] == '\0' || config->partitions == 0 || config->node_count == 0) {
        return fail(reader, root, "cluster, partitions and nodes are required");
    }
    config->group_count = config->partitions + 1;
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        const struct wire_config *group = &config->groups[g];
        if (g >= config->group_count && group->count > 0) {
            return fail(reader, root, "group %u does not exist with %u partitions", g,
                        config->partitions);
        }
        for (uint32_t i = 0; i < group->count; i++) {
            if (node_config_find(config, group->members[i].node) == NULL) {
                return fail(reader, root,
                            "group %u has a replica on node %u, which is not under nodes", g,
                            (unsigned)group->members[i].node.value);
            }
        }
    }
    node_config_spread(config, NODE_CONFIG_MEMBERS_DEFAULT);
    return STATUS_OK;
}

static enum status read_file(const char *path, char **ret, size_t *ret_size,
                             struct node_config_error *error)
{
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        snprintf(error->text, sizeof error->text, "%.200s: %.290s", path,
                 file_explain(path, errno).text);
        return errno == ENOENT ? STATUS_NOT_FOUND : STATUS_IO;
    }
    char *bytes = kv_alloc(CONFIG_FILE_BYTES_MAX + 1);
    size_t size = fread(bytes, 1, CONFIG_FILE_BYTES_MAX + 1, file);
    bool failed = ferror(file) != 0;
    fclose(file);
    if (failed || size > CONFIG_FILE_BYTES_MAX) {
        snprintf(error->text, sizeof error->text, "%.200s: %s", path,
                 failed ? "cannot be read" : "too large for a cluster file");
        kv_free(bytes);
        return failed ? STATUS_IO : STATUS_INVALID;
    }
    *ret = bytes;
    *ret_size = size;
    return STATUS_OK;
}

/* After a failure the warning leads the error, because it is the likely cause. */
static void add_warning(const char *path, const struct config_yaml_error *warning,
                        enum status status, struct node_config *config,
                        struct node_config_error *error)
{
    if (status == STATUS_OK) {
        snprintf(config->warning, sizeof config->warning, "%.200s:%zu: %s", path, warning->line,
                 warning->text);
        return;
    }
    const struct node_config_error failure = *error;
    snprintf(error->text, sizeof error->text, "%.100s:%zu: %.160s; %.220s", path, warning->line,
             warning->text, failure.text);
}

enum status node_config_read(const char *path, struct node_config *ret,
                             struct node_config_error *error)
{
    char *bytes = NULL;
    size_t size = 0;
    enum status status = read_file(path, &bytes, &size, error);
    if (status != STATUS_OK) {
        return status;
    }
    *ret = (struct node_config){0};
    struct reader reader = {.path = path, .config = ret, .error = error};
    struct config_yaml_error problem;
    struct config_yaml_error warning;
    if (!config_yaml_load(kv_slice_of(bytes, size), &reader.document, &problem, &warning)) {
        snprintf(error->text, sizeof error->text, "%.200s:%zu: %s", path, problem.line,
                 problem.text);
        status = STATUS_INVALID;
    } else {
        yaml_node_t *root = yaml_document_get_root_node(&reader.document);
        if (root == NULL || root->type != YAML_MAPPING_NODE) {
            status = fail(&reader, root,
                          "a cluster file must be a mapping with cluster, partitions and nodes");
        } else {
            status = read_root(&reader, root);
        }
        if (status == STATUS_OK) {
            status = check_relations(&reader, root);
        }
        yaml_document_delete(&reader.document);
    }
    if (warning.line != 0) {
        add_warning(path, &warning, status, ret, error);
    }
    kv_free(bytes);
    return status;
}

void node_config_single(struct node_config *ret, const char *endpoint, uint32_t partitions)
{
    *ret = (struct node_config){
        .name = "dev", .partitions = partitions, .node_count = 1, .group_count = partitions + 1};
    ret->nodes[0].node = (kv_node_id){1};
    snprintf(ret->nodes[0].endpoint, sizeof ret->nodes[0].endpoint, "%s", endpoint);
    node_config_spread(ret, NODE_CONFIG_MEMBERS_DEFAULT);
}

const struct node_config_node *node_config_find(const struct node_config *config, kv_node_id node)
{
    for (uint32_t i = 0; i < config->node_count; i++) {
        if (kv_node_equal(config->nodes[i].node, node)) {
            return &config->nodes[i];
        }
    }
    return NULL;
}

bool node_config_hosts(const struct node_config *config, kv_group_id group, kv_node_id node)
{
    const struct wire_config *members = &config->groups[group.value];
    for (uint32_t i = 0; i < members->count; i++) {
        if (kv_node_equal(members->members[i].node, node)) {
            return true;
        }
    }
    return false;
}

kv_group_set node_config_to_directory(const struct node_config *config, uint32_t founded,
                                      kv_node_id self, struct wire_directory *ret)
{
    struct wire_wanted *wanted = &ret->wanted;
    kv_group_set hosted = {0};
    wire_directory_found(ret, founded > 0 ? founded
                                          : 1); /* a user of the multicast may have one group */
    ret->partitions = config->partitions;
    ret->moves = config->partitions - founded; /* as many births at least */
    wanted->group_count = config->group_count;
    memcpy(wanted->name, config->name, sizeof config->name);
    for (uint32_t i = 0; i < config->node_count; i++) {
        struct wire_directory_node *node = &wanted->nodes[config->nodes[i].node.value];
        node->state = WIRE_NODE_IN;
        memcpy(node->endpoint, config->nodes[i].endpoint, sizeof node->endpoint);
        memcpy(node->machine, config->nodes[i].machine, sizeof node->machine);
        memcpy(node->zone, config->nodes[i].zone, sizeof node->zone);
    }
    for (uint16_t g = 0; g < config->group_count; g++) {
        wanted->founders[g] = wanted->voters[g] = ret->members[g].config = config->groups[g];
        hosted.bits |= (uint64_t)node_config_hosts(config, (kv_group_id){g}, self) << g;
    }
    return hosted;
}

void node_config_of_directory(const struct wire_directory *directory, struct node_config *ret)
{
    const struct wire_wanted *wanted = &directory->wanted;
    snprintf(ret->name, sizeof ret->name, "%.*s", NODE_CONFIG_NAME_BYTES_MAX, wanted->name);
    ret->partitions = directory->partitions;
    ret->group_count = wanted->group_count;
    ret->node_count = 0;
    for (uint16_t id = 1; id <= KV_NODES_MAX; id++) {
        if (wanted->nodes[id].state != WIRE_NODE_NONE &&
            !wire_directory_is_away(directory, (kv_node_id){id})) {
            struct node_config_node *node = &ret->nodes[ret->node_count++];
            *node = (struct node_config_node){.node = {id}};
            memcpy(node->endpoint, wanted->nodes[id].endpoint, sizeof node->endpoint);
            memcpy(node->machine, wanted->nodes[id].machine, sizeof node->machine);
            memcpy(node->zone, wanted->nodes[id].zone, sizeof node->zone);
        }
    }
    for (uint32_t g = 0; g < KV_GROUPS_MAX; g++) {
        ret->groups[g] = directory->members[g].config;
    }
}
