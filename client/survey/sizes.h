/* SPDX-License-Identifier: Apache-2.0 */
/* sizes: what the nodes tell of their checkpoints' sizes and their buckets' work, in the form that
 * client/balance takes. Threads and ownership are as in survey.h. */
#ifndef CLIENT_SURVEY_SIZES_H
#define CLIENT_SURVEY_SIZES_H

#include "client/balance/balance.h"
#include "client/survey/survey.h"

/* Return the size of a group's replica at the node at this place in the status. It is all zero if
 * the node has none, or does not tell this user. */
struct balance_size survey_size(const kv_cluster_status *status, uint32_t place, uint32_t group);

/* Set each group's size to that of its largest replica, with the lowest limit of any. The status
 * may be NULL. */
void survey_sizes(const kv_cluster_status *status, struct balance_size ret[KV_GROUPS_MAX]);

/* This follows the nodes' counters of work. Zero-initialise it. It is too large for a stack. */
struct survey_meter {
    struct balance_work counters;
    uint64_t processes; /* a sum that changes when a node stops or starts */
};

/* Set *ret to the work since the last call. False: that is unknown, because other processes have
 * answered than before, or none. This blocks for twice `timeout_ms` at most; 0 is the default. */
bool survey_work(struct survey_meter *meter, kv_client *client, uint64_t timeout_ms,
                 struct balance_work *ret);

#endif
