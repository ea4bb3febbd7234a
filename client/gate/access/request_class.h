/* SPDX-License-Identifier: Apache-2.0 */
/* request_class: the requests that name the same partitions. They wait for the same failures, so a
 * listener limits each class, and keeps room for the others. [gate.md]
 *
 * A set of partitions has bit p for partition p, and bit 0 for one that is not known. Call these on
 * the client's thread.
 *
 * The *patience* is GATE_PATIENCE_US and GATE_PATIENCE_ROUND_TRIPS round trips. A partition is
 * *silent* for a user's queue if it has been asked, and has answered nothing for that long. No
 * safety rule depends on either.
 *
 * GT47 Requests that name the same partitions form a *class*, and no class may take all the room.
 *      - Of a user's BATCHES_MAX Redis batches, a class may have CLASS_SHARE times as many as are
 *        free. Once the user has CROWDED_BATCHES, a class with a silent partition gets only
 *        PROBING_BATCHES. Commands share a batch only if they name the same silent partitions
 *        (queue.c).
 *      - A partition gets RUNNING_MAX KV.CALLs at once (procedures.c).
 *      - A ZeroMQ class may have as many operations as are free of OUTSTANDING_MAX, and
 *        CLASS_BYTES_MAX of memory (zeromq.c).
 *
 * Tests. tests/stories/gateway_isolation.sh, the simulator in tests/sim/gate/run.h */
#ifndef CLIENT_GATE_REQUEST_CLASS_H
#define CLIENT_GATE_REQUEST_CLASS_H

#include "client/gate/access/gate.h"
#include "client/gate/admission/window.h"
#include "multicast/base/limits.h"

/* Each partition has a class. Sets of several share a prime number of classes, which keeps all of
 * them apart in a cluster of up to eight partitions. */
#define GATE_SPANNING_CLASSES     257
#define GATE_CLASSES              (KV_GROUPS_MAX + GATE_SPANNING_CLASSES)

#define GATE_PATIENCE_US          250000
#define GATE_PATIENCE_ROUND_TRIPS 4

static inline uint64_t gate_partition_set(const kv_client *client, kv_bytes key)
{
    return UINT64_C(1) << kv_client_partition_of(client, key);
}

static inline uint32_t gate_class_of(uint64_t partitions)
{
    return partitions != 0 && (partitions & (partitions - 1)) == 0
               ? (uint32_t)__builtin_ctzll(partitions)
               : KV_GROUPS_MAX + (uint32_t)(partitions % GATE_SPANNING_CLASSES);
}

typedef void gate_key_visitor(void *context, kv_bytes key);

static inline bool gate_each_key_of_steps(const kv_step *steps, uint32_t count,
                                          gate_key_visitor *visit, void *context)
{
    bool is_all = true;
    for (uint32_t i = 0; i < count; i++) {
        visit(context, steps[i].key);
        is_all = is_all && steps[i].code != KV_GUARD_RANGE && steps[i].code != KV_STEP_DELETE_RANGE;
    }
    return is_all;
}

/* Visit the keys that an operation names. Return false if it also has a range. */
static inline bool gate_each_key(const kv_op *op, gate_key_visitor *visit, void *context)
{
    bool is_all = op->code != KV_OP_SCAN;
    is_all &= gate_each_key_of_steps(op->guards, op->guard_count, visit, context);
    is_all &= gate_each_key_of_steps(op->steps, op->step_count, visit, context);
    is_all &= gate_each_key_of_steps(op->otherwise, op->otherwise_count, visit, context);
    if (op->key.size > 0) {
        visit(context, op->key);
    }
    for (uint32_t i = 0; op->key.size == 0 && op->keys != NULL && i < op->count; i++) {
        visit(context, op->keys[i]);
    }
    return is_all;
}

struct gate_partitions {
    const kv_client *client;
    uint64_t set;
};

static inline void gate_add_partition(void *context, kv_bytes key)
{
    struct gate_partitions *partitions = context;
    partitions->set |= gate_partition_set(partitions->client, key);
}

/* Operations without keys, such as scans, share a class. */
static inline uint32_t gate_class_of_operation(const kv_client *client, const kv_op *op)
{
    struct gate_partitions partitions = {.client = client};
    (void)gate_each_key(op, gate_add_partition, &partitions);
    return gate_class_of(partitions.set);
}

/* One user's windows. Zero has none. All classes of several partitions share one, because the least
 * size of many windows would add up to more than the store can do in time. [gate.md, GT56] */
struct gate_windows {
    struct window *of[KV_GROUPS_MAX + 1][2];
};

#define GATE_BACKLOG_TEXT                                                                          \
    "the cluster is overloaded, and the request has waited too long in the gateway; not "          \
    "executed, try again later"

static inline struct window *gate_window_of(struct gate_windows *windows, uint32_t request_class,
                                            bool writes)
{
    struct window **window =
        &windows->of[request_class < KV_GROUPS_MAX ? request_class : KV_GROUPS_MAX][writes];
    if (*window == NULL) {
        *window = kv_alloc(sizeof **window);
        window_init(*window);
    }
    return *window;
}

static inline void gate_windows_close(struct gate_windows *windows)
{
    for (uint32_t request_class = 0; request_class <= KV_GROUPS_MAX; request_class++) {
        kv_free(windows->of[request_class][0]);
        kv_free(windows->of[request_class][1]);
    }
}

/* An operation that takes longer probably waits for a lock, a stuck key or a failed partition. */
static inline uint64_t gate_patience_us(const kv_client *client)
{
    return GATE_PATIENCE_US + GATE_PATIENCE_ROUND_TRIPS * kv_client_round_trip_us(client);
}

#endif
