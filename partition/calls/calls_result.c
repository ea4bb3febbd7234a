/* SPDX-License-Identifier: Apache-2.0 */
/* calls_result: see the header. */
#include "partition/calls/calls_result.h"

#include <sodium.h>

#include "multicast/base/little_endian.h"
#include "multicast/wire/packer.h"

static_assert(CALLS_SECRET_BYTES == crypto_shorthash_siphash24_KEYBYTES, "the secret is its key");

void calls_result_begin(struct kv_buffer *ret, const struct calls_result *result)
{
    if (result->may_overtake) {
        wire_pack_bool(ret, true);
    }
    wire_pack_bytes(ret, result->outcome);
    wire_pack_uint(ret, result->time.value);
    wire_pack_bool(ret, result->uses_time);
    wire_pack_bytes(ret, result->secret);
}

void calls_result_add(struct kv_buffer *ret, struct calls_read read)
{
    if (read.kind != CALLS_READ_ROW) {
        wire_pack_bool(ret, read.kind == CALLS_READ_RANGE);
    }
    wire_pack_bytes(ret, read.key);
    if (read.kind == CALLS_READ_RANGE) {
        wire_pack_bytes(ret, read.to);
    }
    if (read.kind == CALLS_READ_SUM) {
        wire_pack_int(ret, read.amount);
    } else {
        wire_pack_uint(ret, read.fingerprint);
    }
}

bool calls_result_open(kv_slice bytes, struct calls_result *ret)
{
    ret->reads = wire_reader_of(bytes);
    ret->may_overtake = wire_take_bool(&ret->reads, true);
    ret->outcome = wire_read_bytes(&ret->reads, KV_VALUE_BYTES_MAX);
    ret->time.value = wire_read_uint(&ret->reads, INT64_MAX);
    ret->uses_time = wire_read_bool(&ret->reads);
    ret->secret = wire_read_bytes(&ret->reads, CALLS_SECRET_BYTES);
    return ret->reads.status == STATUS_OK && ret->secret.size == CALLS_SECRET_BYTES;
}

bool calls_result_next(struct wire_reader *reads, struct calls_read *ret)
{
    if (wire_reader_rest(reads) == 0) {
        return false;
    }
    *ret = (struct calls_read){.kind = wire_take_bool(reads, true)    ? CALLS_READ_RANGE
                                       : wire_take_bool(reads, false) ? CALLS_READ_SUM
                                                                      : CALLS_READ_ROW};
    ret->key = wire_read_bytes(reads, KV_KEY_BYTES_MAX);
    if (ret->kind == CALLS_READ_RANGE) {
        ret->to = wire_read_bytes(reads, KV_KEY_BYTES_MAX + 1);
    }
    if (ret->kind == CALLS_READ_SUM) {
        ret->amount = wire_read_int(reads);
    } else {
        ret->fingerprint = wire_read_uint(reads, UINT64_MAX);
    }
    return reads->status == STATUS_OK;
}

uint64_t calls_result_fingerprint(const uint8_t secret[CALLS_SECRET_BYTES], kv_slice value)
{
    uint8_t hash[crypto_shorthash_siphash24_BYTES];
    crypto_shorthash_siphash24(hash, value.size == 0 ? secret : value.data, value.size, secret);
    return kv_le_read_u64(&(struct kv_le_reader){{hash, sizeof hash}, false}) | 1;
}

uint64_t calls_result_share(const uint8_t secret[CALLS_SECRET_BYTES], kv_slice key, kv_slice value)
{
    uint8_t both[2 * sizeof(uint64_t)];
    kv_le_put_u64(both, calls_result_fingerprint(secret, key));
    kv_le_put_u64(both + sizeof(uint64_t), calls_result_fingerprint(secret, value));
    return calls_result_fingerprint(secret, kv_slice_of(both, sizeof both));
}
