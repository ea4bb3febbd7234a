/* SPDX-License-Identifier: Apache-2.0 */
/* doctor: the nodes' reports, judged. Each finding says what to do. It changes nothing and puts no
 * load on a disk. */
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "client/kvctl/cli/standby.h"
#include "client/kvctl/health/health.h"
#include "client/kvctl/health/inspect.h"
#include "client/lib/admin/kv_directory.h"
#include "client/lib/admin/kv_inspect.h"
#include "client/survey/latency.h"
#include "client/survey/links.h"
#include "client/survey/sizes.h"
#include "multicast/base/note.h"

/* Each write waits for a sync, and a spinning disk of its own is faster than this. */
#define SYNC_MEDIAN_MS_MAX 20
/* A quarter of the election timeout. */
#define SYNC_P99_MS_MAX 250
/* Far beyond what NTP leaves. */
#define CLOCK_APART_US_MAX 500e3
/* The usual 1024 are fewer than a thousand clients. */
#define FILES_LEAST 4096
/* All links of five nodes; the metrics have the others. */
#define LINK_ROWS_MAX 20
/* Free space in reserves: time to act before writes are refused. */
#define RESERVES_LEAST 4
/* An election takes two round trips and two syncs, and has to fit into its timeout. */
#define ROUND_TRIPS_PER_ELECTION 3

/* Longer than a burst, an election or a snapshot's pause. */
#define QUEUE_LASTED_US_MAX 5e6

#define MIB                 (1024.0 * 1024)

struct doctor {
    const struct survey *survey;
    json_t *findings;
    const char *check; /* that runs */
    bool has_problem, has_warning;
};

/* One that has given a report. */
struct patient {
    uint32_t place; /* in the status */
    kv_node_status node;
    const char *version;
    json_t *report;
};

__attribute__((format(printf, 4, 5))) static void find(struct doctor *doctor, enum problem kind,
                                                       const char *advice, const char *format, ...)
{
    const bool grave = problem_table[kind].severity == PROBLEM_UNHEALTHY;
    const bool is_note = problem_table[kind].flag == PROBLEM_NOTE;
    const char *mild = is_note ? "note" : "warning";
    va_list arguments;
    va_start(arguments, format);
    json_array_append_new(doctor->findings,
                          json_pack("{ss ss so? ss ss}", "verdict", grave ? "problem" : mild,
                                    "check", doctor->check, "finding",
                                    json_vsprintf(format, arguments), "advice", advice, "kind",
                                    problem_table[kind].name));
    va_end(arguments);
    doctor->has_problem = doctor->has_problem || grave;
    doctor->has_warning = doctor->has_warning || (!grave && !is_note);
}

static const json_t *machine_field(const struct patient *patient, const char *name)
{
    return json_object_get(json_object_get(patient->report, "machine"), name);
}

static void check_sync(struct doctor *doctor, const struct patient *patient)
{
    struct latency sync = {0};
    const json_t *before = json_object_get(patient->report, "sync_before");
    latency_add_gain(&sync, json_object_get(patient->report, "sync"), before);
    const double median_ms = latency_quantile_ms(&sync, 0.5);
    const double p99_ms = latency_quantile_ms(&sync, 0.99);
    if (median_ms > SYNC_MEDIAN_MS_MAX || p99_ms > SYNC_P99_MS_MAX) {
        find(doctor, PROBLEM_SLOW_SYNC, "put its data directory on a dedicated SSD",
             "node %u: syncs of the last seconds took %.1f ms (median), %.1f ms (p99)",
             patient->node.node, median_ms, p99_ms);
    }
    if (json_is_true(machine_field(patient, "no_sync"))) {
        find(doctor, health_no_sync_kind(doctor->survey->status),
             "restart it without --unsafe-no-sync",
             "node %u does not sync: a power cut loses acknowledged writes", patient->node.node);
    }
    if (json_is_true(machine_field(patient, "in_memory"))) {
        find(doctor, PROBLEM_IN_MEMORY, "move its --dir to a disk",
             "node %u keeps its data on tmpfs", patient->node.node);
    }
}

/* The node read its clock between question and answer, so a slow network is never taken for a wrong
 * clock. */
