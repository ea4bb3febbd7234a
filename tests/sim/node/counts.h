/* SPDX-License-Identifier: Apache-2.0 */
/* counts: events that prove that the seeds reach what they are meant to test (--counts). */
#ifndef KV_SIM_NODE_COUNTS_H
#define KV_SIM_NODE_COUNTS_H

enum count_scope {
    COUNT_IN_CLUSTER,
    COUNT_IN_BFT,
    COUNT_IN_BOTH,
    COUNT_IN_GATEWAYS,
    COUNT_IN_BACKUPS,
    COUNT_IN_CATCH_UP,
    COUNT_IN_SPLITS,
    COUNT_IN_WITH_SPLITS,
    COUNT_IN_WITH_HISTORY,
    COUNT_IN_WITH_CALLS,
    COUNT_IN_ORDERED,
    COUNT_IN_PROVOKED,
    COUNT_IN_CLOCKS,
    COUNT_IN_MIXES
};

/* X(NAME, SCOPE, "what is counted") */
#define COUNT_MAP(X)                                                                               \
    X(BYPASSED, CLUSTER, "frames that took a bypass")                                              \
    X(APART, CLUSTER, "clusters with a group on nodes of its own")                                 \
    X(DISTANT, CLUSTER, "distant groups")                                                          \
    X(ZONES, CLUSTER, "clusters with zones and delays between them")                               \
    X(PREFERRED, CLUSTER, "groups that were led from their preferred place")                       \
    X(BROKEN_LINKS, CLUSTER, "commands on two groups whose leaders had no link")                   \
    X(OUTAGES, CLUSTER, "outages of a whole group")                                                \
    X(ISOLATION_PROBES, CLUSTER, "commands sent while another partition was stopped")              \
    X(MINORITY_READS, CLUSTER, "stale reads that a minority has answered")                         \
    X(REFUSED_WRITES, BOTH, "checkpoints that LMDB has refused")                                   \
    X(SHORT_OF_MEMORY, CLUSTER, "checkpoints that had no memory to read back")                     \
    X(MISSING_PAGES, CLUSTER, "pages of a checkpoint that had to be fetched")                      \
    X(DEFERRED_COMMANDS, CLUSTER, "iterations in which commands waited for a slice")               \
    X(FULL_BUFFERS, CLUSTER, "times that they had to wait for a checkpoint")                       \
    X(LAGGING_LEADERS, CLUSTER, "iterations of a new leader with old entries left to execute")     \
    X(GATHERING_TURNS, CLUSTER, "iterations in which entries waited for a larger batch")           \
    X(SUSPENDED_TURNS, CLUSTER, "iterations of a node with a suspended replica")                   \
    X(SERIAL, CLUSTER, "operations in histories that were found strictly serializable")            \
    X(LEASED, BOTH, "keys bound to lease sessions")                                                \
    X(LEASE_EXPIRED, CLUSTER, "reads of a key whose lease had expired")                            \
    X(DATE_EXPIRED, CLUSTER, "reads of a key after its expiry date")                               \
    X(BUCKET_PLANS, CLUSTER, "plans that move buckets")                                            \
    X(PLANNED_MOVES, CLUSTER, "keys moved by the planner")                                         \
    X(FREEZES, CLUSTER, "freezes in which the clients' keys were compared")                        \
    X(HOLDS, CLUSTER, "requests to hold the writes to tagged keys")                                \
    X(WEIGHED_MOVES, CLUSTER, "plans by weight that have moved buckets")                           \
    X(OVERWRITES, CLUSTER, "imports and deletions of the clients' keys")                           \
    X(ALL_DELETED, CLUSTER, "deletions of all keys that were then undone")                         \
    X(UNDONE, CLUSTER, "writes of an undo beside the clients")                                     \
    X(BOUNDED_RETRIES, CLUSTER, "commands that found their moved keys within the bound")           \
    X(VERIFIED, CLUSTER, "settlements of verified calls, at each replica")                         \
    X(CLIENT_ENDED, CLUSTER, "client sessions ended by another client")                            \
    X(LARGE_WRITES, CLUSTER, "writes of more than 1024 keys")                                      \
    X(LARGE_MOVES, CLUSTER, "moves of more than 1024 keys")                                        \
    X(LARGE_READS, CLUSTER, "reads of more than 1024 keys")                                        \
    X(VIEW_EVICTED, CLUSTER, "reads of a missing view at a replica that has evicted views")        \
    X(SESSIONS_DROPPED, CLUSTER, "sessions that a replica has dropped because they had ended")     \
    X(FLOORS_RAISED, CLUSTER, "floors of resting sessions that a replica has raised")              \
    X(SLOW_TICKS, CLUSTER, "TICKs that have counted for a second or more")                         \
    X(LINES, CLUSTER, "lines of waiting locks that were granted in order")                         \
    X(FLOOD_REFUSED, CLUSTER, "commands of floods that were not executed")                         \
    X(BESIDE_FLOOD, CLUSTER, "commands of floods that were begun while another write waited")      \
    X(READS_QUEUED, CLUSTER, "reads that have waited for their turn")                              \
    X(NAMED_BEGUN, CLUSTER, "commands that passed because another group had begun them")           \
    X(KEPT_BEGUN, CLUSTER, "such commands that this group had already refused")                    \
    X(PROPOSED_IN_LINE, CLUSTER, "calls that a lender has proposed while they waited in a line")   \
    X(BUNDLES, CLUSTER, "bundles that were answered")                                              \
    X(BUNDLES_SPLIT, CLUSTER, "bundles whose members were submitted singly")                       \
    X(ONE_TRIP_READS, CLUSTER, "reads that confirmers have confirmed")                             \
    X(RAN_AHEAD, CLUSTER, "batches whose calls have run ahead, at each replica")                   \
    X(TAKEN_OUTCOMES, CLUSTER, "outcomes that a slower replica has taken from the log")            \
    X(CALLS, BOTH, "procedure calls that were answered")                                           \
    X(KEPT_READS, CATCH_UP, "batches that were read from the kept log")                            \
    X(SNAPSHOT_RESUMED, CATCH_UP, "snapshots that were resumed from a file")                       \
    X(SNAPSHOT_UNRECORDED, CATCH_UP, "starts from a snapshot that the log had not recorded")       \
    X(BFT_EPOCHS, BFT, "new configuration epochs")                                                 \
    X(BFT_SNAPSHOTS, BFT, "snapshots that a replica has installed")                                \
    X(BFT_SLOW_TRANSFERS, BFT, "snapshots that took long to verify")                               \
    X(BFT_COPIES, BFT, "copies of packets that were not ordered again")                            \
    X(BFT_REBUILT, BFT, "damaged checkpoints that a replica has set aside")                        \
    X(BFT_REPEATED, BFT, "requests to a counter that were repeated after a restart")               \
    X(BFT_ROLLBACK_REPAIRED, BFT, "rollbacks of a counter that its replica has repaired")          \
    X(BFT_ROLLBACK_REFUSED, BFT,                                                                   \
      "rollbacks of a counter after which its replica has refused to start")                       \
    X(BACKUPS, BACKUPS, "backups that were checked as atomic reads")                               \
    X(SLOW_BACKUPS, BACKUPS, "backups whose output blocked for longer than a lease")               \
    X(WAITERS_LOADED, BACKUPS, "loads of a checkpoint from between a marker and a rejection")      \
    X(PARTS, SPLITS, "parts of split buckets that a replica has applied")                          \
    X(SPLITS_LOADED, SPLITS, "saved states with a split bucket that were loaded")                  \
    X(HALTED_SPLITS, WITH_SPLITS, "halted splits beside which every command has succeeded")        \
    X(SPLIT_SCANS, WITH_SPLITS, "scans that were begun between two parts")                         \
    X(PAST_STATES, WITH_HISTORY, "past states that were compared with the model")                  \
    X(PAST_LISTINGS, WITH_HISTORY, "listings of a history that were compared with the model")      \
    X(PAST_PASSERS, WITH_HISTORY, "recorded changes that were not in order")                       \
    X(PAST_FULL, WITH_HISTORY, "reads of a history that has reached its size")                     \
    X(BORROWING_CALLS, WITH_CALLS, "calls that have borrowed keys")                                \
    X(FINDING_CALLS, WITH_CALLS, "calls that have found keys of other tags")                       \
    X(LISTING_CALLS, WITH_CALLS, "listings by calls")                                              \
    X(DATED_CALLS, WITH_CALLS, "calls that have set expiry dates")                                 \
    X(REPEATED_CALLS, WITH_CALLS, "calls that were answered from a receipt")                       \
    X(REFUSED_IMPOSTORS, WITH_CALLS, "other calls that a receipt has refused")                     \
    X(KEPT_DATES, WITH_CALLS, "calls that have kept the date of an earlier call")                  \
    X(WOKEN_CALLS, WITH_CALLS, "waiting calls that a signal has woken")                            \
    X(HELD_RESULTS, WITH_CALLS, "results of first runs that held")                                 \
    X(MISSED_RESULTS, WITH_CALLS, "results of first runs that missed")                             \
    X(READ_ONLY_CALLS, WITH_CALLS, "read-only calls")                                              \
    X(TRIES, WITH_CALLS, "tries of a Lua procedure")                                               \
    X(LOCKED_CALLS, WITH_CALLS, "calls that have met a locked key")                                \
    X(LUA_RUNS, WITH_CALLS, "runs of a Lua procedure")                                             \
    X(REPLACED_PROGRAMS, WITH_CALLS, "loads that have replaced the Lua program")                   \
    X(TAKEN_LOANS, WITH_CALLS, "outcomes of borrowing calls that a replica took from the log")     \
    X(ORDERED_EVENTS, ORDERED, "transactions after which a copy was checked")                      \
    X(ORDERED_MEMBERS, ORDERED, "events that followed another member of their bundle")             \
    X(ORDERED_RANGES, ORDERED, "deleted ranges that a copy has applied")                           \
    X(ORDERED_EXCEPTIONS, ORDERED, "tokens that cover a command which was delivered later")        \
    X(OUTVOTED_CLOCKS, CLOCKS, "slips that the other clocks have outvoted")                        \
    X(SHOWN_LEADS, CLOCKS, "leads that status has shown")                                          \
    X(DATED_READS, PROVOKED, "reads of keys with expiry dates that needed no log entry")           \
    X(FEED_EXCEPTIONS, PROVOKED, "ids with an exception from a shared feed")                       \
    X(SPANNING_MEMBERS, PROVOKED, "compared members of bundles that span partitions")              \
    X(RESENT_BUNDLES, PROVOKED, "bundles that were refused while a sending was unanswered")        \
    X(SPARE_SESSIONS, PROVOKED, "clients that changed their session for every slow write")         \
    X(FROZEN_WRITES, PROVOKED, "freezes whose writes a new leader has refused")                    \
    X(REPLACED_LEADERS, PROVOKED, "answers of a replaced leader that a client has set aside")      \
    X(MIX_ROUNDS, MIXES, "rounds that the model has explained")                                    \
    X(MIX_CHANGES, MIXES, "changes that a watch has given")                                        \
    X(HEAVY_BUNDLES, MIXES, "bundles that were refused or vetoed for their old values")            \
    X(MIX_LARGE, MIXES, "series of commands on large values")                                      \
    X(LUA_PROCESSES, MIXES, "real Lua processes that were started")                                \
    X(SHELF_CALLS, MIXES, "calls of a Lua program that has checked its own reads")                 \
    X(GATE_ORDERED, GATEWAYS, "histories of Redis clients that were found strictly serializable")  \
    X(GATE_DOUBTS, GATEWAYS, "Redis commands in doubt")                                            \
    X(GATE_WATCH_HELD, GATEWAYS, "EXECs that ran after a WATCH")                                   \
    X(GATE_WATCH_BROKEN, GATEWAYS, "EXECs that failed after a WATCH")                              \
    X(GATE_LOCKS, GATEWAYS, "locks of rounds")                                                     \
    X(GATE_TURNS, GATEWAYS, "commits of rounds in a turn")                                         \
    X(GATE_STAGED, GATEWAYS, "TXNs that stage pages")                                              \
    X(GATE_FETCHES, GATEWAYS, "fetches of pages")                                                  \
    X(GATE_RECORDS, GATEWAYS, "tries of sweepers to change a record")                              \
    X(GATE_ISOLATED, GATEWAYS, "checks of commands beside a stopped partition")                    \
    X(GATE_WAITED, GATEWAYS, "claims that have waited for a budget")                               \
    X(GATE_REPEATED_CALLS, GATEWAYS, "repeated calls that were answered from a receipt")           \
    X(GATE_REPEATS, GATEWAYS, "repeated requests that were answered from a receipt")               \
    X(GATE_EVENTS, GATEWAYS, "changes that watchers got from a feed")                              \
    X(GATE_IMPORTS, GATEWAYS, "imports of a list")

enum count {
#define X(NAME, SCOPE, text) COUNT_##NAME,
    COUNT_MAP(X)
#undef X
        COUNTS
};

#endif
