/* SPDX-License-Identifier: Apache-2.0 */
/* names: the keys of the store under which the gateway keeps databases and pages. [gate.md, GT4]
 *
 *   ~D database key                         a key of databases 1 to 15
 *   ~G database generation key              the record of a paged collection
 *   ~P database generation page-id key      one of its pages
 *
 * ~ is REDIS_OWN_PREFIX. Pure.
 *
 * GT24 A key of databases 1 to 15 is stored as `~D database key` (the gateway's bind.c). In all
 *      three forms the user's key comes last, and the nodes check a user's prefixes against that
 *      trailing key (partition/command/rights.c). So commands still run as the user. A scan by a
 *      user with prefixes shows ~D keys only within the database in which it starts.
 * GT32 A page has the form ~P. Its id is the epoch of its commit, a random number and an index.
 *      Each generation has a *record*, of the form ~G.
 *
 * Tests. tests/gate/test_queues.py, tests/gate/test_secure.py */
#ifndef CLIENT_GATE_REDIS_NAMES_H
#define CLIENT_GATE_REDIS_NAMES_H

#include "multicast/base/bytes.h"
#include "multicast/base/limits.h"

#define REDIS_OWN_PREFIX    "\0kvgate\0"
#define REDIS_OWN_KEY(name) kv_slice_of(REDIS_OWN_PREFIX name, sizeof(REDIS_OWN_PREFIX name) - 1)

/* Releases 0.4 to 0.12 stored a setting here, which nothing reads now. */
#define REDIS_PAGING_KEY REDIS_OWN_KEY("paging")

/* The lowest key above those that begin with the prefix. */
#define REDIS_OWN_END   "\0kvgate\1"

#define REDIS_DATABASES 16

/* Bytes in front of the user's key. A page id is an epoch, a nonce and an index. */
enum {
    REDIS_DATABASE_FRONT = sizeof REDIS_OWN_PREFIX + 1,
    REDIS_RECORD_FRONT = REDIS_DATABASE_FRONT + 8,
    REDIS_PAGE_ID_BYTES = 8 + 8 + 4,
    REDIS_PAGE_FRONT = REDIS_RECORD_FRONT + REDIS_PAGE_ID_BYTES
};

/* Room for any of them. */
struct redis_name {
    uint8_t bytes[REDIS_PAGE_FRONT + KV_KEY_BYTES_MAX];
};

bool redis_is_own_key(kv_slice key);

/* The stored form of a user's key, which has at most KV_KEY_BYTES_MAX bytes; and back. */
kv_slice redis_stored_key(uint32_t database, kv_slice key, struct redis_name *room);
kv_slice redis_user_key(kv_slice stored);
uint32_t redis_database_of(kv_slice stored);

kv_slice redis_record_name(kv_slice stored, uint64_t generation, struct redis_name *room);
kv_slice redis_page_name(kv_slice stored, uint64_t generation, kv_slice id,
                         struct redis_name *room);

/* Big-endian, so that names sort by them. */
uint64_t redis_load_64(const uint8_t *bytes);
void redis_store_64(uint8_t *bytes, uint64_t number);

#endif
