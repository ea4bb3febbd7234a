/* SPDX-License-Identifier: Apache-2.0 */
/* health: judging and printing a kv_cluster_status. */
#include "client/kvctl/health.h"
#include "client/kvctl/security.h"

#include <stdio.h>
#include <string.h>

const char *kvctl_group_text(uint32_t group)
{
    static char text[16];
    snprintf(text, sizeof(text), "%u", group);
    return group == 0 ? "oracle" : text;
}

static const char *group_sentence(uint32_t group)
{
    static char text[32];
    snprintf(text, sizeof(text), group == 0 ? "the oracle" : "partition %u", group);
    return text;
}

static void add_problem(struct kvctl_health *health, json_t *sentence)
{
    json_array_append_new(health->problems, sentence);
    health->healthy = false;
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

/* How many members a group has when no file tells. */
static uint32_t members_assumed(const kv_cluster_status *status, uint32_t heard)
{
    const uint32_t nodes = kv_cluster_status_nodes(status);
    const uint32_t placed =
        nodes < NODE_CONFIG_MEMBERS_DEFAULT ? nodes : NODE_CONFIG_MEMBERS_DEFAULT;
    return heard > placed ? heard : placed;
}

static bool is_learner(kv_member_status member)
{
    return strcmp(member.role, "learner") == 0;
}

/* Whether a majority is left when so many more are lost. */
static bool has_quorum(const struct kvctl_group_health *group, uint32_t lost)
{
    return 2 * (group->reachable - group->learners) > group->members + 2 * lost;
}

uint32_t kvctl_health_voters(const kv_cluster_status *status, uint32_t group)
{
    uint64_t newest = 0, version = 0;
    uint32_t voters = 0;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const char *digits = kv_cluster_status_node_note(status, i, "voters");
        if (kvctl_number_parse(kv_cluster_status_node_note(status, i, "directory"), UINT64_MAX,
                               &version) &&
            version > newest && group < strlen(digits)) {
            newest = version;
            voters = (uint32_t)(digits[group] - '0');
        }
    }
    return voters;
}

static void judge_group(const kv_cluster_status *status, const struct node_config *config,
                        uint32_t group, struct kvctl_health *health)
{
    struct kvctl_group_health *judged = &health->groups[group];
    for (uint32_t i = 0; i < kv_cluster_status_members(status); i++) {
        const kv_member_status member = kv_cluster_status_member(status, i);
        if (member.group != group) {
            continue;
        }
        judged->reachable++;
        judged->learners += is_learner(member);
        if (member.term > judged->term) {
            judged->term = member.term;
            judged->leader = 0;
        }
        if (member.term == judged->term && strcmp(member.role, "leader") == 0) {
            judged->leader = member.node;
        }
    }
    const uint32_t voters = kvctl_health_voters(status, group);
    judged->members = voters > 0 ? voters
                      : config != NULL && group < config->group_count
                          ? config->groups[group].count
                          : members_assumed(status, judged->reachable);
    if (judged->leader == 0) {
        add_problem(health, kvctl_text_json("%s has no leader", group_sentence(group)));
    }
    if (judged->reachable * 2 <= judged->members) {
        add_problem(health,
                    kvctl_text_json("%s has no quorum: %u of %u members are reachable",
                                    group_sentence(group), judged->reachable, judged->members));
    } else if (!has_quorum(judged, 0)) {
        add_problem(health, kvctl_text_json("%s has no quorum: %u of %u members have their data",
                                            group_sentence(group),
                                            judged->reachable - judged->learners, judged->members));
    } else if (judged->reachable < judged->members && !has_quorum(judged, 1)) {
        health->degraded = true;
        json_array_append_new(
            health->warnings,
            kvctl_text_json(
                "%s is degraded: survives no further loss; %u of %u members are reachable",
                group_sentence(group), judged->reachable, judged->members));
    }
}

/* Digests are comparable where two members of a group have executed the same prefix. Nodes of version 0.1 tell figures of different moments;
 * their members compare themselves all the same. */
