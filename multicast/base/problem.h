/* SPDX-License-Identifier: Apache-2.0 */
/* problem: everything that can be wrong with a cluster, as one table. Pure.
 *
 * The exit codes of `kvctl status` and `kvctl doctor`, the metrics, /readyz and the status page all
 * follow from these columns. docs/reference/problems.md shows the table, and a test compares the
 * two. */
#ifndef MULTICAST_BASE_PROBLEM_H
#define MULTICAST_BASE_PROBLEM_H

/* Worst first. `status` exits with 9, 11, 10 and 0; `doctor` with 9 for the first, else with 10. */
enum problem_severity { PROBLEM_UNHEALTHY, PROBLEM_RECOVERING, PROBLEM_DEGRADED, PROBLEM_ADVICE };

enum problem_source {
    PROBLEM_BY_NODE,   /* a node finds it: metric kv_problem, status note "problem.NAME" */
    PROBLEM_BY_STATUS, /* the answers of all nodes show it */
    PROBLEM_BY_DOCTOR  /* only `kvctl doctor` looks for it */
};

enum problem_flag {
    PROBLEM_PLAIN = 0,
    PROBLEM_ALARM = 1,   /* sets the metric kv_alarm */
    PROBLEM_UNREADY = 2, /* the node cannot serve: /readyz fails */
    PROBLEM_NOTE = 8,    /* `doctor` prints it as a note, which does not change its exit code */
    PROBLEM_PRIVATE = 4  /* the text may name keys, so users with prefixes get only the summary */
};

