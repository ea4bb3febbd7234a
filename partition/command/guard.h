/* SPDX-License-Identifier: Apache-2.0 */
/* guard: judges a guard of a TXN. Partitions use it, and so does libkv when it answers a TXN that
 * only reads without the log. Pure. */
#ifndef PARTITION_COMMAND_GUARD_H
#define PARTITION_COMMAND_GUARD_H

#include "partition/command/op.h"

/* `found` is NULL for an absent key. Otherwise it is the key's value, or for WIRE_GUARD_VERSION the
 * row of its STAT. */
bool wire_guard_holds(const struct wire_step *guard, const kv_slice *found);

#endif