static void check_clock(struct doctor *doctor, const struct patient *patient)
{
    const double ahead_us =
        survey_number(patient->report, "clock_us") - survey_number(patient->report, "heard_us");
    const double behind_us =
        (double)doctor->survey->asked_us - survey_number(patient->report, "clock_us");
    if (ahead_us > CLOCK_APART_US_MAX || behind_us > CLOCK_APART_US_MAX) {
        find(doctor, PROBLEM_CLOCK,
             "run NTP on both; data is safe, but certificates, expiry times and traces depend "
             "on the clock",
             "node %u: its clock is %.1f s %s this machine's", patient->node.node,
             (ahead_us > 0 ? ahead_us : behind_us) / 1e6, ahead_us > 0 ? "ahead of" : "behind");
    }
    const char *lead = kv_cluster_status_node_note(doctor->survey->status, patient->place,
                                                   problem_table[PROBLEM_CLOCK_LEAD].note);
    if (lead[0] != '\0') {
        find(doctor, PROBLEM_CLOCK_LEAD, "correct any wrong clock, and wait", "node %u: %s",
             patient->node.node, lead);
    }
}

static void check_limits(struct doctor *doctor, const struct patient *patient)
{
    const double files = json_number_value(machine_field(patient, "files_max"));
    if (files < FILES_LEAST) {
        find(doctor, PROBLEM_FILE_LIMIT, "start it with 'ulimit -n 65536' or LimitNOFILE=65536",
             "node %u can open only %.0f files, and each client needs one", patient->node.node,
             files);
    }
    const double limit = json_number_value(machine_field(patient, "memory_limit_bytes"));
    const double planned = json_number_value(machine_field(patient, "planned_memory_bytes"));
    if (limit > 0 && planned > limit) {
        find(doctor, PROBLEM_MEMORY_LIMIT,
             "raise the limit, lower --write-buffer-mib, or keep fewer partitions on the node "
             "(docs/operations/disks.md)",
             "node %u may need %.0f MiB under load, but its memory limit is %.0f MiB",
             patient->node.node, planned / MIB, limit / MIB);
    }
}

/* The last row is for a node that names no limit. */
static const struct limit {
    const char *name, *text, *advice;
} limits[] = {
    {"cpu", "; the limit is its CPU",
     "see 'kvctl top'; reduce that load, or add partitions (docs/operations/overload.md)"},
    {"disk", "; the limit is its disk",
     "see 'kvctl top'; reduce that load, or give the node a faster disk or more memory "
     "(docs/operations/overload.md)"},
    {"links", "; the limit is its links, or the nodes at their other ends",
     "see 'kvctl top'; reduce that load, or check the bandwidth to the other replicas and to "
     "clients (docs/operations/overload.md)"},
    {"procedures", "; the limit is the time that procedure calls take",
     "see 'kvctl top'; make fewer or shorter calls, or spread them over more tags and nodes "
     "(docs/use/procedures.md)"},
    {NULL, "",
     "see 'kvctl top'; reduce that load, or add partitions (docs/operations/overload.md)"},
};

static void check_queue(struct doctor *doctor, const struct patient *patient)
{
    const double lasted_us = survey_number(patient->report, "queue_lasted_us");
    const json_t *heaviest = json_array_get(json_object_get(patient->report, "heavy_users"), 0);
    if (lasted_us < QUEUE_LASTED_US_MAX) {
        return;
    }
    json_t *user = heaviest == NULL ? json_string("it has begun none lately")
                                    : json_sprintf("user %s has %.0f %% of the work of group %.0f",
                                                   survey_word(heaviest, "user"),
                                                   survey_number(heaviest, "percent_of_group"),
                                                   survey_number(heaviest, "group"));
    const char *name = survey_word(patient->report, "queue_limit");
    const struct limit *limit = limits;
    while (limit->name != NULL && strcmp(limit->name, name) != 0) {
        limit++;
    }
    find(doctor, PROBLEM_OVERLOADED, limit->advice,
         "node %u: for %.0f s, requests have waited for their turn, now up to %.0f ms; %s%s",
         patient->node.node, lasted_us / 1e6,
         survey_number(patient->report, "queue_delay_us") / 1e3, json_string_value(user),
         limit->text);
    json_decref(user);
}

