/* SPDX-License-Identifier: Apache-2.0 */
/* kv_bundled: a bundle of TXNs, whose members each take their own branch. [bundles.md, BU10]
 *
 * Members share no key, so the members of one branch are a set of keys for kv_branch_run. Pure. */
#ifndef PARTITION_KV_KV_BUNDLED_H
#define PARTITION_KV_KV_BUNDLED_H

#include "partition/command/bundle.h"
#include "partition/kv/kv_internal.h"

/* [BU15] A bundle may read or keep this much of the old values. One put may write as much. */
#define KV_BUNDLE_OLD_BYTES_MAX KV_VALUE_BYTES_MAX

/* Judge the guards on this partition's keys, for machine->own. Mark in `ret_then` those of its keys
 * whose members may still take the first branch. */
void kv_bundled_vote(struct kv_machine *machine, bool ret_then[WIRE_BUNDLE_ITEMS_MAX]);

/* Execute the open bundle, whose votes are in machine->tally. `mine` is NULL if the bundle concerns
 * only this partition, which has all its keys. */
void kv_bundled_execute(struct kv_machine *machine, const bool *mine, struct wire_answer *ret);

#endif
