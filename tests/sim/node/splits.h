/* SPDX-License-Identifier: Apache-2.0 */
/* splits: the profile of that name. The keys of transactions.h share a bucket, which the operator
 * keeps sending to other partitions. It moves in parts of one or two keys, and a third of the seeds
 * take backups meanwhile.
 *
 * The option --with-splits brings splits to any profile. It replaces the hash of keys, so that more
 * than half of all keys and tags crowd into two buckets, which then move in parts of up to four
 * keys. Without the profile or the option these functions do nothing, and draw nothing.
 *
 * The option does not apply to --bft and --provoked. In the default and catch-up profiles,
 * buckets move when a partition is added or retired, and for some seconds after the operator's
 * last task. In the others they move while the clients work.
 *
 * A command that is not executed fits every history. So a run with the option ends with two more
 * checks, in a healthy cluster:
 *
 * - commands: Every kind of command succeeds at its first call. It does so again while a lock
 *   halts a split, with keys on both sides of the edge. This leaves out MARK, CLIENT_END and
 *   what may wait for a split (docs/internals/protocol/splits.md).
 * - scan: While that split goes on, scans with delayed requests miss no key. */
#ifndef KV_SIM_NODE_SPLITS_H
#define KV_SIM_NODE_SPLITS_H

#include "multicast/wire/directory.h"

/* The size of a key's name, with its terminating zero. */
#define SPLITS_NAME_BYTES 12

/* With the option, the world needs several partitions and the newest feature level. */
void splits_draw_world(void);

/* With the option, any change of the cluster map allows splits, and may move crowded buckets. */
void splits_amend(struct wire_directory *next, bool used[KV_BUCKETS]);

/* Allow splits, and lengthen the caller's names in place so that they share a bucket.
 * With --with-tags, the names and the bound after them get one or two tags instead. The first tag
 * keeps moving, and a split may divide it. */
void splits_begin(char names[][SPLITS_NAME_BYTES], uint32_t count);

/* Now and then, ask for another home, whether the bucket has arrived at the last one or not. */
void splits_maybe_move(void);

/* With the option, do that for some seconds, perhaps among faults. The cluster is healthy again. */
void splits_move_for_a_while(void);

/* Return the time from which a wait for a move counts, if it began at `since`. A crowded bucket may
 * have hundreds of parts, so with the option that is the time of the latest part. */
uint64_t splits_progress_at(uint64_t since);

/* In a healthy cluster without clients, the bucket has to arrive. With the option, every kind of
 * command must then succeed, also while a lock halts a split, and scans must miss no key while
 * that split goes on. */
void splits_end(void);

#endif