static void check_sizes(struct doctor *doctor, const struct patient *patient)
{
    for (uint32_t group = 0; group < KV_GROUPS_MAX; group++) {
        const struct balance_size size = survey_size(doctor->survey->status, patient->place, group);
        const double used = (double)size.used_bytes;
        const double limit = (double)size.limit_bytes;
        if (limit > 0 && used >= BALANCE_FULL_SHARE * limit) {
            find(doctor, PROBLEM_SIZE_LIMIT,
                 group == 0 ? "send placed keys home with 'kvctl move --home', or restart the node "
                              "with a higher --state-gib-max"
                            : "move data away with 'kvctl partition even', 'kvctl move --tag' or "
                              "'kvctl partition add'; or restart the node with a higher "
                              "--state-gib-max",
                 "node %u: group %u has %.0f MiB, which is %.0f %% of --state-gib-max; it rejects "
                 "writes at that limit",
                 patient->node.node, group, used / MIB, 100 * used / limit);
        }
    }
}

static void check_space(struct doctor *doctor, const struct patient *patient)
{
    check_sizes(doctor, patient);
    const double reserve = json_number_value(machine_field(patient, "reserve_bytes"));
    if ((double)patient->node.disk_free < RESERVES_LEAST * reserve) {
        find(doctor, patient->node.no_space ? PROBLEM_DISK_FULL : PROBLEM_DISK_LOW,
             "enlarge its disk, or delete keys and run 'kvctl compact'",
             "node %u has %.0f MiB free, and rejects writes below %.0f MiB", patient->node.node,
             (double)patient->node.disk_free / MIB, reserve / MIB);
    }
}

static struct patient patient_at(const struct doctor *doctor, uint32_t place)
{
    const kv_node_status node = kv_cluster_status_node(doctor->survey->status, place);
    return (struct patient){
        place, node, kv_cluster_status_node_note(doctor->survey->status, place, NOTE_VERSION),
        doctor->survey->answers[node.node]};
}

/* With whom the others are compared; there is one. */
static struct patient first_patient(const struct doctor *doctor)
{
    uint32_t place = 0;
    while (patient_at(doctor, place).report == NULL) {
        place++;
    }
    return patient_at(doctor, place);
}

static void check_version(struct doctor *doctor, const struct patient *patient)
{
    const struct patient first = first_patient(doctor);
    const double known = survey_number(patient->report, "level_known");
    const uint32_t level = kv_cluster_status_level(doctor->survey->status);
    if (strcmp(patient->version, first.version) != 0) {
        find(doctor, PROBLEM_VERSIONS, "finish the upgrade", "node %u runs %s, node %u %s",
             patient->node.node, patient->version, first.node.node, first.version);
    } else if (known > level && kv_cluster_status_knows_level(doctor->survey->status)) {
        find(doctor, PROBLEM_VERSIONS, "once all nodes run the new kvd, run 'kvctl upgrade'",
             "node %u supports feature level %.0f, but the cluster is at %u", patient->node.node,
             known, level);
    }
}

static void check_settings(struct doctor *doctor, const struct patient *patient)
{
    const struct patient first = first_patient(doctor);
    json_t *own = json_object_get(patient->report, "settings");
    for (void *at = json_object_iter(own); at != NULL; at = json_object_iter_next(own, at)) {
        const char *name = json_object_iter_key(at);
        const char *other = survey_word(json_object_get(first.report, "settings"), name);
        if (other[0] != '\0' && strcmp(other, survey_word(own, name)) != 0) {
            find(doctor, PROBLEM_SETTINGS,
                 "use the same value on all nodes, unless the difference is intended",
                 "%s is %s at node %u, %s at node %u", name, survey_word(own, name),
                 patient->node.node, other, first.node.node);
        }
    }
    if (strcmp(survey_word(patient->report, "log_level"), "debug") == 0) {
        find(doctor, PROBLEM_SETTINGS, "run 'kvctl log info'",
             "node %u has debug logging on, which slows it down", patient->node.node);
    }
}

static void check_ports(struct doctor *doctor, const struct patient *patient)
{
    const kv_cluster_status *status = doctor->survey->status;
    char note[NOTE_NAME_BYTES];
    snprintf(note, sizeof note, NOTE_LINK, patient->node.node);
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const char *why = kv_cluster_status_node_note(status, i, note);
        if (why[0] != '\0') {
            find(doctor, PROBLEM_LINK_DOWN,
                 "check the firewall between them, and the endpoint in the cluster file",
                 "node %u cannot reach node %u at %s", kv_cluster_status_node(status, i).node,
                 patient->node.node, why);
        }
    }
}

