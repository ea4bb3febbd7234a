/* SPDX-License-Identifier: Apache-2.0 */
/* kv_placement.h: homes of keys, and placed tags (docs/use/placement.md). This is a part of kv.h,
 * which includes it; the rules for threads, ownership and errors are there. */
#ifndef KV_PLACEMENT_H
#define KV_PLACEMENT_H

#include "kv.h"

#ifdef __cplusplus
extern "C" {
#endif

#if defined(__GNUC__)
#pragma GCC visibility push(default)
#endif

/* Return the partition that the key belongs to unless it is placed, by the client's copy of the
 * cluster map. It is 0 until an operation has reached the cluster. */
uint32_t kv_client_home_of(const kv_client *client, kv_bytes key);

/* A key that was created on or moved to a chosen partition keeps the planner from moving its
 * bucket. A KV_OP_MOVE to the key's home with this kv_op.number ends that. */
enum { KV_MOVE_RELEASE = 1 };

/* The following functions block. The first two are for admins. */

/* From now on, and for good, keys that begin with the same {tag} stay together. KV_EXISTS: such a
 * key is not at the home of its tag yet. KV_LOCKED: one is locked or in use. */
kv_status kv_tags_enable(kv_client *client);

/* Choose the partition of all present and future keys of a tag such as "{acme}". The keys follow in
 * the background. Partition 0 forgets the choice. KV_EXISTS: another tag of the same bucket is
 * placed elsewhere. KV_REFUSED: tags are not enabled. */
kv_status kv_move_tag(kv_client *client, kv_bytes tag, uint32_t partition);

/* The result has the placed tags as its keys, and a place for each with the chosen partition. The
 * place's status is KV_BUSY until the keys have arrived. A change may take a moment to show. */
kv_status kv_placed_tags(kv_client *client, kv_result **ret);

#if defined(__GNUC__)
#pragma GCC visibility pop
#endif

#ifdef __cplusplus
}
#endif

#endif
