/* SPDX-License-Identifier: Apache-2.0 */
/* monitor_metrics: Prometheus' text format 0.0.4. A name that ends in _total is a counter, any
 * other number a gauge. */
#include <dirent.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "oracle/kvd/monitor/monitor_internal.h"
#include "oracle/kvd/monitor/monitor_log.h"

/* X("name", value, "help") */
#define NODE_METRICS(X)                                                                            \
    X("kv_alarm", is_alarmed(facts), "1 if this node's data needs an operator's attention.")       \
    X("kv_feature_level", facts->level, "The cluster's active feature level.")                     \
    X("kv_feature_level_max", facts->level_max, "Highest feature level that this node allows.")    \
    X("kv_disk_free_bytes", facts->disk_free_bytes, "Free space on the data directory's disk.")    \
    X("kv_disk_reserve_bytes", facts->reserve_bytes,                                               \
      "Free space below which writes are rejected.")                                               \
    X("kv_log_written_bytes_total", facts->log_written_bytes,                                      \
      "Bytes written to the write-ahead log.")                                                     \
    X("kv_log_held_bytes", facts->log_held_bytes, "Log bytes not yet covered by checkpoints.")     \
    X("kv_log_held_max_bytes", facts->log_held_bytes_max,                                          \
      "Log size above which writes are rejected.")                                                 \
    X("kv_log_kept_bytes", facts->log_kept_bytes, "Log on disk that is kept for other replicas.")  \
    X("kv_network_received_bytes_total", facts->received_bytes,                                    \
      "Bytes received from clients and nodes.")                                                    \
    X("kv_network_sent_bytes_total", facts->sent_bytes, "Bytes sent to clients and nodes.")        \
    X("kv_frames_dropped_total", facts->frames_dropped,                                            \
      "Frames dropped as malformed or from another cluster.")                                      \
    X("kv_log_lines_dropped_total", monitor_log_dropped(),                                         \
      "Log lines dropped because stderr was not read.")                                            \
    X("kv_access_refused_total", facts->refusals,                                                  \
      "Requests denied for lack of a certificate or permission.")                                  \
    X("kv_certificate_expiry_timestamp_seconds", facts->key_ends_s,                                \
      "Earliest expiry in the node's certificate chain; 0 without TLS.")                           \
    X("kv_peers_unreachable", facts->peers_unreachable,                                            \
      "Nodes that this node is not connected to.")                                                 \
    X("kv_queue_delay_seconds", (double)facts->queue.delay_us / 1e6,                               \
      "Longest wait of a request for its turn, in the last second.")                               \
    X("kv_queue_bytes", facts->queue.bytes, "Memory of the requests that wait for their turn.")    \
    X("kv_queue_refused_total", facts->queue.refusals,                                             \
      "Requests that have waited, and were refused.")                                              \
    X("kv_pool_threads", facts->workers, "The most threads that may run procedures.")

