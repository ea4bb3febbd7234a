/* SPDX-License-Identifier: Apache-2.0 */
/* etcd_transfer: a transfer as requests to etcd's Txn. Pure.
 *
 * etcd cannot add. So one request reads both accounts, and the next writes them if neither has
 * changed. Otherwise that one reads them again, for another try. */
#ifndef BENCH_DRIVERS_ETCD_TRANSFER_H
#define BENCH_DRIVERS_ETCD_TRANSFER_H

#include "multicast/base/bytes.h"

/* Append the first request. */
void bench_etcd_transfer_begin(kv_slice from, kv_slice to, struct kv_buffer *ret);

/* Append the request that follows this response. False: the transfer is done, or is not covered. */
bool bench_etcd_transfer_next(kv_slice response, struct kv_buffer *ret);

bool bench_etcd_transfer_is_done(kv_slice response);

#endif
