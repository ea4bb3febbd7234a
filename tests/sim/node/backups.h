/* SPDX-License-Identifier: Apache-2.0 */
/* backups: the profile `--backups`. While the clients of transactions.h write, lock and move keys,
 * kvctl takes backups in a row. Each joins their history as one atomic read of all keys.
 *
 * There are up to thirteen backups and increments, and the simulator loads each as a restore
 * would. Clocks jump, and some links between groups are slow. A follower is restarted from a
 * checkpoint that it took between a marker and the rejection of a lock waiter. In one seed of
 * eight, the last backup's output blocks for longer than its lease. */
#ifndef KV_SIM_NODE_BACKUPS_H
#define KV_SIM_NODE_BACKUPS_H

/* Take backups until backups_end, which must be called in a healthy cluster. */
void backups_begin(void);
void backups_end(void);

#endif
