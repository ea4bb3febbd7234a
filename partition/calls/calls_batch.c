/* SPDX-License-Identifier: Apache-2.0 */
/* calls_batch: see the header. */
#include "partition/calls/calls_batch.h"

#include <stdlib.h>
#include <xxhash.h>

#include "multicast/base/assert.h"
#include "multicast/base/little_endian.h"
#include "multicast/wire/packer.h"
#include "partition/calls/calls_result.h"

/* Logging an outcome costs the nodes about this much, and this much for each byte. */
#define SHARE_NS      250000
#define SHARE_BYTE_NS 100

/* The outcomes of shorter calls are logged only for a replica that lags. */
#define SHARED_CALL_NS 1000000

/* A call may be slow by accident, so one of a procedure that has been cheap must take this long. */
#define SURPRISING_CALL_NS 50000000

void calls_batch_free(struct calls_batch *batch)
{
    if (batch->first != NULL) {
        kv_buffer_close(&batch->first->results);
    }
    kv_free(batch->first);
    kv_free(batch->spared.keys);
    kv_free(batch->lent.keys);
    kv_free(batch->loans);
    kv_buffer_close(&batch->bytes);
    kv_buffer_close(&batch->outcome);
    kv_buffer_close(&batch->errors);
    kv_free(batch);
}

static int compare_loan(const void *key, const void *loan)
{
    return kv_slice_compare(*(const kv_slice *)key, ((const struct calls_loan *)loan)->row.key);
}

const struct calls_loan *calls_batch_loan(const struct calls_batch *batch, kv_slice key)
{
    return batch->loans == NULL
               ? NULL
               : bsearch(&key, batch->loans, batch->loan_count, sizeof *batch->loans, compare_loan);
}

bool calls_batch_is_worth_sharing(const struct calls_batch *batch, bool has_lagging_peer)
{
    const size_t size = batch->outcome.size;
    const bool is_slow =
        batch->work_ns / batch->plan.count >=
        (batch->expected_ns >= SHARED_CALL_NS ? SHARED_CALL_NS : SURPRISING_CALL_NS);
    return size > 0 && size <= KV_VALUE_BYTES_MAX && (is_slow || has_lagging_peer) &&
           batch->work_ns >= SHARE_NS + SHARE_BYTE_NS * size;
}

void calls_outcome_name_version(struct kv_buffer *ret, uint64_t version)
{
    wire_pack_bool(ret, false);
    wire_pack_uint(ret, version);
}

void calls_outcome_begin(struct kv_buffer *ret, const struct calls_end *ends, uint32_t count)
{
    wire_pack_uint(ret, count);
    for (uint32_t i = 0; i < count; i++) {
        wire_pack_uint(ret, ends[i].call);
        wire_pack_uint(ret, ends[i].verdict | (unsigned)ends[i].receipt << 8);
        wire_pack_bytes(ret, ends[i].text);
        wire_pack_bytes(ret, ends[i].signals);
    }
}

void calls_outcome_add_row(struct kv_buffer *ret, struct calls_change row)
{
    KV_ASSERT(row.present || row.end_ms == 0);
    wire_pack_bytes(ret, row.key);
    if (row.end_ms != 0) {
        wire_pack_bool(ret, true);
        wire_pack_uint(ret, row.end_ms);
    }
    if (row.present) {
        wire_pack_bytes(ret, row.value);
    } else {
        wire_pack_nil(ret);
    }
}

void calls_outcome_seal(struct kv_buffer *ret)
{
    kv_le_write_u64(ret, XXH3_64bits(ret->data, ret->size));
}

bool calls_outcome_next_row(struct wire_reader *rows, struct calls_change *ret)
{
    if (wire_reader_rest(rows) == 0) {
        return false;
    }
    ret->key = wire_read_bytes(rows, KV_KEY_BYTES_MAX);
    ret->present = !wire_read_nil(rows);
    ret->end_ms = ret->present && wire_take_bool(rows, true) ? wire_read_uint(rows, UINT64_MAX) : 0;
    ret->value = ret->present ? wire_read_bytes(rows, KV_VALUE_BYTES_MAX) : (kv_slice){0};
    return rows->status == STATUS_OK;
}

bool calls_outcome_open(kv_slice bytes, kv_slice tag, uint32_t count, struct calls_outcome *ret)
{
    bool seen[TURNS_CALLS_MAX] = {false};
    struct calls_change row;
    if (bytes.size <= sizeof(uint64_t)) {
        return false;
    }
    bytes.size -= sizeof(uint64_t);
    struct kv_le_reader seal = {{bytes.data + bytes.size, sizeof(uint64_t)}, false};
    struct wire_reader reader = wire_reader_of(bytes);
    wire_reader_require(&reader, kv_le_read_u64(&seal) == XXH3_64bits(bytes.data, bytes.size));
    ret->version = wire_take_bool(&reader, false) ? wire_read_uint(&reader, UINT64_MAX) : 0;
    wire_reader_require(&reader, wire_read_uint(&reader, count) == count);
    for (struct calls_end *end = ret->ends; end < ret->ends + count; end++) {
        end->call = (uint32_t)wire_read_uint(&reader, count - 1);
        const uint64_t verdict = wire_read_uint(&reader, UINT16_MAX);
        end->verdict = (enum wire_verdict)(verdict & UINT8_MAX);
        end->receipt = (uint8_t)(verdict >> 8);
        end->text = wire_read_bytes(&reader, KV_VALUE_BYTES_MAX);
        end->signals = wire_read_bytes(&reader, bytes.size);
        wire_reader_require(&reader, !seen[end->call] && wire_is_verdict(end->verdict));
        seen[end->call] = true;
    }
    ret->rows = reader;
    for (uint32_t rows = 0; calls_outcome_next_row(&reader, &row);) {
        const bool is_allowed = tag.size == 0 || kv_slice_equal(wire_tag_of(row.key), tag);
        rows += !wire_is_receipt(row.key);
        wire_reader_require(&reader, rows <= KV_BATCH_KEYS_MAX && is_allowed);
    }
    return reader.status == STATUS_OK;
}
