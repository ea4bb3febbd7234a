/* SPDX-License-Identifier: Apache-2.0 */
/* backups: the profile `--backups`. While the clients of transactions.h write, lock and move keys,
 * kvctl takes backups in a row. Each joins their history as one atomic read of all keys. */
#ifndef KV_SIM_NODE_BACKUPS_H
#define KV_SIM_NODE_BACKUPS_H

/* Take backups until backups_end, which must be called in a healthy cluster. */
void backups_begin(void);
void backups_end(void);

#endif
