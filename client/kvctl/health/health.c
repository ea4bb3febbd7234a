/* SPDX-License-Identifier: Apache-2.0 */
/* health: printing a kv_cluster_status. */
#include "client/kvctl/health/health.h"

#include <stdio.h>
#include <string.h>

#include "client/lib/admin/kv_inspect.h"
#include "multicast/base/note.h"

const char *kvctl_group_text(uint32_t group)
{
    static char text[16];
    snprintf(text, sizeof(text), "%u", group);
    return group == 0 ? "oracle" : text;
}

/* The member of a group with the smallest node above `after`. Nodes answer in any order; people
 * look for them by number. */
static bool next_member(const kv_cluster_status *status, uint32_t group, uint32_t after,
                        kv_member_status *ret)
{
    bool found = false;
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        if (member.group == group && member.node > after && (!found || member.node < ret->node)) {
            *ret = member;
            found = true;
        }
    }
    return found;
}

enum kvctl_exit kvctl_health_exit(const struct health *health)
{
    return !health->healthy     ? KVCTL_EXIT_UNHEALTHY
           : health->recovering ? KVCTL_EXIT_RECOVERING
           : health->degraded   ? KVCTL_EXIT_DEGRADED
                                : KVCTL_EXIT_OK;
}

static const char *state_of(const struct health *health)
{
    return !health->healthy     ? "NOT HEALTHY"
           : health->recovering ? "recovering"
           : health->degraded   ? "degraded: survives no further loss"
                                : "healthy";
}

static json_t *problems_of(const struct health *health)
{
    return health_texts(health, PROBLEM_UNHEALTHY, PROBLEM_UNHEALTHY, false);
}

static json_t *warnings_of(const struct health *health)
{
    return health_texts(health, PROBLEM_RECOVERING, PROBLEM_ADVICE, false);
}

/* ---- JSON ---- */

static void set_number(json_t *json, const char *field, uint64_t number)
{
    json_object_set_new(json, field, json_integer((json_int_t)number));
}

static json_t *member_json(kv_member_status member)
{
    json_t *json = json_object();
    set_number(json, "node", member.node);
    json_object_set_new(json, "role", json_string(member.role));
    set_number(json, "leader", member.leader);
    set_number(json, "term", member.term);
    set_number(json, "last", member.last);
    set_number(json, "commit", member.commit);
    set_number(json, "applied", member.applied);
    set_number(json, "delivered", member.delivered);
    json_object_set_new(json, "digest",
                        format_text_json("%016llx", (unsigned long long)member.digest));
    set_number(json, "keys", member.keys);
    set_number(json, "sessions", member.sessions);
    set_number(json, "commands", member.commands);
    set_number(json, "reads", member.reads);
    set_number(json, "checkpoint", member.checkpoint);
    return json;
}

static json_t *group_json(const kv_cluster_status *status, const struct health *health,
                          uint32_t group)
{
    const struct health_group *judged = &health->groups[group];
    json_t *json = json_object();
    json_t *members = json_array();
    set_number(json, "group", group);
    json_object_set_new(json, "leader",
                        judged->leader == 0 ? json_null() : json_integer(judged->leader));
    set_number(json, "term", judged->term);
    json_object_set_new(json, "quorum", json_boolean(health_has_quorum(judged, 0)));
    kv_member_status member = {.node = 0};
    while (next_member(status, group, member.node, &member)) {
        json_array_append_new(members, member_json(member));
    }
    json_object_set_new(json, "members", members);
    return json;
}

void kvctl_health_workers_json(json_t *json, kv_node_status node)
{
    const char *state = node.workers_state == NULL ? "" : node.workers_state;
    set_number(json, "workers", node.workers);
    json_object_set_new(json, "workers_automatic", json_boolean(node.workers_automatic));
    json_object_set_new(json, "workers_state", json_string(state));
    set_number(json, "jobs", node.jobs);
    set_number(json, "jobs_out", node.jobs_out);
    set_number(json, "jobs_wait_us", node.jobs_wait_us);
    set_number(json, "jobs_work_us", node.jobs_work_us);
}

