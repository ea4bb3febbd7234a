/* SPDX-License-Identifier: Apache-2.0 */
/* health: the judgement of client/survey/health.h as an exit code, as JSON and as tables. */
#ifndef KVCTL_HEALTH_H
#define KVCTL_HEALTH_H

#include "client/format/exit_code.h"
#include "client/kvctl/cli/report.h"
#include "client/survey/health.h"

/* The worst that holds: not healthy, recovering, degraded. */
enum kvctl_exit kvctl_health_exit(const struct health *health);

/* "oracle" or "1"; text lives until the next call. */
const char *kvctl_group_text(uint32_t group);

/* The status of a cluster as one JSON object, or as tables on file. */
json_t *kvctl_health_json(const kv_cluster_status *status, const struct health *health);

/* Return the threads of the procedures of the node at place `i`, those that are at work, and the
 * batches that have run ahead. */
struct kvctl_call_threads {
    json_int_t threads, busy, ahead;
};
struct kvctl_call_threads kvctl_health_call_threads(const kv_cluster_status *status, uint32_t i);

/* What a node says of its workers, as fields of an object. */
void kvctl_health_workers_json(json_t *json, kv_node_status node);

/* `dir_option` ends an advised `kvctl cluster` command (cli/advice.h). */
void kvctl_health_print(const kv_cluster_status *status, const struct health *health,
                        const char *dir_option, FILE *file);

/* health_keys.c: fields of node i; one line on all. */
void kvctl_health_keys_json(const kv_cluster_status *status, uint32_t i, json_t *node);
void kvctl_health_print_keys(const kv_cluster_status *status, const char *dir_option, FILE *file);

/* health_calls.c */
void kvctl_health_calls_json(const kv_cluster_status *status, uint32_t i, json_t *node);

#endif