static void judge_digests(const kv_cluster_status *status, struct kvctl_health *health)
{
    const uint32_t count = kv_cluster_status_members(status);
    for (uint32_t i = 0; i < count; i++) {
        const kv_member_status a = kv_cluster_status_member(status, i);
        for (uint32_t j = i + 1; j < count; j++) {
            const kv_member_status b = kv_cluster_status_member(status, j);
            if (a.group == b.group && a.delivered == b.delivered && a.applied == b.applied &&
                a.waiting == 0 && b.waiting == 0 && a.digest != b.digest) {
                add_problem(health, kvctl_text_json("%s: nodes %u and %u have delivered the same "
                                                    "commands and have different states",
                                                    group_sentence(a.group), a.node, b.node));
            }
        }
    }
}

static void judge_nodes(const kv_cluster_status *status, struct kvctl_health *health)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const uint32_t node = kv_cluster_status_node(status, i).node;
        const char *alarm = kv_cluster_status_node_alarm(status, i);
        bool learns = false;
        for (uint32_t m = 0; m < kv_cluster_status_members(status); m++) {
            const kv_member_status member = kv_cluster_status_member(status, m);
            learns = learns || (member.node == node && is_learner(member));
        }
        if (learns) {
            health->recovering = true;
            json_array_append_new(
                health->warnings,
                kvctl_text_json("node %u has not all of its data back: replace no other disk now",
                                node));
        }
        if (alarm[0] != '\0') {
            add_problem(health, kvctl_text_json("node %u: ALARM: %s", node, alarm));
        }
    }
}

/* A node that has been up for so long has been found by all who can find it. */
#define FOUND_MS 3000

static void judge_links_to(const kv_cluster_status *status, uint32_t i, struct kvctl_health *health)
{
    const kv_node_status to = kv_cluster_status_node(status, i);
    const char *why = kv_cluster_status_node_note(status, i, "why");
    char name[sizeof "link.4294967295"];
    if (why[0] != '\0') {
        json_array_append_new(health->warnings,
                              kvctl_text_json("node %u (%s): %s", to.node, to.endpoint, why));
    }
    snprintf(name, sizeof name, "link.%u", to.node);
    for (uint32_t k = 0; k < kv_cluster_status_nodes(status) && to.uptime_ms >= FOUND_MS; k++) {
        const kv_node_status from = kv_cluster_status_node(status, k);
        why = kv_cluster_status_node_note(status, k, name);
        if (why[0] != '\0' && from.uptime_ms >= FOUND_MS) {
            health->degraded = true;
            json_array_append_new(
                health->warnings,
                kvctl_text_json("node %u does not reach node %u at %s; trying again", from.node,
                                to.node, why));
        }
    }
}

static void judge_disks(const kv_cluster_status *status, struct kvctl_health *health)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const kv_node_status node = kv_cluster_status_node(status, i);
        if (node.no_space) {
            add_problem(health,
                        kvctl_text_json("node %u: its disk is almost full (%llu MiB free); groups "
                                        "that it leads take no writes",
                                        node.node,
                                        (unsigned long long)(node.disk_free / (1024 * 1024))));
        }
    }
}

void kvctl_health_of(const kv_cluster_status *status, const struct node_config *config,
                     struct kvctl_health *health)
{
    memset(health, 0, sizeof(*health));
    health->healthy = true;
    health->problems = json_array();
    health->warnings = json_array();
    /* The nodes know; the cluster file may have been changed since the cluster was made. */
    uint32_t partitions = kv_cluster_status_partitions(status);
    if (partitions == 0 && config != NULL) {
        partitions = config->partitions;
    }
    if (partitions > KV_GROUPS_MAX - 1) {
        partitions = KV_GROUPS_MAX - 1;
    }
    health->group_count = partitions + 1;
    for (uint32_t group = 0; group < health->group_count; group++) {
        judge_group(status, config, group, health);
    }
    if (kv_cluster_status_level(status) >= WIRE_LEVEL_EPOCH) {
        judge_digests(status, health);
    }
    judge_nodes(status, health);
    judge_disks(status, health);
    kvctl_health_judge_keys(status, health);
    kvctl_health_judge_calls(status, health);
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        judge_links_to(status, i, health);
    }
}

void kvctl_health_close(struct kvctl_health *health)
{
    json_decref(health->problems);
    json_decref(health->warnings);
    health->problems = health->warnings = NULL;
}

enum kvctl_exit kvctl_health_exit(const struct kvctl_health *health)
{
    return !health->healthy     ? KVCTL_EXIT_UNHEALTHY
           : health->recovering ? KVCTL_EXIT_RECOVERING
           : health->degraded   ? KVCTL_EXIT_DEGRADED
                                : KVCTL_EXIT_OK;
}

