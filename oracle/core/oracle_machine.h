/* SPDX-License-Identifier: Apache-2.0 */
/* oracle_machine: the machine of the oracle group: sessions, the bucket map, the map of placed keys, and commands that it runs for
 * clients who came too late too often (docs/internals/protocol/placement.md, "The oracle").
 *
 * SESSION_OPEN registers a session: its id is the final timestamp of that message, which the reply
 * carries. The nonce (the message's sequence) is remembered while the session is open, and a resend
 * is answered EXISTS with number = clock of the first id and hint = its group. With OK, hint = 1
 * if a key is placed. SESSION_CLOSE ends the session of its message. At most KV_SESSIONS_MAX are
 * open: beyond it the one opened first ends. MAP answers number = version of the bucket map, hint =
 * number of partitions. The keys that it counts are the placed ones. */
#ifndef KV_ORACLE_MACHINE_H
#define KV_ORACLE_MACHINE_H

#include "partition/engine/machine.h"

/* An oracle without sessions, for a cluster of `partitions`. sessions_max 0: KV_SESSIONS_MAX. */
struct machine oracle_machine_new(uint32_t partitions, uint32_t sessions_max);

/* Executions that had to be dispatched again: 0, unless a rule is broken (D7). For tests. */
uint64_t oracle_machine_alarms(const struct machine *machine);

/* Commands that it is to run for clients. */
uint32_t oracle_machine_pending(const struct machine *machine);

/* Its users, until its next change. */
const struct wire_users *oracle_machine_users(const struct machine *machine);

/* Its Lua programs, until its next change. */
struct wire_programs;
const struct wire_programs *oracle_machine_programs(const struct machine *machine);

/* The client that has asked for a lock or a session; none if the token is not known. */
kv_session_id oracle_machine_holder(const struct machine *machine, kv_timestamp token);

/* The encoded LOCK or SESSION_BEGIN of that lease, borrowed until the next step; empty: there is none. */
kv_slice oracle_machine_granted(const struct machine *machine, kv_timestamp token);

/* Why the command that engine_admit has just called BUSY is not taken, as a fixed text for its
 * user. Empty: there is nothing that a user could do but wait. */
kv_slice oracle_machine_why_full(const struct machine *machine);

/* The Unix time of the last backup that finished; 0: there was none. */
uint64_t oracle_machine_backup_us(const struct machine *machine);

/* Requests that wait for locks. */
uint32_t oracle_machine_waiters(const struct machine *machine);

/* Waiters of these users, by number, are not dispatched before their requests have come again. */
void oracle_machine_recall(const struct machine *machine, const bool *changed);

/* A PRUNE removes this many entries. For tests, which have few. */
void oracle_machine_set_prune_rows(const struct machine *machine, uint32_t rows);

/* Open sessions. */
uint32_t oracle_machine_sessions(const struct machine *machine);

/* Borrowed; it changes with the machine. */
const struct wire_directory *oracle_machine_directory(const struct machine *machine);

/* Likewise, the buckets that are migrating in parts. */
struct placement_splits;
const struct placement_splits *oracle_machine_splits(const struct machine *machine);

/* What the planner has done since this member leads. */
struct oracle_rebalance {
    uint64_t trials, moved, moved_again;
    /* Of the last trial: commands that were looked at, those over several partitions without the plan and with it, and its keys. */
    uint64_t commands, crossing, crossing_after, planned;
    uint64_t retries; /* of that trial: attempts that were ordered with a wrong place */
    /* Only the planner of buckets sets these two. `planned` then counts buckets. */
    enum wire_plan_verdict verdict;
    struct wire_plan_effect effect;
};
struct oracle_rebalance oracle_machine_rebalance(const struct machine *machine);

/* [planner.md, PB6] Say what keeps the planner from beginning moves, as the nodes report it. */
void oracle_machine_hinder(const struct machine *machine, enum wire_hindrance hindrance);

#endif
