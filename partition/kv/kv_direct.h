/* SPDX-License-Identifier: Apache-2.0 */
/* kv_direct: for a driver that decides by itself when calls run, because no leader can be trusted
 * to order TAGS and CLOSE (oracle/kvd/bft). The machine is one of kv_machine_new, and the only
 * partition of its store. Call these between two steps of its engine. */
#ifndef KV_KV_KV_DIRECT_H
#define KV_KV_KV_DIRECT_H

#include "partition/calls/calls_table.h"
#include "partition/engine/machine.h"

/* Enable hash tags, as the command TAGS does. */
void kv_direct_enable_tags(const struct machine *machine);

/* Calls that are opened from now on may wait this much longer. The value is not saved. */
void kv_direct_lengthen_waits(const struct machine *machine, uint64_t extra_us);

/* The open and waiting calls. Borrowed; they change with each step. */
const struct calls_table *kv_direct_calls(const struct machine *machine);

#endif