static const char *state_of(const struct kvctl_health *health)
{
    return !health->healthy     ? "NOT HEALTHY"
           : health->recovering ? "recovering"
           : health->degraded   ? "degraded: survives no further loss"
                                : "healthy";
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
                        kvctl_text_json("%016llx", (unsigned long long)member.digest));
    set_number(json, "keys", member.keys);
    set_number(json, "sessions", member.sessions);
    set_number(json, "commands", member.commands);
    set_number(json, "reads", member.reads);
    set_number(json, "checkpoint", member.checkpoint);
    return json;
}

static json_t *group_json(const kv_cluster_status *status, const struct kvctl_health *health,
                          uint32_t group)
{
    const struct kvctl_group_health *judged = &health->groups[group];
    json_t *json = json_object();
    json_t *members = json_array();
    set_number(json, "group", group);
    json_object_set_new(json, "leader",
                        judged->leader == 0 ? json_null() : json_integer(judged->leader));
    set_number(json, "term", judged->term);
    json_object_set_new(json, "quorum", json_boolean(has_quorum(judged, 0)));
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

json_t *kvctl_health_json(const kv_cluster_status *status, const struct kvctl_health *health)
{
    const char *name = kv_cluster_status_name(status);
    json_t *json = json_object();
    json_t *nodes = json_array();
    json_t *groups = json_array();
    json_object_set_new(json, "cluster", json_string(name == NULL ? "" : name));
    set_number(json, "partitions", health->group_count - 1);
    json_object_set_new(json, "healthy", json_boolean(health->healthy));
    json_object_set(json, "problems", health->problems);
    json_object_set_new(json, "degraded", json_boolean(health->degraded));
    json_object_set_new(json, "recovering", json_boolean(health->recovering));
    json_object_set(json, "warnings", health->warnings);
    const unsigned long long id = kv_cluster_status_id(status);
    json_object_set_new(json, "id", id == 0 ? json_null() : kvctl_text_json("%016llx", id));
    set_number(json, "level", kv_cluster_status_level(status));
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        json_t *node = node_json(kv_cluster_status_node(status, i));
        set_number(node, "level_max", kv_cluster_status_node_level(status, i));
        kvctl_health_keys_json(status, i, node);
        const char *monitor = kv_cluster_status_node_note(status, i, "monitor");
        if (monitor[0] != '\0') {
            json_object_set_new(node, "monitor", json_string(monitor));
        }
        kvctl_health_calls_json(status, i, node);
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

static void print_nodes(const kv_cluster_status *status, FILE *file)
{
    struct kvctl_table table = {.columns = 6};
    static const char *const heads[] = {"NODE", "ENDPOINT", "STATE", "UPTIME", "SYNCS", "DROPPED"};
    for (size_t i = 0; i < sizeof(heads) / sizeof(heads[0]); i++) {
        kvctl_table_add(&table, "%s", heads[i]);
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
    }
    kvctl_table_print(&table, file);
}

static void print_members(const kv_cluster_status *status, const struct kvctl_health *health,
                          FILE *file)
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

static void print_sentences(const json_t *sentences, FILE *file)
{
    for (size_t i = 0; i < json_array_size(sentences); i++) {
        fprintf(file, "%s! %s\n", i == 0 ? "\n" : "",
                json_string_value(json_array_get(sentences, i)));
    }
}

void kvctl_health_print(const kv_cluster_status *status, const struct kvctl_health *health,
                        FILE *file)
{
    const char *name = kv_cluster_status_name(status);
    fprintf(file, "cluster %s: %u nodes, %u partitions, %s\n\n", name == NULL ? "?" : name,
            kv_cluster_status_nodes(status), health->group_count - 1, state_of(health));
    print_nodes(status, file);
    fputc('\n', file);
    print_members(status, health, file);
    fprintf(file, "\nfeature level %u", kv_cluster_status_level(status));
    if (kv_cluster_status_id(status) != 0) {
        fprintf(file, ", cluster id %016llx", (unsigned long long)kv_cluster_status_id(status));
    }
    fputc('\n', file);
    kvctl_health_print_keys(status, file);
    print_sentences(health->problems, file);
    print_sentences(health->warnings, file);
}
