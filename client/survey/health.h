/* SPDX-License-Identifier: Apache-2.0 */
/* health: the problems (multicast/base/problem.h) that the status of a cluster shows. `kvctl
 * status`, `doctor`, `top` and the status page all use this one judgement.
 *
 * A group is healthy if a replica that answered leads it in the highest term that was reported, and
 * a majority of its replicas answered, vote and have caught up.
 *
 * Ownership. Inputs are borrowed; a health owns its JSON until it is closed. */
#ifndef CLIENT_SURVEY_HEALTH_H
#define CLIENT_SURVEY_HEALTH_H

#include <jansson.h>

#include "client/lib/kv.h"
#include "multicast/base/problem.h"
#include "multicast/config/node_config.h"

struct health_group {
    uint32_t leader;    /* node, 0: none */
    uint32_t members;   /* replicas in the group */
    uint32_t reachable; /* replicas that have answered */
    uint32_t learners;  /* reachable replicas that do not vote */
    uint32_t behind;    /* reachable voters that cannot take part in a commit yet */
    uint32_t hidden;    /* if no majority is reachable: at least so many more run, by their peers */
    uint64_t term;
};

struct health {
    bool healthy; /* the cluster serves, and nothing is wrong with its data */
    bool degraded, recovering;
    /* Array of {"kind", "severity", "text"}, with "node" if a node has reported it. */
    json_t *findings;
    bool told_recovery;   /* a finding says what to do about a lost majority */
    uint32_t group_count; /* the oracle included */
    struct health_group groups[KV_GROUPS_MAX];
};

/* Judge. `config` tells the sizes of the groups where the nodes do not; it may be NULL. */
void health_of(const kv_cluster_status *status, const struct node_config *config,
               struct health *health);
void health_close(struct health *health);

/* Add a finding that the caller has made by other means than the status. */
void health_add(struct health *health, enum problem kind, const char *text);

/* Add a finding if a certificate expires soon after now; `ends_s` is Unix time, 0 for none. */
void health_judge_certificate(struct health *health, const char *whose, int64_t ends_s);

struct health_text {
    char text[512];
};

/* Return true if one of these groups has too few voters to survive the loss of a node. Then *ret
 * names those groups, and says what to do in a cluster of this size. */
bool health_few_replicas(const uint32_t *voters, uint32_t group_count, uint32_t nodes,
                         struct health_text *ret);

/* Add that as a finding. health_of does, except for a single node, where it is evident. */
void health_judge_replicas(const kv_cluster_status *status, struct health *health);

/* Return the number of frozen prefixes in the newest cluster map that a node has. */
uint32_t health_frozen_prefixes(const kv_cluster_status *status);

/* The Unix time of the last backup that finished. 0, or JSON null: none is known. */
uint64_t health_backup_us(const kv_cluster_status *status);
json_t *health_backup_json(const kv_cluster_status *status);

#define HEALTH_BACKUP_ADVICE                                                                       \
    "if backups are scheduled, they have failed or stopped, so read that job's log"

/* Both functions compare a backup's time, which must not be 0, with this machine's clock. */
bool health_backup_is_old(uint64_t backup_us);
struct health_text health_backup_text(uint64_t backup_us);

/* Return the format of a group's checkpoint at the node at this place in the status; 0: unknown. */
uint32_t health_format(const kv_cluster_status *status, uint32_t place, uint32_t group);

/* Count that node's checkpoints which a compaction would give a newer format. */
uint32_t health_old_formats(const kv_cluster_status *status, uint32_t place);

/* Say what to do about a node that does not answer. */
const char *health_silence_remedy(const kv_cluster_status *status, uint32_t node);

/* The row of a finding. */
enum problem health_kind(const json_t *finding);

/* The texts of the findings with a severity from `worst` to `mildest`, as a new array. With
 * `hide_keys`, a text that may name keys is replaced by its summary. */
json_t *health_texts(const struct health *health, enum problem_severity worst,
                     enum problem_severity mildest, bool hide_keys);

/* Return true if a majority of the group is left when `lost` more replicas are lost. */
bool health_has_quorum(const struct health_group *group, uint32_t lost);

/* Voters of a group in a cluster that has changed, by the newest cluster map; 0: it has not. */
uint32_t health_voters(const kv_cluster_status *status, uint32_t group);

/* The row for a node that does not sync: a cluster on loopback is taken for a test. */
enum problem health_no_sync_kind(const kv_cluster_status *status);

/* Batches of calls on which the node at this place in the status was outvoted. */
long long health_outvoted(const kv_cluster_status *status, uint32_t place);

#endif
