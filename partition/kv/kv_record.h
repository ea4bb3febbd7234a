/* SPDX-License-Identifier: Apache-2.0 */
/* kv_record: the step RECORD, with which a TXN stores its own results. [placement.md, V5] */
#ifndef PARTITION_KV_KV_RECORD_H
#define PARTITION_KV_KV_RECORD_H

#include "partition/kv/kv_internal.h"

/* Return whether this group owns the key of a RECORD, and so needs all rows. */
bool kv_records_at(const struct kv_machine *machine, kv_group_id group);

/* Between kv_branch_run and kv_branch_apply: give the RECORD, if any, the rows of the answer. */
void kv_record_rows(struct kv_machine *machine, const struct wire_answer *answer);

#endif
