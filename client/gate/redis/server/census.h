/* SPDX-License-Identifier: Apache-2.0 */
/* census: INFO's numbers of keys, at a cost that does not grow with the data. Threads: any.
 *
 * Small databases are counted. The nodes know the number of all keys, so one large database has the
 * rest. Several large ones divide it by weights, from walks that each census takes a step
 * further. */
#ifndef CLIENT_GATE_REDIS_SERVER_CENSUS_H
#define CLIENT_GATE_REDIS_SERVER_CENSUS_H

#include "client/collections/names.h"
#include "client/lib/kv_cursor.h"

/* The databases, and then the gateway's other keys, such as pages. */
#define CENSUS_PARTS (REDIS_DATABASES + 1)

/* Zero-initialise it. It may be copied. */
struct census {
    int64_t counts[CENSUS_PARTS];
    struct census_walk {
        int64_t whole;  /* keys that the last complete walk has found; 0: there was none */
        int64_t passed; /* keys before `next` */
        size_t next_size;
        uint8_t next[KV_KEY_BYTES_MAX];
    } walks[CENSUS_PARTS];
};

/* Blocks. After a failure, which is that of `read`, discard the census. */
kv_status census_take(struct census *census, kv_reader *read, void *source);

/* The gateway's keys lie amid those of database 0. Moves a cursor that has reached them to their
 * end. */
void census_skip_own_keys(kv_cursor *cursor);

#endif
