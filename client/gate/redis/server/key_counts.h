/* SPDX-License-Identifier: Apache-2.0 */
/* key_counts: INFO's numbers of keys, at a cost that does not grow with the data. Threads: any.
 *
 * Small databases are counted. The nodes know the number of all keys, so one large database has the
 * rest. Several large ones divide it by weights, from walks that each update takes a step
 * further. */
#ifndef CLIENT_GATE_REDIS_SERVER_KEY_COUNTS_H
#define CLIENT_GATE_REDIS_SERVER_KEY_COUNTS_H

#include "client/collections/names.h"
#include "client/lib/kv_cursor.h"

/* The databases, and then the gateway's other keys, such as pages. */
#define KEY_COUNTS_PARTS (REDIS_DATABASES + 1)

/* Zero-initialise it. It may be copied. */
struct key_counts {
    int64_t counts[KEY_COUNTS_PARTS];
    struct key_counts_walk {
        int64_t whole;  /* keys that the last complete walk has found; 0: there was none */
        int64_t passed; /* keys before `next` */
        size_t next_size;
        uint8_t next[KV_KEY_BYTES_MAX];
    } walks[KEY_COUNTS_PARTS];
};

/* Blocks. After a failure, which is that of `read`, discard the counts. */
kv_status key_counts_update(struct key_counts *key_counts, kv_reader *read, void *source);

/* The gateway's keys lie amid those of database 0. Moves a cursor that has reached them to their
 * end. */
void key_counts_skip_own_keys(kv_cursor *cursor);

#endif
