/* SPDX-License-Identifier: Apache-2.0 */
/* sizes_of_partition: as sizes.h, for the limits on a partition's work and memory. */
#ifndef TESTS_SIM_NODE_SIZES_OF_PARTITION_H
#define TESTS_SIM_NODE_SIZES_OF_PARTITION_H

#include "partition/engine/engine_batch.h"
#include "partition/kv/kv_barriers.h"
#include "partition/kv/kv_bundled.h"

/* No result may depend on these. */
extern struct sizes_of_partition {
    uint32_t barriers, answer_barriers, looked_changes, moved_keys, left_keys, counted_rows,
        expires, copy_bytes, whole_value_bytes, batch_orders, bundle_old_bytes;
} sizes_of_partition;

static const struct sizes_of_partition sizes_of_real_partition = {
    KV_BARRIERS_MAX,      WIRE_WATCH_BARRIERS_MAX, KV_CHANGES_LOOK,        KV_MOVED_MAX,
    KV_LEFT_MAX,          KV_COUNT_ROWS_MAX,       KV_EXPIRES_MAX,         KV_COPY_BYTES_MAX,
    KV_WHOLE_VALUE_BYTES, ENGINE_BATCH_ORDERS_MAX, KV_BUNDLE_OLD_BYTES_MAX};

#undef KV_BARRIERS_MAX
#define KV_BARRIERS_MAX sizes_of_partition.barriers
#undef WIRE_WATCH_BARRIERS_MAX
#define WIRE_WATCH_BARRIERS_MAX sizes_of_partition.answer_barriers
#undef KV_CHANGES_LOOK
#define KV_CHANGES_LOOK sizes_of_partition.looked_changes
#undef KV_MOVED_MAX
#define KV_MOVED_MAX sizes_of_partition.moved_keys
#undef KV_LEFT_MAX
#define KV_LEFT_MAX sizes_of_partition.left_keys
#undef KV_COUNT_ROWS_MAX
#define KV_COUNT_ROWS_MAX sizes_of_partition.counted_rows
#undef KV_EXPIRES_MAX
#define KV_EXPIRES_MAX sizes_of_partition.expires
#undef KV_COPY_BYTES_MAX
#define KV_COPY_BYTES_MAX sizes_of_partition.copy_bytes
#undef KV_WHOLE_VALUE_BYTES
#define KV_WHOLE_VALUE_BYTES sizes_of_partition.whole_value_bytes
#undef ENGINE_BATCH_ORDERS_MAX
#define ENGINE_BATCH_ORDERS_MAX sizes_of_partition.batch_orders
#undef KV_BUNDLE_OLD_BYTES_MAX
#define KV_BUNDLE_OLD_BYTES_MAX sizes_of_partition.bundle_old_bytes

#endif
