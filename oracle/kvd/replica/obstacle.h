/* SPDX-License-Identifier: Apache-2.0 */
/* obstacle: says in words what keeps a bucket or a key from moving, or a command from running. */
#ifndef ORACLE_KVD_REPLICA_OBSTACLE_H
#define ORACLE_KVD_REPLICA_OBSTACLE_H

#include "multicast/order/order.h"
#include "partition/engine/engine.h"

/* Append a note of a status, if there is an obstacle. */
void obstacle_note(const struct engine *engine, kv_group_id group, struct kv_buffer *ret);

/* Append the problem `group_silent` if a group is silent. It says which group, and what waits for
 * it here. `scratch` is overwritten. */
void obstacle_note_silence(const struct engine *engine, kv_group_id group,
                           const struct order_silence *silence, struct wire_command *scratch,
                           struct kv_buffer *ret);

/* Return one line that tells a client why its command on this stuck key or tag is refused. `key` is
 * empty if no key is to blame. The result borrows from `room`. */
kv_slice obstacle_why_stuck(const struct engine *engine, kv_slice key, struct kv_buffer *room);

#endif
