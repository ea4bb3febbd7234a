/* SPDX-License-Identifier: Apache-2.0 */
/* contenders: the clients of transactions.h. Each repeats random kinds of operations on the same
 * few keys, and adds what it saw to the history of serial.h. */
#ifndef KV_SIM_NODE_CONTENDERS_H
#define KV_SIM_NODE_CONTENDERS_H

#include "tests/sim/node/splits.h"
#include "tests/sim/node/watched.h"

/* Most seeds have the first two kinds of operations, and half of the others. A burst has the first
 * CONTENDERS_BURST_KINDS, and a quarter of the others. The last two are moves and locks. */
#define CONTENDERS_KINDS       15
#define CONTENDERS_BURST_KINDS 6

#define CONTENDERS_WATCHES_MAX 64

/* The names of the keys, and of the bound after them. */
extern char contenders_names[SERIAL_KEYS + 1][SPLITS_NAME_BYTES];

extern struct contenders {
    bool over;
    bool writes_alone; /* A write names one key, and clients seldom wait together. */
    unsigned moved;    /* keys that a client has tried to move */
    uint32_t dated;    /* This key was the last to get an expiry date. */
    uint64_t think_us;
    uint64_t enabled; /* kinds of operations, as bits */
    uint32_t watch_count;
    struct watched watches[CONTENDERS_WATCHES_MAX]; /* [0] saw everything */
} contenders;

/* These are programs. The first works until `over` is set or the history is nearly full. The second
 * fills watches[0], until the bool at `stop` is set and no more changes come. */
int contenders_work(void *unused);
int contenders_watch_all(void *stop);

/* Return the kinds that lock keys or open snapshots. */
uint64_t contenders_locks_and_snapshots(void);

/* In a healthy cluster, every key must be found and a snapshot must open. */
void contenders_read_at_the_end(void);

/* Read the values, versions and dates of all keys, and check them. */
void contenders_stat(kv_client *client);

#endif