/* A bad link is a problem that its node reports (check_health). */
static void check_distance(struct doctor *doctor, const struct patient *patient)
{
    const kv_cluster_status *status = doctor->survey->status;
    const json_t *settings = json_object_get(patient->report, "settings");
    const double election_ms = strtod(survey_word(settings, "--election-ms"), NULL);
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const uint32_t peer = kv_cluster_status_node(status, i).node;
        const struct survey_link link = survey_link_of(status, patient->place, peer);
        const double ms = (double)link.round_trip_us / 1e3;
        if (election_ms > 0 && ROUND_TRIPS_PER_ELECTION * ms > election_ms) {
            find(doctor, PROBLEM_LONG_LINK,
                 "start all nodes with an --election-ms of five times the longest round trip",
                 "node %u has a round trip of %.0f ms to node %u, and an election timeout of %.0f "
                 "ms",
                 patient->node.node, ms, peer, election_ms);
        }
    }
}

static void list_links(struct doctor *doctor)
{
    json_t *rows = survey_link_rows(doctor->survey->status, LINK_ROWS_MAX);
    for (size_t i = 0; i < json_array_size(rows); i++) {
        json_t *row = json_array_get(rows, i);
        const char *state = survey_word(row, "state");
        const bool good = strcmp(state, "good") == 0 || strcmp(state, "unknown") == 0;
        char round_trip[sizeof "not measured"] = "not measured";
        if (survey_number(row, "round_trip_ms") > 0) {
            (void)snprintf(round_trip, sizeof round_trip, "%.2f ms",
                           survey_number(row, "round_trip_ms"));
        }
        json_t *text = json_sprintf(
            "node %.0f to node %.0f: round trip %s, %.0f retransmissions%s%s",
            survey_number(row, "from"), survey_number(row, "to"), round_trip,
            survey_number(row, "retransmissions"), good ? "" : ", ", good ? "" : state);
        json_array_append_new(doctor->findings,
                              json_pack("{ss ss so sO}", "verdict", good ? "ok" : "note", "check",
                                        "links", "finding", text, "link", row));
    }
    json_decref(rows);
}

static void list_resources(struct doctor *doctor)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(doctor->survey->status); i++) {
        const struct patient patient = patient_at(doctor, i);
        const json_t *machine = json_object_get(patient.report, "machine");
        char limit[sizeof "18446744073709551615 MiB"] = "none";
        if (json_object_get(machine, "cores") == NULL) { /* no answer */
            continue;
        }
        if (survey_number(machine, "memory_limit_bytes") > 0) {
            (void)snprintf(limit, sizeof limit, "%.0f MiB",
                           survey_number(machine, "memory_limit_bytes") / MIB);
        }
        json_t *text = json_sprintf(
            "node %u: cores %.0f, memory limit %s, write buffer %.0f MiB, "
            "recent changes for watches %g MiB a partition, I/O threads %.0f",
            patient.node.node, survey_number(machine, "cores"), limit,
            survey_number(machine, "write_buffer_bytes") / MIB,
            survey_number(machine, "watch_ring_bytes") / MIB, survey_number(machine, "io_threads"));
        json_array_append_new(doctor->findings, json_pack("{ss ss so}", "verdict", "ok", "check",
                                                          "resources", "finding", text));
    }
}

static void list_formats(struct doctor *doctor)
{
    const kv_cluster_status *status = doctor->survey->status;
    for (uint32_t i = 0; i < kv_cluster_status_nodes(status); i++) {
        const uint32_t node = kv_cluster_status_node(status, i).node;
        const uint32_t old = health_old_formats(status, i);
        if (old > 0) {
            json_array_append_new(
                doctor->findings,
                json_pack("{ss ss so so}", "verdict", "note", "check", "formats", "finding",
                          json_sprintf("node %u keeps an old format in %u of its checkpoint files; "
                                       "a write may make it copy one at any time",
                                       node, old),
                          "advice",
                          json_sprintf("run 'kvctl compact %u' at a quiet time; it needs as much "
                                       "free disk space as the largest file has",
                                       node)));
        }
    }
}