#define GROUP_METRICS(X)                                                                           \
    X("kv_group_has_leader", member->status.leader.value != 0,                                     \
      "1 if this replica knows a leader.")                                                         \
    X("kv_group_is_leader", member->status.role == WIRE_ROLE_LEADER,                               \
      "1 if this replica is the leader.")                                                          \
    X("kv_group_term", member->status.term.value, "Raft term; rises with each election.")          \
    X("kv_group_voters", member->voters, "Voting replicas in the group.")                          \
    X("kv_group_commit_index", member->status.commit.value,                                        \
      "Index of the last committed log entry.")                                                    \
    X("kv_group_applied_index", member->status.applied.value,                                      \
      "Index of the last applied log entry.")                                                      \
    X("kv_group_checkpoint_index", member->status.checkpoint.value,                                \
      "Index of the last checkpointed log entry.")                                                 \
    X("kv_group_checkpoints_total", member->checkpoints, "Checkpoints written.")                   \
    X("kv_group_state_bytes", member->state_bytes, "Size of the checkpoint file.")                 \
    X("kv_group_state_free_bytes", member->state_free_bytes,                                       \
      "Unused bytes in the checkpoint file.")                                                      \
    X("kv_group_state_max_bytes", member->state_bytes_max,                                         \
      "Used bytes in the checkpoint file above which writes are rejected.")                        \
    X("kv_group_compactions_total", member->compactions, "Compactions of the checkpoint file.")    \
    X("kv_group_replay_bytes", member->log_bytes_since_checkpoint,                                 \
      "Log bytes since the last checkpoint.")                                                      \
    X("kv_group_commands_total", member->status.commands, "Ordered commands applied.")             \
    X("kv_group_reads_total", member->status.reads, "Reads served.")                               \
    X("kv_group_waiting_commands", member->status.waiting,                                         \
      "Commands ordered but not yet finished.")                                                    \
    X("kv_group_clients", member->status.sessions, "Registered client sessions.")                  \
    X("kv_group_snapshots", member->views, "Open snapshots that this replica serves.")             \
    X("kv_group_snapshot_bytes", member->view_bytes, "Old rows kept for open snapshots.")          \
    X("kv_group_snapshots_expired_total", member->view_idle_drops,                                 \
      "Snapshots dropped after a minute without a read.")                                          \
    X("kv_group_snapshots_evicted_total", member->view_limit_drops,                                \
      "Snapshots dropped at the limit on their number or memory.")                                 \
    X("kv_group_call_results_held_total", member->held_results,                                    \
      "Lua calls that took one log entry.")                                                        \
    X("kv_group_call_results_missed_total", member->missed_results,                                \
      "Lua calls that ran again, because their rows had changed.")                                 \
    X("kv_group_call_reads_total", member->answered_calls,                                         \
      "Read-only calls that took no log entry.")                                                   \
    X("kv_group_call_reads_deferred_total", member->deferred_calls,                                \
      "Read-only calls that had to be ordered.")                                                   \
    X("kv_group_clock_lead_seconds", member->lead_us / 1000000,                                    \
      "How far timestamps are ahead of the clocks.")                                               \
    X("kv_group_clock_lead_left_seconds", member->lead_us / 1000 * ORDER_LEAD_LASTS / 1000,        \
      "Time until that lead has ended.")                                                           \
    X("kv_group_buckets", member->buckets, "Hash buckets assigned to this partition.")

/* Only for peers whose replicas are behind, in groups that this node leads. */
#define CATCH_UP_METRICS(X)                                                                        \
    X("kv_catch_up_done_bytes", done_bytes, "Bytes that a recovering peer has received.")          \
    X("kv_catch_up_left_bytes", left_bytes, "Bytes that a recovering peer still lacks.")           \
    X("kv_catch_up_bytes_per_second", bytes_per_second, "Rate at which a peer recovers.")

#define LINK_METRICS(X)                                                                            \
    X("kv_peer_round_trip_seconds", (double)link->round_trip_us / 1e6,                             \
      "Round trip to a peer; 0 if it is not known.")                                               \
    X("kv_peer_retransmissions_total", link->retransmissions,                                      \
      "TCP packets to a peer that had to be sent again.")                                          \
    X("kv_peer_link_bad", link->bad, "1 if the link to a peer is down, unstable or lossy.")

#define LABELS_BYTES 96

