/* SPDX-License-Identifier: Apache-2.0 */
/* operator: the person who runs the cluster, with the real kvctl and by the manual. A run is a few
 * tasks, one after the other, while clients work and faults rage. */
#ifndef KV_SIM_NODE_OPERATOR_H
#define KV_SIM_NODE_OPERATOR_H

#include "client/format/exit_code.h"
#include "tests/sim/node/world.h"

/* A repaired cluster may take this long to become healthy, or to do what it was told. */
#define HEAL_US (90 * OS_SECOND)

/* `status` with a timeout of a second, plus what the distance to the farthest node takes. */
struct world_text operator_status_command(void);

/* Return whether `kvctl status` exits with 0. */
bool operator_sees_health(void);

/* After that: clients are served, even without one node whose groups have three replicas or
 * more. */
void operator_probe_without_one(void);

/* Start kvctl against the nodes that are enabled now. */
struct os_process *operator_kvctl(const char *format, ...) __attribute__((format(printf, 1, 2)));

/* Run kvctl with the certificate of the last machine, and return its exit status. */
int operator_run_as_user(const char *command);

/* Set while the operator waits for a change of partitions that has begun. Clients go on to new
 * keys, whose buckets must not be added to that change with each repetition of the command. */
extern bool operator_keeps_buckets;

/* Run a command that can be repeated. If it fails, faults are repaired, and then it has to work. */
void operator_insist(const char *command);

/* Like operator_insist, but a repetition may also end with this status. */
void operator_insist_or(const char *command, enum kvctl_exit done_before);

/* Wait until `kvctl status` exits with 0. If it takes long, faults are repaired, and then it
 * must. */
void operator_await_health(void);

/* Repair all faults, and wait for health. */
void operator_settle(void);

/* Wait until the top level is in force, which ends any hold. */
void operator_raise_level(void);

/* Give the first `nodes` hosts ids and a cluster file, and no data. They are not started yet.
 * The groups of world.apart get the last of them. */
void operator_lay_out(uint32_t nodes, uint32_t replicas, uint32_t partitions);

/* The fewest voters that any group with a replica on this host has; UINT32_MAX without a group. */
uint32_t operator_redundancy(const struct host *host);

/* Tasks. False: it does not apply to the cluster as it is. */
bool operator_replace_disk(void);
bool operator_replace_node(void);
bool operator_replace_all(void);
bool operator_add_node(void);
bool operator_remove_node(void);
bool operator_change_replicas(void);
bool operator_add_partition(void);
bool operator_retire_partition(void);
bool operator_back_up(void);
bool operator_restore(void);
bool operator_salvage(void);

/* ---- operator_actions.c ---- */

bool operator_act_on_keys(void);

/* In some runs with that task, delete all keys and undo it, so that the final reads judge the
 * result. The clients must have finished. */
void operator_delete_all_and_undo(void);

/* ---- operator_return.c ---- */

bool operator_await_return(void);

/* ---- operator_isolation.c ---- */

bool operator_stop_partition(void);

/* ---- operator_loans.c ---- */

bool operator_queue_loans(void);

/* ---- operator_locks.c ---- */

bool operator_queue_for_locks(void);

/* ---- operator_minority.c ---- */

bool operator_cut_off_minority(void);

/* ---- pipeline.c ---- */

/* Checks the order of a pipeline, until about this time. */
void pipeline_run(uint64_t until);

/* ---- shared.c ---- */

bool operator_lose_checkpoints(void);

/* ---- operator_zones.c ---- */

bool operator_prefer_leaders(void);
bool operator_break_link(void);

/* In a new, healthy cluster, check that one for the oracle moves only its leader. */
void operator_prefer_for_one_group(void);

/* Return the host that leads a group, or NULL if it has no leader now. */
struct host *operator_leader_of(kv_group_id group);

/* ---- operator_planner.c ---- */

bool operator_rebalance(void);

/* ---- attempts.c ---- */

/* Checks, in a calm cluster, that moved keys cost a command one retry. */
void attempts_check(void);

/* Returns a counter of kv_client_stats_json. */
uint64_t attempts_counter(kv_client *client, const char *name);

#endif
