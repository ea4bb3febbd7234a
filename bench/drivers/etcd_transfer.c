/* SPDX-License-Identifier: Apache-2.0 */
/* etcd_transfer: see the header. */
#include "bench/drivers/etcd_transfer.h"

#include <stdckdint.h>

#include "bench/drivers/protobuf.h"
#include "partition/command/kv_number.h"

/* Fields of etcdserverpb/rpc.proto and mvccpb/kv.proto. */
enum { TXN_COMPARE = 1, TXN_SUCCESS = 2, TXN_FAILURE = 3, TXN_RESPONSES = 3 };
enum { COMPARE_TARGET = 2, COMPARE_KEY = 3, COMPARE_REVISION = 6, TARGET_REVISION = 2 };
enum { OP_RANGE = 1, OP_PUT = 2, OP_KEY = 1, PUT_VALUE = 2, RANGE_ROWS = 2 };
enum { ROW_KEY = 1, ROW_REVISION = 3, ROW_VALUE = 5 };

/* Append `inner` as a field, and close it. */
static void wrap(struct kv_buffer *message, uint32_t field, struct kv_buffer *inner)
{
    bench_protobuf_bytes(message, field, kv_buffer_slice(inner));
    kv_buffer_close(inner);
}

/* An empty value makes it a read. */
static void add_op(struct kv_buffer *txn, uint32_t branch, kv_slice key, kv_slice value)
{
    struct kv_buffer request = {0};
    struct kv_buffer op = {0};
    bench_protobuf_bytes(&request, OP_KEY, key);
    if (value.size > 0) {
        bench_protobuf_bytes(&request, PUT_VALUE, value);
    }
    wrap(&op, value.size > 0 ? OP_PUT : OP_RANGE, &request);
    wrap(txn, branch, &op);
}

void bench_etcd_transfer_begin(kv_slice from, kv_slice to, struct kv_buffer *ret)
{
    add_op(ret, TXN_SUCCESS, from, (kv_slice){0});
    add_op(ret, TXN_SUCCESS, to, (kv_slice){0});
}

static bool add_account(kv_slice *response, int64_t change, struct kv_buffer *ret)
{
    struct bench_protobuf_field op;
    (void)bench_protobuf_next(response, TXN_RESPONSES, &op);
    const kv_slice range = bench_protobuf_get(op.bytes, OP_RANGE).bytes;
    const kv_slice row = bench_protobuf_get(range, RANGE_ROWS).bytes;
    const kv_slice key = bench_protobuf_get(row, ROW_KEY).bytes;
    int64_t balance;
    if (!kv_number_parse(bench_protobuf_get(row, ROW_VALUE).bytes, &balance) ||
        ckd_add(&balance, balance, change) || balance < 0) {
        return false;
    }
    struct kv_buffer compare = {0};
    char text[KV_NUMBER_BYTES_MAX];
    bench_protobuf_number(&compare, COMPARE_TARGET, TARGET_REVISION);
    bench_protobuf_bytes(&compare, COMPARE_KEY, key);
    bench_protobuf_number(&compare, COMPARE_REVISION, bench_protobuf_get(row, ROW_REVISION).number);
    wrap(ret, TXN_COMPARE, &compare);
    add_op(ret, TXN_SUCCESS, key, kv_slice_of(text, kv_number_format(balance, text)));
    add_op(ret, TXN_FAILURE, key, (kv_slice){0});
    return true;
}

bool bench_etcd_transfer_next(kv_slice response, struct kv_buffer *ret)
{
    return add_account(&response, -1, ret) && add_account(&response, 1, ret);
}

bool bench_etcd_transfer_is_done(kv_slice response)
{
    kv_slice first = bench_protobuf_get(response, TXN_RESPONSES).bytes;
    return bench_protobuf_next(&first, OP_PUT, &(struct bench_protobuf_field){0});
}
