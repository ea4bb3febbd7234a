/* SPDX-License-Identifier: Apache-2.0 */
/* obstacle: tells the operator what keeps a bucket or a key from moving. */
#ifndef ORACLE_KVD_REPLICA_OBSTACLE_H
#define ORACLE_KVD_REPLICA_OBSTACLE_H

#include "partition/engine/engine.h"

/* Append a note of a status, if there is an obstacle. */
void obstacle_note(const struct engine *engine, kv_group_id group, struct kv_buffer *ret);

#endif
