/* SPDX-License-Identifier: Apache-2.0 */
/* standby: what other commands tell of a cluster's mirrors. All functions block. They say nothing
 * if the user may not read the mirrors' positions. */
#ifndef CLIENT_KVCTL_CLI_STANDBY_H
#define CLIENT_KVCTL_CLI_STANDBY_H

#include "client/kvctl/cli/options.h"
#include "client/mirror/mirror.h"
#include "client/survey/health.h"
#include "partition/command/range.h"

/* A mirror that lags by more than this has stopped following, unless --lag says otherwise. */
#define KVCTL_MIRROR_LAG_MS 60000

/* The facts are zero if the prefix has no mirror, or they cannot be read. */
struct mirror_facts kvctl_mirror_facts(kv_client *client, kv_slice prefix);

uint64_t kvctl_mirror_lag_ms(const struct mirror_facts *facts);

/* Return the outage that the source's history covers, or 0 if no recent measurement says that. */
uint64_t kvctl_mirror_covers_ms(const struct mirror_facts *facts);

/* Return a new array of {kind, name, why, command}, or NULL if the differences are unknown. For a
 * mirror that has ended, it has only the MIRROR_LEFTOVERS, and is NULL without any. */
json_t *kvctl_mirror_differences(kv_client *client, kv_slice prefix,
                                 const struct mirror_facts *facts);

/* Print them to stderr, because released scripts parse stdout. JSON output gets nothing. */
void kvctl_print_differences(const struct kvctl_options *options, const json_t *differences);

/* For a command that ends a mirror: print the differences, warn of what was not compared, and
 * return all of them in the form of kvctl_mirror_differences. */
json_t *kvctl_tell_last_differences(const struct kvctl_options *options, kv_client *client,
                                    kv_slice prefix, const struct mirror_facts *facts);

/* Add the findings on the mirrors that have not ended. Return a new array with a sentence on each
 * of them. Only a healthy cluster is asked, so that its status never waits for a partition. */
json_t *kvctl_judge_mirrors(kv_client *client, const kv_cluster_status *status,
                            struct health *health);

/* Warn if a mirror has written keys of the range after this Unix time, or still writes them. The
 * history then has the times of their arrival, and not those of the source. */
void kvctl_warn_of_mirrored_time(const struct kvctl_options *options, kv_client *client,
                                 struct wire_range range, uint64_t at_us);

#endif
