/* SPDX-License-Identifier: Apache-2.0 */
/* transactions: the profile of that name. A few clients use MGETs, scans, snapshots,
 * list-then-watch, interactive transactions and ranges on six keys, with hardly a pause, beside
 * locks, moves, a new partition and faults. serial.h judges what they saw, and a watch from the
 * beginning judges their watches.
 *
 * Nodes are killed and leaders change. The check searches for a serial order of all reads and
 * writes, including the reads of attempts that failed. Each partition's part of a scan counts as
 * one transaction.
 *
 * In the default profile, the same clients work in one or two bursts, among all faults and
 * operator tasks. Some of their frames are delayed, so that a whole write fits between the parts
 * of a read. In the middle of a burst a fault begins, or a leader at which a read waits is
 * paused until it is replaced. */
#ifndef KV_SIM_NODE_TRANSACTIONS_H
#define KV_SIM_NODE_TRANSACTIONS_H

#include "multicast/wire/directory.h"
#include "tests/sim/node/os.h"
#include "tests/sim/node/serial.h"

/* The operator's part, in a cluster that has been started. */
void transactions_run(void);

/* In the main profile, the same clients work in short bursts, each with a fault in its middle.
 * Ending waits for the last burst, reads all keys, and checks the history; it repairs all faults
 * if there were bursts. It has to precede a restore or a mistake, and may be repeated. */
void transactions_begin_bursts(void);
void transactions_end_bursts(void);

/* Start a program on the machine of this client, which counts from 0. */
struct os_process *transactions_spawn(uint32_t client, int (*program)(void *context),
                                      void *context);

/* Return about what a write takes. */
uint64_t transactions_write_us(void);

/* Set ret[b] for the buckets of its keys. */
void transactions_mark_buckets(const struct wire_homes *homes, bool ret[KV_BUCKETS]);

/* The operation reads those of the keys that a partition's engine has. */
struct engine;
void transactions_read_engine(struct engine *engine, struct serial_operation *operation);

#endif
