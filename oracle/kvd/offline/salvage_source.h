/* SPDX-License-Identifier: Apache-2.0 */
/* salvage_source: one data directory, with what its log says of each group. One thread.
 * A function that fails leaves the reason in salvage->error. */
#ifndef ORACLE_KVD_SALVAGE_SOURCE_H
#define ORACLE_KVD_SALVAGE_SOURCE_H

#include "multicast/node/storage/node_staging.h"
#include "oracle/kvd/offline/salvage_internal.h"

struct source {
    const char *path;
    struct node_identity identity;
    struct wire_directory directory;
    struct node_config no_file;
    struct log *log;  /* open, so that no node starts on the directory; NULL if it is damaged */
    bool has_bad_map; /* the file DIRECTORY is damaged */
    kv_group_set hosted;
    kv_group_set discarded;  /* the log has a DISCARD of these */
    kv_group_set recovering; /* in the second pass: the groups that it is for; otherwise none */
    kv_group_set after_gap;  /* records may be missing since the last entry of these */
    struct node_staging staging[KV_GROUPS_MAX];
    /* The last voided log with data of each recovering group, or its entries before a gap. */
    struct node_staging voided[KV_GROUPS_MAX];
    struct raft_snapshot_point points[KV_GROUPS_MAX]; /* the last checkpoints that the log names */
};

static inline bool source_has_data(const struct node_staging *staging)
{
    return staging->count > 0 || staging->covered.value > 0;
}

/* Identify directory i. The caller destroys *ret in any case. */
KV_MUST_CHECK enum status source_new(struct salvage *salvage, uint32_t i, struct source **ret);
void source_destroy(struct source **source);

/* Stage the log, or what verifies of a damaged one. */
KV_MUST_CHECK enum status source_read_log(struct salvage *salvage, struct source *source);

/* Return INVALID, with the directory's path and `why` as the reason. */
enum status source_refuse(struct salvage *salvage, const struct source *source, const char *why);

#endif