static void list_backup(struct doctor *doctor)
{
    const uint64_t backup_us = health_backup_us(doctor->survey->status);
    if (backup_us != 0 && !health_backup_is_old(backup_us)) {
        json_array_append_new(doctor->findings,
                              json_pack("{ss ss ss}", "verdict", "ok", "check", "backup", "finding",
                                        health_backup_text(backup_us).text));
    }
}

static void check_answers(struct doctor *doctor)
{
    for (uint32_t i = 0; i < kv_cluster_status_nodes(doctor->survey->status); i++) {
        const struct patient patient = patient_at(doctor, i);
        if (patient.node.reachable && patient.version[0] == '\0') {
            doctor->check = "versions";
            find(doctor, PROBLEM_VERSIONS, "upgrade it",
                 "node %u runs a kvd that is too old to be examined", patient.node.node);
        } else if (patient.report == NULL) {
            doctor->check = "ports";
            find(doctor, PROBLEM_NODE_DOWN,
                 health_silence_remedy(doctor->survey->status, patient.node.node),
                 "node %u does not answer at %s, so it was not examined", patient.node.node,
                 patient.node.endpoint);
        }
    }
}

static void check_grant(void *doctor, const char *user, const char *grant, const char *procedures)
{
    if (procedures != NULL && procedures[0] == '\0') {
        find(doctor, PROBLEM_DEAD_GRANT,
             "load that procedure, or change the grant with 'kvctl user add'",
             "the grant '%s' of the user %s opens no procedure", grant, user);
    }
}

static void check_health(struct doctor *doctor, const struct node_config *config, kv_client *client)
{
    static const char advice[] = "see 'kvctl status', and docs/reference/problems.md";
    struct health health;
    health_of(doctor->survey->status, config, &health);
    health_judge_certificate(&health, "this user", kv_client_key_ends(client));
    if (kv_cluster_status_nodes(doctor->survey->status) == 1) {
        health_judge_replicas(doctor->survey->status, &health);
    }
    json_t *mirrors = kvctl_judge_mirrors(client, doctor->survey->status, &health);
    for (size_t i = 0; i < json_array_size(mirrors); i++) {
        json_array_append_new(doctor->findings,
                              json_pack("{ss ss sO}", "verdict", "ok", "check", "mirror", "finding",
                                        json_array_get(mirrors, i)));
    }
    json_decref(mirrors);
    doctor->check = "grants";
    if (health.healthy) { /* Otherwise this could wait for the oracle. */
        (void)kv_grant_list(client, /* name */ NULL, check_grant, doctor);
    }
    doctor->check = "health";
    for (size_t i = 0; i < json_array_size(health.findings); i++) {
        const json_t *finding = json_array_get(health.findings, i);
        if (health_kind(finding) != PROBLEM_CLOCK_LEAD) { /* check_clock reports that */
            find(doctor, health_kind(finding), advice, "%s", survey_word(finding, "text"));
        }
    }
    health_close(&health);
}

/* An operator who has switched a setting off has decided, and is not asked again. */
static void check_defaults(struct doctor *doctor, const kv_client *client)
{
    struct wire_directory *map = kv_alloc(sizeof *map);
    const bool is_known = kv_client_cluster_id(client) != 0 && kv_directory_get_known(client, map);
    doctor->check = "defaults";
    if (is_known && !map->homes.tags) {
        find(doctor, PROBLEM_OLD_DEFAULTS,
             "run 'kvctl tags enable', which is permanent (docs/operations/upgrade.md)",
             "hash tags are off; with them, keys that begin with the same {tag} share a partition, "
             "so their transactions and scans need no other one");
    }
    if (is_known && map->wanted.splits == WIRE_SPLITS_UNSET) {
        find(doctor, PROBLEM_OLD_DEFAULTS, "run 'kvctl partition split on'",
             "splits are off; with them, a large bucket or tag can move to another partition, and "
             "needs less memory for that");
    }
    if (is_known && map->wanted.rebalance == WIRE_REBALANCE_OFF &&
        !wire_wanted_has_planning(&map->wanted)) {
        find(doctor, PROBLEM_OLD_DEFAULTS, "run 'kvctl rebalance on' once any upgrade is finished",
             "the planner is off; with it, keys that are used together come to share a partition, "
             "and busy partitions are relieved");
    }
    kv_free(map);
}