static json_t *node_json(kv_node_status node)
{
    json_t *json = json_object();
    set_number(json, "node", node.node);
    json_object_set_new(json, "endpoint", json_string(node.endpoint == NULL ? "" : node.endpoint));
    json_object_set_new(json, "reachable", json_boolean(node.reachable));
    if (node.reachable) {
        set_number(json, "uptime_ms", node.uptime_ms);
        set_number(json, "log_syncs", node.log_syncs);
        set_number(json, "log_bytes", node.log_bytes);
        set_number(json, "frames_dropped", node.frames_dropped);
        set_number(json, "log_files", node.log_files);
        set_number(json, "disk_free", node.disk_free);
        json_object_set_new(json, "no_space", json_boolean(node.no_space));
        kvctl_health_workers_json(json, node);
    }
    return json;
}

/* The fields are the numbers of the groups. */
static json_t *formats_json(const kv_cluster_status *status, uint32_t place)
{
    json_t *json = json_object();
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        char name[sizeof "4294967295"];
        (void)snprintf(name, sizeof name, "%u", group);
        if (health_format(status, place, group) != 0) {
            set_number(json, name, health_format(status, place, group));
        }
    }
    return json;
}

json_t *kvctl_health_json(const kv_cluster_status *status, const struct health *health)
{
    const char *name = kv_cluster_status_name(status);
    json_t *json = json_object();
    json_t *nodes = json_array();
    json_t *groups = json_array();
    json_object_set_new(json, "cluster", json_string(name == NULL ? "" : name));
    set_number(json, "partitions", health->group_count - 1);
    json_object_set_new(json, "healthy", json_boolean(health->healthy));
    json_object_set_new(json, "problems", problems_of(health));
    json_object_set_new(json, "degraded", json_boolean(health->degraded));
    json_object_set_new(json, "recovering", json_boolean(health->recovering));
    json_object_set_new(json, "warnings", warnings_of(health));
    json_object_set(json, "findings", health->findings);
    const unsigned long long id = kv_cluster_status_id(status);
    json_object_set_new(json, "id", id == 0 ? json_null() : format_text_json("%016llx", id));
    set_number(json, "level", kv_cluster_status_level(status));
    json_object_set_new(json, "last_backup_us", health_backup_json(status));
    json_object_set_new(json, "frozen_prefixes", json_integer(health_frozen_prefixes(status)));
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        json_t *node = node_json(kv_cluster_status_node(status, i));
        set_number(node, "level_max", kv_cluster_status_node_level(status, i));
        kvctl_health_keys_json(status, i, node);
        const char *monitor = kv_cluster_status_node_note(status, i, NOTE_MONITOR);
        if (monitor[0] != '\0') {
            json_object_set_new(node, "monitor", json_string(monitor));
        }
        const char *machine = kv_cluster_status_node_note(status, i, NOTE_MACHINE);
        if (machine[0] != '\0') {
            json_object_set_new(node, "machine", json_string(machine));
        }
        const char *zone = kv_cluster_status_node_zone(status, i);
        if (zone[0] != '\0') {
            json_object_set_new(node, "zone", json_string(zone));
        }
        kvctl_health_calls_json(status, i, node);
        json_object_set_new(node, "checkpoint_formats", formats_json(status, i));
        json_array_append_new(nodes, node);
    }
    for (uint32_t group = 0; group < health->group_count; group++) {
        json_array_append_new(groups, group_json(status, health, group));
    }
    json_object_set_new(json, "nodes", nodes);
    json_object_set_new(json, "groups", groups);
    return json;
}

/* ---- Tables ---- */

static bool has_label(const kv_cluster_status *status, const char *name)
{
    bool has = false;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        has = has || kv_cluster_status_node_note(status, i, name)[0] != '\0';
    }
    return has;
}

static void add_label(struct kvctl_table *table, const char *label)
{
    kvctl_table_add(table, "%s", label[0] == '\0' ? "-" : label);
}

