/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_record: u64 hash (kv_map_row_hash of the key, value and version)  u64+u16 version  value.
 *
 * A piece of a blob is a record, too; its version's clock is the size of the blob, its group 0. */
#include <endian.h>
#include <string.h>

#include "multicast/base/little_endian.h"
#include "multicast/file/file_pages.h"
#include "partition/store/store_lmdb_internal.h"

/* A large record is requested as a whole, in case nobody has fetched it. Otherwise the hash would wait
 * for one page after another. From this size on that costs little beside the hash. */
#define REQUESTED_BYTES_MIN ((size_t)32 * 1024)

enum { CLOCK_AT = 8, GROUP_AT = 16 };
_Static_assert(GROUP_AT + sizeof(uint16_t) == STORE_LMDB_RECORD_OVERHEAD, "as the limit says");

void store_lmdb_record_encode(uint64_t hash, kv_timestamp version, kv_slice value, uint8_t *ret)
{
    kv_le_put_u64(ret, hash);
    kv_le_put_u64(ret + CLOCK_AT, version.clock.value);
    kv_le_put_u16(ret + GROUP_AT, version.group.value);
    if (value.size > 0) {
        memcpy(ret + STORE_LMDB_RECORD_OVERHEAD, value.data, value.size);
    }
}

uint64_t store_lmdb_record_hash(kv_slice record)
{
    return kv_le_get_u64(record.data);
}

enum status store_lmdb_record_decode(kv_slice key, kv_slice record, struct kv_map_row *ret)
{
    if (key.size == 0 || key.size > KV_KEY_BYTES_MAX || record.size < STORE_LMDB_RECORD_OVERHEAD ||
        record.size - STORE_LMDB_RECORD_OVERHEAD > KV_VALUE_BYTES_MAX) {
        return STATUS_CORRUPT;
    }
    if (record.size >= REQUESTED_BYTES_MIN) {
        file_pages_request(record.data, record.size);
    }
    *ret = (struct kv_map_row){
        .key = key,
        .value = kv_slice_of(record.data + STORE_LMDB_RECORD_OVERHEAD,
                             record.size - STORE_LMDB_RECORD_OVERHEAD),
        .version = {{kv_le_get_u64(record.data + CLOCK_AT)},
                    {kv_le_get_u16(record.data + GROUP_AT)}},
        .hash = store_lmdb_record_hash(record),
    };
    return kv_map_row_hash(ret->key, ret->value, ret->version) == ret->hash ? STATUS_OK
                                                                            : STATUS_CORRUPT;
}

void store_lmdb_blob_key(const char *name, uint32_t number, struct store_lmdb_blob_key *ret)
{
    const size_t size = strlen(name);
    const uint32_t big = htobe32(number);
    KV_ASSERT(size >= 1 && size <= STORE_LMDB_NAME_BYTES_MAX);
    memcpy(ret->bytes, name, size + 1);
    memcpy(ret->bytes + size + 1, &big, sizeof(big));
    ret->size = size + 1 + sizeof(big);
}