static void check_gateways(struct doctor *doctor)
{
    json_t *rows = survey_gateways(doctor->survey);
    doctor->check = "gateways";
    for (size_t i = 0; i < json_array_size(rows); i++) {
        const json_t *row = json_array_get(rows, i);
        const char *thread = survey_word(row, "saturated");
        const bool is_loop = strcmp(thread, "loop") == 0;
        if (thread[0] != '\0') {
            find(doctor, PROBLEM_LOOP_SATURATED,
                 is_loop ? "start another gateway, and spread the Redis clients over both"
                         : "restart the gateway with more --io-threads than 'kvctl top' shows",
                 "the gateway on %s (%s): %s is saturated, while its machine has idle cores",
                 survey_word(row, "host"), survey_word(row, "listeners"),
                 is_loop ? "its event loop" : "an I/O thread");
        }
    }
    json_decref(rows);
}

static void check_nodes(struct doctor *doctor)
{
    static const struct {
        const char *name;
        void (*run)(struct doctor *doctor, const struct patient *patient);
    } checks[] = {{"ports", check_ports},
                  {"sync", check_sync},
                  {"clock", check_clock},
                  {"limits", check_limits},
                  {"space", check_space},
                  {"versions", check_version},
                  {"configuration", check_settings},
                  {"distance", check_distance},
                  {"queue", check_queue}};
    const uint32_t nodes = kv_cluster_status_nodes(doctor->survey->status);
    for (size_t c = 0; c < sizeof checks / sizeof checks[0]; c++) {
        const size_t before = json_array_size(doctor->findings);
        uint32_t examined = 0;
        doctor->check = checks[c].name;
        for (uint32_t i = 0; i < nodes; i++) {
            const struct patient patient = patient_at(doctor, i);
            if (patient.report != NULL) {
                checks[c].run(doctor, &patient);
                examined++;
            }
        }
        if (examined > 0 && json_array_size(doctor->findings) == before) {
            json_array_append_new(doctor->findings,
                                  json_pack("{ss ss so}", "verdict", "ok", "check", doctor->check,
                                            "finding",
                                            json_sprintf("at %u of %u nodes", examined, nodes)));
        }
    }
}

static void print_findings(const json_t *findings)
{
    struct kvctl_table table = {.columns = 3};
    for (size_t i = 0; i < json_array_size(findings); i++) {
        const json_t *finding = json_array_get(findings, i);
        kvctl_table_add(&table, "%s", survey_word(finding, "verdict"));
        kvctl_table_add(&table, "%s", survey_word(finding, "check"));
        kvctl_table_add(&table, "%s", survey_word(finding, "finding"));
        if (json_object_get(finding, "advice") != NULL) {
            kvctl_table_add(&table, " ");
            kvctl_table_add(&table, " ");
            kvctl_table_add(&table, "-> %s", survey_word(finding, "advice"));
        }
    }
    kvctl_table_print(&table, stdout);
}

enum kvctl_exit kvctl_doctor(struct kvctl_inspect *inspect)
{
    const enum kvctl_exit code =
        kvctl_inspect_ask(inspect, 0, json_pack("{ss sb}", "ask", "report", "load", true));
    if (code != KVCTL_EXIT_OK) {
        return code;
    }
    struct doctor doctor = {.survey = &inspect->survey, .findings = json_array()};
    check_health(&doctor, inspect->target.config, inspect->client);
    check_answers(&doctor);
    check_nodes(&doctor);
    check_gateways(&doctor);
    check_defaults(&doctor, inspect->client);
    list_formats(&doctor);
    list_backup(&doctor);
    list_resources(&doctor);
    list_links(&doctor);
    if (inspect->options->output == KVCTL_OUTPUT_JSON) {
        kvctl_print_records_result(inspect->options, doctor.findings);
    } else {
        print_findings(doctor.findings);
        json_decref(doctor.findings);
    }
    return doctor.has_problem   ? KVCTL_EXIT_UNHEALTHY
           : doctor.has_warning ? KVCTL_EXIT_DEGRADED
                                : KVCTL_EXIT_OK;
}
