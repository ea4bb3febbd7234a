/* SPDX-License-Identifier: Apache-2.0 */
/* kv_check: the invariants of a partition's machine. Pure and slow, for simulators and fuzzers. A
 * damaged or salvaged state need not pass. */
#ifndef PARTITION_KV_KV_CHECK_H
#define PARTITION_KV_KV_CHECK_H

#include "partition/engine/machine.h"

struct kv_machine;

/* Between two steps: assert that the bonds, their index and the rows agree, and check the calls. */
void kv_machine_check(const struct machine *machine);

/* Before kv_remove_row: assert that an open EXPIRE may remove this key. */
void kv_check_removal(const struct kv_machine *machine, kv_slice key);

#endif