/* X(NAME, "name", severity, source, flag, "summary"). Name and severity identify a row. */
#define PROBLEM_MAP(X)                                                                             \
    X(NO_LEADER, "no_leader", UNHEALTHY, STATUS, PLAIN, "a group has no leader")                   \
    X(LEADER_UNREACHABLE, "leader_unreachable", UNHEALTHY, STATUS, PLAIN,                          \
      "a group's leader cannot be reached from here")                                              \
    X(QUORUM_UNREACHABLE, "quorum_unreachable", UNHEALTHY, STATUS, PLAIN,                          \
      "a group's majority cannot be reached from here")                                            \
    X(NO_QUORUM, "no_quorum", UNHEALTHY, STATUS, PLAIN, "a group has no quorum")                   \
    X(DATA_SUSPECT, "data_suspect", UNHEALTHY, NODE, ALARM,                                        \
      "a node's data contradicts what its peers recorded")                                         \
    X(REPLICAS_DIFFER, "replicas_differ", UNHEALTHY, NODE, ALARM,                                  \
      "replicas have different states")                                                            \
    X(ORIGIN_DIFFERS, "origin_differs", UNHEALTHY, NODE, ALARM,                                    \
      "nodes come from different restores or cluster files")                                       \
    X(OTHER_CLUSTER, "other_cluster", UNHEALTHY, NODE, ALARM,                                      \
      "another cluster has the same name and sends to this node")                                  \
    X(REPLICA_LOST, "replica_lost", UNHEALTHY, NODE, ALARM,                                        \
      "the only replica of a group has lost its data")                                             \
    X(REPLICA_SUSPENDED, "replica_suspended", UNHEALTHY, NODE, ALARM,                              \
      "a replica cannot use its checkpoint, and its group has no leader")                          \
    X(FILES_LOST, "files_lost", UNHEALTHY, NODE, ALARM,                                            \
      "files of a running node were deleted or truncated")                                         \
    X(BOOTSTRAP_WAITS, "bootstrap_waits", UNHEALTHY, NODE, UNREADY,                                \
      "an empty node is waiting for the other nodes in its cluster file")                          \
    X(CALLS_STUCK, "calls_stuck", UNHEALTHY, NODE, ALARM, "a batch of calls cannot run")           \
    X(PROCEDURE_MISSING, "procedure_missing", UNHEALTHY, NODE, ALARM,                              \
      "a replica lacks a procedure file")                                                          \
    X(DISK_FULL, "disk_full", UNHEALTHY, NODE, UNREADY, "the disk is almost full")                 \
    X(LOG_FULL, "log_full", UNHEALTHY, NODE, UNREADY, "the log has reached --log-mib-max")         \
    X(CHECKPOINT_FAILS, "checkpoint_fails", UNHEALTHY, NODE, PLAIN,                                \
      "there is no room for a checkpoint")                                                         \
    X(NO_SYNC, "no_sync", UNHEALTHY, NODE, PLAIN, "a node runs with --unsafe-no-sync")             \
    X(CATCHING_UP, "catching_up", RECOVERING, NODE, UNREADY, "a replica is catching up")           \
    X(NOT_YET_REACHED, "not_yet_reached", RECOVERING, NODE, UNREADY,                               \
      "a running peer has not reached this node since it started")                                 \
    X(NO_SPARE, "no_spare", DEGRADED, STATUS, PLAIN, "a group cannot survive another failure")     \
    X(LINK_DOWN, "link_down", DEGRADED, STATUS, PLAIN, "a node cannot reach another node")         \
    X(REPLICA_ISOLATED, "replica_isolated", DEGRADED, NODE, UNREADY,                               \
      "a replica has no contact with a leader")                                                    \
    X(SNAPSHOT_FAILS, "snapshot_fails", DEGRADED, NODE, PLAIN,                                     \
      "there is no room for the snapshot that a replica needs")                                    \
    X(LUA_UNAVAILABLE, "lua_unavailable", DEGRADED, NODE, PLAIN,                                   \
      "a node cannot run Lua procedures")                                                          \
    X(NO_SYNC_LOCAL, "no_sync", ADVICE, NODE, PLAIN,                                               \
      "a node runs with --unsafe-no-sync, and all nodes are on loopback")                          \
    X(NODE_DOWN, "node_down", ADVICE, STATUS, PLAIN, "a node does not answer")                     \
    X(NODE_REMOVED, "node_removed", ADVICE, NODE, UNREADY, "this node has been removed")           \
    X(MOVE_BLOCKED, "move_blocked", ADVICE, NODE, PRIVATE, "keys cannot move yet")                 \
    X(GROUP_SILENT, "group_silent", ADVICE, NODE, PRIVATE,                                         \
      "a group does not answer another group")                                                     \
    X(SHARED_MACHINE, "shared_machine", ADVICE, NODE, PLAIN,                                       \
      "a group has several replicas on one machine")                                               \
    X(SHARED_ZONE, "shared_zone", ADVICE, NODE, PLAIN,                                             \
      "the loss of one zone would take a group's majority")                                        \
    X(SHARED_HOST, "shared_host", ADVICE, NODE, NOTE,                                              \
      "unlabelled nodes with one host name have a group's majority")                               \
    X(ZONES_PARTIAL, "zones_partial", ADVICE, NODE, PLAIN, "only some nodes have a zone")          \
    X(PREFERENCE_UNMET, "preference_unmet", ADVICE, NODE, PLAIN,                                   \
      "a leader preference names no replica of a group")                                           \
    X(NODE_IDS_LOW, "node_ids_low", ADVICE, NODE, PLAIN, "most node ids are used up")              \
    X(USERS_LOW, "users_low", ADVICE, NODE, NOTE, "the table of users is filling up")              \
    X(USERS_FULL, "users_full", ADVICE, NODE, PLAIN, "the table of users is almost full")          \
    X(LARGE_BUCKETS, "large_buckets", ADVICE, NODE, NOTE,                                          \
      "a partition's buckets are large, and splits are not allowed")                               \
    X(BUFFER_FULL, "buffer_full", ADVICE, NODE, PLAIN,                                             \
      "writes wait for a backup, a snapshot or a compaction")                                      \
    X(CHECKPOINT_OVERDUE, "checkpoint_overdue", ADVICE, NODE, PLAIN,                               \
      "a service on the multicast library cannot save its state")                                  \
    X(HISTORY_DROPPED, "history_dropped", ADVICE, NODE, PLAIN,                                     \
      "no history is kept, for lack of disk space")                                                \
    X(HISTORY_SHORT, "history_short", ADVICE, NODE, PLAIN, "a history's size limit cuts it short") \
    X(BAD_LINK, "bad_link", ADVICE, NODE, PLAIN,                                                   \
      "a link between nodes loses packets, or has lately failed")                                  \
    X(SNAPSHOT_REPEATS, "snapshot_repeats", ADVICE, NODE, NOTE,                                    \
      "the transfer of a snapshot has started over")                                               \
    X(CLOCK_LEAD, "clock_lead", ADVICE, NODE, NOTE, "timestamps are ahead of the clocks")          \
    X(ORACLE_RETRIED, "oracle_retried", ADVICE, NODE, ALARM,                                       \
      "the oracle had to dispatch a command again")                                                \
    X(PROCEDURE_LIMIT, "procedure_limit", ADVICE, NODE, PLAIN,                                     \
      "a Lua procedure keeps meeting a limit")                                                     \
    X(OUTVOTED, "outvoted", ADVICE, STATUS, PLAIN, "a replica was outvoted on calls")              \
    X(CERTIFICATE, "certificate", ADVICE, STATUS, PLAIN,                                           \
      "a certificate expires soon, or a new one was not accepted")                                 \
    X(FEW_REPLICAS, "few_replicas", ADVICE, STATUS, NOTE,                                          \
      "a group has too few replicas to survive a failure")                                         \
    X(BACKUP_OLD, "backup_old", ADVICE, STATUS, NOTE, "the last backup is over two days old")      \
    X(UPLOAD_FAILS, "upload_fails", ADVICE, NODE, NOTE, "the last backup was not uploaded")        \
    X(MIRROR_BEHIND, "mirror_behind", ADVICE, STATUS, NOTE,                                        \
      "a standby does not follow its source")                                                      \
    X(MIRROR_DIFFERS, "mirror_differs", ADVICE, STATUS, NOTE,                                      \
      "a standby's users or settings differ from its source's")                                    \
    X(SLOW_SYNC, "slow_sync", ADVICE, DOCTOR, PLAIN, "syncs are slow")                             \
    X(IN_MEMORY, "in_memory", ADVICE, DOCTOR, PLAIN, "the data directory is on tmpfs")             \
    X(DISK_LOW, "disk_low", ADVICE, DOCTOR, PLAIN,                                                 \
      "free disk space is below four times the reserve")                                           \
    X(SIZE_LIMIT, "size_limit", ADVICE, DOCTOR, PLAIN,                                             \
      "a group has reached 90 % of --state-gib-max")                                               \
    X(LONG_LINK, "long_link", ADVICE, DOCTOR, PLAIN,                                               \
      "a round trip is too long for the election timeout")                                         \
    X(CLOCK, "clock", ADVICE, DOCTOR, PLAIN, "clocks differ")                                      \
    X(MEMORY_LIMIT, "memory_limit", ADVICE, DOCTOR, PLAIN,                                         \
      "a node may need more than its memory limit")                                                \
    X(FILE_LIMIT, "file_limit", ADVICE, DOCTOR, PLAIN, "the limit on open files is low")           \
    X(OVERLOADED, "overloaded", ADVICE, DOCTOR, PLAIN, "requests keep waiting for their turn")     \
    X(LOOP_SATURATED, "loop_saturated", ADVICE, NODE, NOTE,                                        \
      "an event loop or an I/O thread is saturated while its machine has idle cores")              \
    X(DEAD_GRANT, "dead_grant", ADVICE, DOCTOR, PLAIN, "a grant opens no procedure")               \
    X(OLD_DEFAULTS, "old_defaults", ADVICE, DOCTOR, NOTE,                                          \
      "the cluster lacks a setting that new clusters begin with")                                  \
    X(VERSIONS, "versions", ADVICE, DOCTOR, PLAIN, "an upgrade is not finished")                   \
    X(SETTINGS, "settings", ADVICE, DOCTOR, PLAIN, "settings differ, or debug logging is on")

enum problem {
#define X(NAME, name, severity, source, flag, summary) PROBLEM_##NAME,
    PROBLEM_MAP(X)
#undef X
        PROBLEMS
};

struct problem_row {
    const char *name;
    const char *note; /* "problem.NAME" */
    const char *summary;
    enum problem_severity severity;
    enum problem_source source;
    enum problem_flag flag;
};

extern const struct problem_row problem_table[PROBLEMS];

/* "unhealthy", "recovering", "degraded" or "advice". */
const char *problem_severity_name(enum problem_severity severity);

#endif