static void write_head(FILE *out, const char *name, const char *type, const char *help)
{
    fprintf(out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

static const char *type_of(const char *name)
{
    return strcmp(strrchr(name, '_'), "_total") == 0 ? "counter" : "gauge";
}

static void write_number(FILE *out, const char *name, double value, const char *help)
{
    write_head(out, name, type_of(name), help);
    fprintf(out, "%s %.16g\n", name, value);
}

/* The count is the sum of the buckets as they were read, so the two agree while the node goes on
 * counting. */
static void write_latency(FILE *out, const char *name, const char *labels,
                          const struct latency *latency)
{
    const bool any = labels[0] != '\0';
    uint64_t count = 0;
    for (uint32_t i = 0; i < LATENCY_BUCKETS; i++) {
        count += latency->counts[i];
        fprintf(out, "%s_bucket{%s%sle=\"", name, labels, any ? "," : "");
        if (i + 1 < LATENCY_BUCKETS) {
            fprintf(out, "%g", (double)latency_bounds_us[i] / 1e6);
        } else {
            fputs("+Inf", out);
        }
        fprintf(out, "\"} %" PRIu64 "\n", count);
    }
    const char *left = any ? "{" : "";
    const char *right = any ? "}" : "";
    fprintf(out, "%s_sum%s%s%s %.6f\n", name, left, labels, right, (double)latency->sum_us / 1e6);
    fprintf(out, "%s_count%s%s%s %" PRIu64 "\n", name, left, labels, right, count);
}

/* A kind is a hundred series, so it appears with its first command. */
static void write_commands(const struct monitor *monitor, FILE *out)
{
    static const char whole[] = "kv_command_duration_seconds";
    static const char phases[] = "kv_command_phase_seconds";
    char labels[LABELS_BYTES];
    write_head(out, whole, "histogram",
               "Time from receiving a request to answering it; an operation may take several.");
    for (uint32_t kind = 0; kind < MONITOR_KINDS; kind++) {
        if (latency_count(&monitor->kinds[kind].whole) > 0) {
            snprintf(labels, sizeof labels, "command=\"%s\"", wire_op_name((enum wire_op)kind));
            write_latency(out, whole, labels, &monitor->kinds[kind].whole);
        }
    }
    write_head(out, phases, "histogram", "Time that commands spend in each stage.");
    for (uint32_t kind = 0; kind < MONITOR_KINDS; kind++) {
        for (uint32_t i = 0; i < NODE_PHASES && latency_count(&monitor->kinds[kind].whole) > 0;
             i++) {
            snprintf(labels, sizeof labels, "command=\"%s\",phase=\"%s\"",
                     wire_op_name((enum wire_op)kind), monitor_phase_names[i]);
            write_latency(out, phases, labels, &monitor->kinds[kind].phases[i]);
        }
    }
}

static void write_operations(const struct monitor *monitor, FILE *out)
{
#define WRITE(name, field, help)                                                                   \
    write_head(out, name, "counter", help);                                                        \
    for (uint32_t kind = 0; kind < MONITOR_KINDS; kind++) {                                        \
        if (monitor_kind_is_used(&monitor->kinds[kind])) {                                         \
            fprintf(out, "%s{command=\"%s\"} %" PRIu64 "\n", name,                                 \
                    wire_op_name((enum wire_op)kind), (uint64_t)monitor->kinds[kind].field);       \
        }                                                                                          \
    }
    WRITE("kv_operations_total", operations, "Operations of clients; each counts at one node.")
    WRITE("kv_operations_spanning_total", spanning, "Operations that asked several partitions.")
#undef WRITE
}

static void write_turned_away(const struct monitor *monitor, FILE *out)
{
    static const char name[] = "kv_requests_rejected_total";
    static const char *const reasons[] = {[WIRE_OUTCOME_NOT_LEADER] = "not_leader",
                                          [WIRE_OUTCOME_BUSY] = "busy",
                                          [WIRE_OUTCOME_SESSION_UNKNOWN] = "unregistered",
                                          [WIRE_OUTCOME_REFUSED] = "outdated",
                                          [WIRE_OUTCOME_MALFORMED] = "malformed",
                                          [WIRE_OUTCOME_WRONG_GROUP] = "wrong_group",
                                          [WIRE_OUTCOME_NO_SPACE] = "no_space"};
    write_head(out, name, type_of(name),
               "Rejected requests, by reason; clients retry most of them.");
    for (size_t i = WIRE_OUTCOME_NOT_LEADER; i < sizeof reasons / sizeof reasons[0]; i++) {
        fprintf(out, "%s{reason=\"%s\"} %" PRIu64 "\n", name, reasons[i],
                (uint64_t)monitor->turned_away[i]);
    }
}

/* Without /proc these are left out. */
static void write_memory(FILE *out)
{
    char line[LABELS_BYTES];
    FILE *file = fopen("/proc/self/statm", "re");
    if (file == NULL) {
        return;
    }
    if (fgets(line, sizeof line, file) != NULL) {
        const double page_bytes = (double)sysconf(_SC_PAGESIZE);
        char *rest = NULL;
        write_number(out, "process_virtual_memory_bytes", strtod(line, &rest) * page_bytes,
                     "Virtual memory, including the address space reserved for checkpoints.");
        write_number(out, "process_resident_memory_bytes", strtod(rest, NULL) * page_bytes,
                     "Resident memory, including mapped checkpoint pages.");
    }
    (void)fclose(file);
}

static void write_descriptors(FILE *out)
{
    struct rlimit limit = {0};
    if (getrlimit(RLIMIT_NOFILE, &limit) == 0) {
        write_number(out, "process_max_fds", (double)limit.rlim_cur,
                     "Limit on open file descriptors.");
    }
    DIR *directory = opendir("/proc/self/fd");
    if (directory == NULL) {
        return;
    }
    uint64_t count = 0;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        count += entry->d_name[0] != '.';
    }
    (void)closedir(directory);
    write_number(out, "process_open_fds", (double)count - 1 /* that of the directory */,
                 "Open file descriptors.");
}

static void write_process(const struct monitor *monitor, FILE *out)
{
    struct rusage usage = {0};
    (void)getrusage(RUSAGE_SELF, &usage);
    write_number(out, "process_start_time_seconds", (double)monitor->started_us / 1e6,
                 "Process start time, in seconds since the Unix epoch.");
    write_number(out, "process_cpu_seconds_total",
                 (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                     (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6,
                 "User and system CPU time.");
    write_number(out, "kv_resident_memory_peak_bytes", (double)usage.ru_maxrss * 1024,
                 "Peak resident memory, including mapped checkpoint pages.");
    write_memory(out);
    write_descriptors(out);
}

static bool is_alarmed(const struct node_facts *facts)
{
    bool alarmed = false;
    for (enum problem kind = 0; kind < PROBLEMS; kind++) {
        alarmed = alarmed || (facts->problems[kind] && problem_table[kind].flag == PROBLEM_ALARM);
    }
    return alarmed;
}

static void write_problems(const struct node_facts *facts, FILE *out)
{
    write_head(out, "kv_problem", "gauge",
               "1 if this node has the problem; see reference/problems.md.");
    for (enum problem kind = 0; kind < PROBLEMS; kind++) {
        const struct problem_row *row = &problem_table[kind];
        if (row->source == PROBLEM_BY_NODE) {
            fprintf(out, "kv_problem{kind=\"%s\",severity=\"%s\"} %d\n", row->name,
                    problem_severity_name(row->severity), facts->problems[kind]);
        }
    }
}

static void write_catch_up(const struct node_facts *facts, FILE *out)
{
#define X(name, field, help)                                                                       \
    write_head(out, name, "gauge", help);                                                          \
    for (unsigned peer = 1; peer <= KV_NODES_MAX; peer++) {                                        \
        if (facts->catch_up[peer].node.value != 0) {                                               \
            fprintf(out, "%s{peer=\"%u\"} %" PRIu64 "\n", name, peer,                              \
                    facts->catch_up[peer].field);                                                  \
        }                                                                                          \
    }
    CATCH_UP_METRICS(X)
#undef X
}

static void write_links(const struct node_facts *facts, FILE *out)
{
#define X(name, number, help)                                                                      \
    write_head(out, name, type_of(name), help);                                                    \
    for (unsigned peer = 1; peer <= KV_NODES_MAX; peer++) {                                        \
        const struct node_link_facts *link = &facts->links[peer];                                  \
        if (link->node.value != 0) {                                                               \
            fprintf(out, "%s{peer=\"%u\"} %.15g\n", name, peer, (double)(number));                 \
        }                                                                                          \
    }
    LINK_METRICS(X)
#undef X
}

/* Once a text is sanitised, JSON's quoting is also valid for a label. */
static void write_label(const char *text, FILE *out)
{
    json_t *tamed = survey_text(text, strlen(text));
    json_dumpf(tamed, out, JSON_ENCODE_ANY);
    json_decref(tamed);
}

static void write_procedure(const char *name, const struct monitor_procedure *row, double value,
                            FILE *out)
{
    fprintf(out, "%s{procedure=", name);
    write_label(row->name, out);
    fprintf(out, "} %.16g\n", value);
}

static void write_procedures(const struct monitor_procedures *all, FILE *out)
{
    const struct monitor_procedure *end = all->of + all->count;
#define WRITE(name, value, help)                                                                   \
    write_head(out, name, "counter", help);                                                        \
    for (const struct monitor_procedure *row = all->of; row < end; row++) {                        \
        write_procedure(name, row, value, out);                                                    \
    }
#define X(field, help) WRITE("kv_procedure_" #field "_total", (double)row->field, help)
    MONITOR_PROCEDURE_COUNTS(X)
    WRITE("kv_procedure_seconds_total", (double)row->run_ns / 1e9,
          "Time for which this node has run a procedure as the leader.")
#undef X
#undef WRITE
}

static void write_suspensions(const struct node_facts *facts, FILE *out)
{
    write_head(out, "kv_group_suspended", "gauge",
               "1 if this replica is suspended and no leader rebuilds it.");
    for (uint32_t i = 0; i < facts->member_count; i++) {
        const struct node_member_facts *member = &facts->members[i];
        if (member->suspension != NULL) {
            fprintf(out, "kv_group_suspended{group=\"%u\",cause=\"%s\",directory=",
                    (unsigned)member->status.group.value, member->suspension);
            write_label(facts->directory, out);
            fputs("} 1\n", out);
        }
    }
}

static void write_limit(const struct node_facts *facts, FILE *out)
{
    write_head(out, "kv_queue_limit", "gauge",
               "1 for the resource that requests wait for, while they wait for over 100 ms.");
    if (facts->queue.limit != NULL) {
        fprintf(out, "kv_queue_limit{resource=\"%s\"} 1\n", facts->queue.limit);
    }
}

/* Without a backup there is no sample, so no rule can take it for a very old one. */
static void write_backup(const struct node_facts *facts, FILE *out)
{
    static const char name[] = "kv_last_backup_timestamp_seconds";
    write_head(
        out, name, "gauge",
        "Time of the last backup that finished; only on the oracle's nodes, once there is one.");
    for (uint32_t i = 0; i < facts->member_count; i++) {
        if (facts->members[i].backup_us != 0) {
            fprintf(out, "%s %.3f\n", name, (double)facts->members[i].backup_us / 1e6);
        }
    }
}

static void write_facts(const struct monitor *monitor, const struct node_facts *facts, FILE *out)
{
    write_head(out, "kv_node_info", "gauge", "The node's identity, as labels.");
    fprintf(out, "kv_node_info{node=\"%u\",version=\"%s\",cluster=", (unsigned)facts->node.value,
            monitor->settings.version);
    write_label(monitor->settings.cluster, out);
    fputs("} 1\n", out);
    write_suspensions(facts, out);
    write_problems(facts, out);
    write_backup(facts, out);
    write_limit(facts, out);
    write_catch_up(facts, out);
    write_links(facts, out);
#define X(name, number, help) write_number(out, name, (double)(number), help);
    NODE_METRICS(X)
#undef X
#define X(name, number, help)                                                                      \
    write_head(out, name, type_of(name), help);                                                    \
    for (uint32_t i = 0; i < facts->member_count; i++) {                                           \
        const struct node_member_facts *member = &facts->members[i];                               \
        fprintf(out, "%s{group=\"%u\"} %" PRIu64 "\n", name, (unsigned)member->status.group.value, \
                (uint64_t)(number));                                                               \
    }
    GROUP_METRICS(X)
    if (monitor_shows_counts(monitor, facts)) {
        X("kv_group_keys", member->status.keys, "Keys stored by the group.")
    }
#undef X
}

void monitor_write_metrics(const struct monitor *monitor, const struct monitor_snapshot *snapshot,
                           FILE *out)
{
    write_number(out, "kv_ready", monitor_why_unready(snapshot) == NULL,
                 "1 if /readyz reports ready.");
    write_number(out, "kv_errors_total", (double)monitor->errors,
                 "Errors logged, such as detected damage.");
    write_number(out, "kv_slow_commands_total", (double)monitor->slow_count,
                 "Commands slower than --slow-ms.");
    write_process(monitor, out);
    if (snapshot->at.us != 0) {
        write_facts(monitor, &snapshot->facts, out);
    }
    write_turned_away(monitor, out);
    write_head(out, "kv_log_sync_seconds", "histogram", "Time to write and sync one log batch.");
    write_latency(out, "kv_log_sync_seconds", "", &monitor->sync);
    write_commands(monitor, out);
    write_operations(monitor, out);
    write_procedures(&monitor->procedures, out);
}