static void print_nodes(const kv_cluster_status *status, FILE *file)
{
    static const char *const heads[] = {"NODE", "ENDPOINT", "STATE", "UPTIME", "SYNCS", "DROPPED"};
    const uint32_t always = sizeof heads / sizeof heads[0];
    const bool machines = has_label(status, NOTE_MACHINE);
    const bool zones = has_label(status, NOTE_ZONE);
    struct kvctl_table table = {.columns = always + machines + zones};
    for (size_t i = 0; i < always; i++) {
        kvctl_table_add(&table, "%s", heads[i]);
    }
    if (machines) {
        kvctl_table_add(&table, "MACHINE");
    }
    if (zones) {
        kvctl_table_add(&table, "ZONE");
    }
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const kv_node_status node = kv_cluster_status_node(status, i);
        kvctl_table_add(&table, "%u", node.node);
        kvctl_table_add(&table, "%s", node.endpoint == NULL ? "" : node.endpoint);
        kvctl_table_add(&table, "%s", node.reachable ? "reachable" : "unreachable");
        if (node.reachable) {
            kvctl_table_add(&table, "%.1fs", (double)node.uptime_ms / 1000.0);
            kvctl_table_add(&table, "%llu", (unsigned long long)node.log_syncs);
            kvctl_table_add(&table, "%llu", (unsigned long long)node.frames_dropped);
        } else {
            for (int column = 0; column < 3; column++) {
                kvctl_table_add(&table, "-");
            }
        }
        if (machines) {
            add_label(&table, kv_cluster_status_node_note(status, i, NOTE_MACHINE));
        }
        if (zones) {
            add_label(&table, kv_cluster_status_node_zone(status, i));
        }
    }
    kvctl_table_print(&table, file);
}

static void print_members(const kv_cluster_status *status, const struct health *health, FILE *file)
{
    struct kvctl_table table = {.columns = 10};
    static const char *const heads[] = {"GROUP",  "NODE",    "ROLE",      "TERM",   "LAST",
                                        "COMMIT", "APPLIED", "DELIVERED", "DIGEST", "KEYS"};
    for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++) {
        kvctl_table_add(&table, "%s", heads[i]);
    }
    for (uint32_t group = 0; group < health->group_count; group++) {
        kv_member_status member = {.node = 0};
        while (next_member(status, group, member.node, &member)) {
            kvctl_table_add(&table, "%s", kvctl_group_text(group));
            kvctl_table_add(&table, "%u", member.node);
            kvctl_table_add(&table, "%s", member.role);
            kvctl_table_add(&table, "%llu", (unsigned long long)member.term);
            kvctl_table_add(&table, "%llu", (unsigned long long)member.last);
            kvctl_table_add(&table, "%llu", (unsigned long long)member.commit);
            kvctl_table_add(&table, "%llu", (unsigned long long)member.applied);
            kvctl_table_add(&table, "%llu", (unsigned long long)member.delivered);
            kvctl_table_add(&table, "%016llx", (unsigned long long)member.digest);
            kvctl_table_add(&table, "%llu", (unsigned long long)member.keys);
        }
    }
    kvctl_table_print(&table, file);
}

/* Frees them. */
static void print_sentences(json_t *sentences, FILE *file)
{
    for (size_t i = 0; i < json_array_size(sentences); i++) {
        fprintf(file, "%s! %s\n", i == 0 ? "\n" : "",
                json_string_value(json_array_get(sentences, i)));
    }
    json_decref(sentences);
}

void kvctl_health_print(const kv_cluster_status *status, const struct health *health,
                        const char *dir_option, FILE *file)
{
    const char *name = kv_cluster_status_name(status);
    fprintf(file, "cluster %s: %u nodes, %u partition%s, %s\n\n", name == NULL ? "?" : name,
            kv_cluster_status_nodes(status), health->group_count - 1,
            health->group_count == 2 ? "" : "s", state_of(health));
    print_nodes(status, file);
    fputc('\n', file);
    print_members(status, health, file);
    /* One node is a deliberate choice, so this is no finding for monitors to report. */
    if (kv_cluster_status_nodes(status) == 1 && health->groups[0].members == 1) {
        fputs(
            "\nthis cluster has one copy of its data, and cannot survive the failure of its node\n",
            file);
    }
    fprintf(file, "\nfeature level %u", kv_cluster_status_level(status));
    if (!kv_cluster_status_knows_level(status)) {
        fputs(" on the nodes that answer, which may not know the cluster's yet", file);
    }
    if (kv_cluster_status_id(status) != 0) {
        fprintf(file, ", cluster id %016llx", (unsigned long long)kv_cluster_status_id(status));
    }
    fputc('\n', file);
    kvctl_health_print_keys(status, dir_option, file);
    if (health_backup_us(status) != 0) {
        fprintf(file, "%s\n", health_backup_text(health_backup_us(status)).text);
    }
    if (health_frozen_prefixes(status) > 0) {
        fprintf(file, "frozen prefixes: %u; see 'kvctl freeze'\n", health_frozen_prefixes(status));
    }
    print_sentences(problems_of(health), file);
    print_sentences(warnings_of(health), file);
}
