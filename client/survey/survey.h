/* SPDX-License-Identifier: Apache-2.0 */
/* survey: what all nodes say of themselves at one moment, and the tables that the status page and
 * `kvctl top` make of it.
 *
 * Nodes may be down, or of a version without a monitor: what they do not say is null in the tables.
 * No answer is trusted to have its form.
 *
 * Threads.   That of the client.
 * Ownership. Inputs are borrowed unless said otherwise; JSON that is returned is the caller's. */
#ifndef CLIENT_SURVEY_SURVEY_H
#define CLIENT_SURVEY_SURVEY_H

#include <jansson.h>

#include "client/lib/kv.h"
#include "multicast/base/limits.h"

/* Nearby nodes have this long to answer by default. A node that is down uses all of it. */
#define SURVEY_TIMEOUT_MS 1000

/* All zero: none. */
struct survey {
    kv_cluster_status *status;
    uint64_t timeout_ms; /* the timeout of each question */
    uint64_t asked_us;   /* Unix time of the last one */
    /* The answers to the last question, by node: objects, with the Unix time of their arrival as
     * "heard_us"; NULL: none. */
    json_t *answers[KV_NODES_MAX + 1];
};

/* kv_cluster_status_of_node. A timeout of 0 is the default, which grows with the round trips. */
kv_status survey_status(kv_client *client, uint32_t node, uint64_t timeout_ms,
                        kv_cluster_status **ret);

/* Find the nodes, with such a timeout. Statuses of kv_cluster_status_get; close it in any case. */
kv_status survey_open(struct survey *survey, kv_client *client, uint64_t timeout_ms);
void survey_close(struct survey *survey);

/* Ask all nodes, or one, a question of oracle/kvd/monitor/monitor.h, which is freed. Statuses of
 * kv_inspect. */
kv_status survey_ask(struct survey *survey, kv_client *client, uint32_t node, json_t *question);

/* Return a row for each gateway that any node has heard of. `saturated` is "loop", "io" or null. */
json_t *survey_gateways(const struct survey *survey);

/* Take a new survey in the place of *last, and make the view of the time between the two. *ret is
 * set for KV_OK only.
 *
 *   cluster, level, time_ms, p50_ms, p99_ms, lag
 *   rate             the clients' operations in a second [counting.md]
 *   spanning_share   of the operations that asked several partitions, from 0 to 1
 *   oracle_share     likewise, of those that the oracle ran for their clients
 *   placement  for each group: group, retired, replicas (node and role), per_second, used_bytes,
 *              buckets_arriving, buckets_leaving. A replica whose node does not answer has the
 *              role "unreachable".
 *   open       whether no node has keys
 *   verdict    a few words; they begin with "serving", "not healthy" or "unavailable"
 *   problems   sentences: what makes `kvctl status` fail, and nodes that do not answer
 *   advice     sentences that leave its exit code at 0
 *   tables     nodes, gateways, links, groups, commands, procedures, locks, slow: arrays of objects
 *              whose fields are the columns; _ms and _bytes name units. With `load` also
 *              heavy_keys, heavy_users, heavy_tags and heavy_spanning, which only admins may
 *              see.
 *   gaps       for each table that may lack rows or counts, a sentence that says why
 *
 * When a node has just stopped answering, this can take a few seconds more to tell why. */
kv_status survey_view(struct survey *last, kv_client *client, uint64_t timeout_ms, bool load,
                      json_t **ret);

/* The last `most` slow commands in the answers to "report", oldest first. */
json_t *survey_slow(const struct survey *survey, size_t most);

/* The sums of each procedure in those answers: first the ones with most errors, and then with most
 * time. With `errors`, which the question must have had too, a row has its last error. */
json_t *survey_procedures(const struct survey *survey, size_t most, bool errors);

/* Put a row, which is taken, behind the last one whose "time_us" is not later. */
void survey_insert_by_time(json_t *rows, json_t *row);

/* A field as a number, or as a text; 0 and "" if it is none. The object may be NULL. */
double survey_number(const json_t *object, const char *name);
const char *survey_word(const json_t *object, const char *name);

/* Any bytes as a JSON string: as they are if they are printable UTF-8, else with \xNN. */
json_t *survey_text(const void *bytes, size_t size);

#endif
