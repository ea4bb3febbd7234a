/* SPDX-License-Identifier: Apache-2.0 */
/* kv_record: the step RECORD, with which a TXN stores its own results. [placement.md, V5]
 *
 * A TXN's steps first run without changing the store, and its answer is put together from the
 * rows of all its groups. RECORD appends that answer to a key, so its value is complete only
 * then. */
#ifndef PARTITION_KV_KV_RECORD_H
#define PARTITION_KV_KV_RECORD_H

#include "partition/kv/kv_internal.h"

/* Return whether `group` owns the key of a RECORD in the open command. The other groups must then
 * send it their result rows with their votes, as they do to the group that replies. */
bool kv_records_at(const struct kv_machine *machine, kv_group_id group);

/* If the chosen branch ends in a RECORD on a key of this group, add the rows of the answer to that
 * key's pending value. Call this after kv_branch_run has computed the pending values, and before
 * kv_branch_apply stores them. */
void kv_record_rows(struct kv_machine *machine, const struct wire_answer *answer);

#endif
