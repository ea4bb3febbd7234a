/* SPDX-License-Identifier: Apache-2.0 */
/* store_lmdb_record: u64 hash (kv_map_row_hash of the key, value and version)  u64+u16 version  value.
 *
 * In a file of format 3 or 4, a large value follows a u64 that checks the key, the record's size
 * and the fields before it. So a lookup can trust those without reading the value (Y6). Older
 * records stay in such a file. They are told apart by that check alone: a record that fails it must
 * pass as an old one, whose hash covers all its bytes.
 *
 * A piece of a blob is a record, too; its version's clock is the size of the blob, its group 0. */
#include <endian.h>
#include <string.h>

#include "multicast/base/checksum.h"
#include "multicast/base/little_endian.h"
#include "multicast/file/file_pages.h"
#include "partition/store/store_lmdb_internal.h"

/* A large record is requested as a whole, in case nobody has fetched it. Otherwise the hash would wait
 * for one page after another. From this size on that costs little beside the hash. */
#define REQUESTED_BYTES_MIN ((size_t)32 * 1024)

enum { CLOCK_AT = 8, GROUP_AT = 16, CHECK_AT = 18 };
enum { CHECKED_VALUE_AT = CHECK_AT + STORE_LMDB_CHECK_BYTES };
_Static_assert(GROUP_AT + sizeof(uint16_t) == CHECK_AT && CHECK_AT == STORE_LMDB_RECORD_OVERHEAD,
               "as the limit says");

static uint64_t check_of(kv_slice key, kv_slice record)
{
    return kv_checksum(record.data, CHECK_AT, kv_checksum(key.data, key.size, record.size));
}

size_t store_lmdb_record_bytes(const struct store_lmdb_head *head, kv_slice value)
{
    const bool checked = head->checked && value.size >= STORE_LMDB_CHECKED_BYTES_MIN;
    return (size_t)(checked ? CHECKED_VALUE_AT : CHECK_AT) + value.size;
}

void store_lmdb_record_encode(const struct kv_map_row *row, MDB_val record)
{
    uint8_t *bytes = record.mv_data;
    const size_t value_at = record.mv_size - row->value.size;
    kv_le_put_u64(bytes, row->hash);
    kv_le_put_u64(bytes + CLOCK_AT, row->version.clock.value);
    kv_le_put_u16(bytes + GROUP_AT, row->version.group.value);
    if (value_at == CHECKED_VALUE_AT) {
        kv_le_put_u64(bytes + CHECK_AT, check_of(row->key, store_lmdb_slice(record)));
    }
    if (row->value.size > 0) {
        memcpy(bytes + value_at, row->value.data, row->value.size);
    }
}

uint64_t store_lmdb_record_hash(kv_slice record)
{
    return kv_le_get_u64(record.data);
}

static enum status verify(const struct kv_map_row *row)
{
    if (row->value.size >= REQUESTED_BYTES_MIN) {
        file_pages_request(row->value.data, row->value.size);
    }
    return kv_map_row_hash(row->key, row->value, row->version) == row->hash ? STATUS_OK
                                                                            : STATUS_CORRUPT;
}

bool store_lmdb_record_is_checked(kv_slice key, kv_slice record)
{
    return record.size >= CHECKED_VALUE_AT + STORE_LMDB_CHECKED_BYTES_MIN &&
           kv_le_get_u64(record.data + CHECK_AT) == check_of(key, record);
}

enum status store_lmdb_record_decode(kv_slice key, kv_slice record, struct kv_map_row *ret)
{
    if (key.size == 0 || key.size > KV_KEY_BYTES_MAX || record.size < CHECK_AT) {
        return STATUS_CORRUPT;
    }
    const bool checked = store_lmdb_record_is_checked(key, record);
    const size_t value_at = checked ? CHECKED_VALUE_AT : CHECK_AT;
    if (record.size - value_at > KV_VALUE_BYTES_MAX) {
        return STATUS_CORRUPT;
    }
    *ret = (struct kv_map_row){
        .key = key,
        .value = {checked ? NULL : record.data + value_at, record.size - value_at},
        .version = {{kv_le_get_u64(record.data + CLOCK_AT)},
                    {kv_le_get_u16(record.data + GROUP_AT)}},
        .hash = store_lmdb_record_hash(record),
        .unread = checked ? record.data : NULL,
    };
    return checked ? STATUS_OK : verify(ret);
}

enum status store_lmdb_record_read(struct kv_map_row *row)
{
    const uint8_t *record = row->unread;
    row->hash = kv_le_get_u64(record);
    row->value.data = record + CHECKED_VALUE_AT;
    row->unread = NULL;
    return verify(row);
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
