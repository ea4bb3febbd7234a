/* SPDX-License-Identifier: Apache-2.0 */
/* names: see the header. */
#include "client/collections/names.h"

#include <endian.h>
#include <string.h>

static bool starts_with(kv_slice key, kv_slice front)
{
    return key.size >= front.size && memcmp(key.data, front.data, front.size) == 0;
}

bool redis_is_own_key(kv_slice key)
{
    return starts_with(key, REDIS_OWN_KEY(""));
}

uint32_t redis_database_of(kv_slice stored)
{
    return stored.size >= REDIS_DATABASE_FRONT && starts_with(stored, REDIS_OWN_KEY("D"))
               ? stored.data[REDIS_DATABASE_FRONT - 1]
               : 0;
}

kv_slice redis_user_key(kv_slice stored)
{
    return redis_database_of(stored) == 0 ? stored
                                          : kv_slice_of(stored.data + REDIS_DATABASE_FRONT,
                                                        stored.size - REDIS_DATABASE_FRONT);
}

/* The caller fills in what lies between the database and `key_at`. */
static kv_slice compose(kv_slice front, uint32_t database, size_t key_at, kv_slice key,
                        struct redis_name *room)
{
    memcpy(room->bytes, front.data, front.size);
    room->bytes[front.size] = (uint8_t)database;
    if (key.size > 0) {
        memcpy(room->bytes + key_at, key.data, key.size);
    }
    return kv_slice_of(room->bytes, key_at + key.size);
}

kv_slice redis_stored_key(uint32_t database, kv_slice key, struct redis_name *room)
{
    return database == 0 ? key
                         : compose(REDIS_OWN_KEY("D"), database, REDIS_DATABASE_FRONT, key, room);
}

kv_slice redis_record_name(kv_slice stored, uint64_t generation, struct redis_name *room)
{
    redis_store_64(room->bytes + REDIS_DATABASE_FRONT, generation);
    return compose(REDIS_OWN_KEY("G"), redis_database_of(stored), REDIS_RECORD_FRONT,
                   redis_user_key(stored), room);
}

kv_slice redis_page_name(kv_slice stored, uint64_t generation, kv_slice id, struct redis_name *room)
{
    redis_store_64(room->bytes + REDIS_DATABASE_FRONT, generation);
    memcpy(room->bytes + REDIS_RECORD_FRONT, id.data, REDIS_PAGE_ID_BYTES);
    return compose(REDIS_OWN_KEY("P"), redis_database_of(stored), REDIS_PAGE_FRONT,
                   redis_user_key(stored), room);
}

uint64_t redis_load_64(const uint8_t *bytes)
{
    uint64_t number;
    memcpy(&number, bytes, sizeof number);
    return be64toh(number);
}

void redis_store_64(uint8_t *bytes, uint64_t number)
{
    number = htobe64(number);
    memcpy(bytes, &number, sizeof number);
}
