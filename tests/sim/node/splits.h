/* SPDX-License-Identifier: Apache-2.0 */
/* splits: the profile of that name. The keys of transactions.h share a bucket, which the operator
 * keeps sending to other partitions. It moves in parts of one or two keys, and a third of the seeds
 * take backups meanwhile. In other profiles these functions do nothing, and draw nothing. */
#ifndef KV_SIM_NODE_SPLITS_H
#define KV_SIM_NODE_SPLITS_H

#include <stdint.h>

/* Of a key's name, with its terminating zero. */
#define SPLITS_NAME_BYTES 12

/* Allow splits, and lengthen the caller's names in place so that they share a bucket. */
void splits_begin(char names[][SPLITS_NAME_BYTES], uint32_t count);

/* Now and then, ask for another home, whether the bucket has arrived at the last one or not. */
void splits_maybe_move(void);

/* In a healthy cluster without clients, the bucket has to arrive. */
void splits_end(void);

#endif
