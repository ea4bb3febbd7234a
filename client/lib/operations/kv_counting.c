/* SPDX-License-Identifier: Apache-2.0 */
/* kv_counting: see the header. */
#include "client/lib/operations/kv_counting.h"

#include "client/lib/kv_internal.h"
#include "partition/placement/placement_sample.h"

static bool applies(const kv_client *client, struct kv_counting counting)
{
    return counting.is_given && counting.is_for_callback == client->in_callback;
}

struct kv_counting kv_count_as(kv_client *client, struct kv_counting counting)
{
    if (client == NULL) {
        return KV_COUNT_EACH;
    }
    const struct kv_counting before = client->counting;
    client->counting = counting;
    client->counting.is_for_callback = client->in_callback;
    return before;
}

void kv_count_as_before(kv_client *client, struct kv_counting before)
{
    if (client != NULL) {
        client->counting = before;
    }
}

struct kv_counting kv_count_begin_one(kv_client *client)
{
    return applies(client, client->counting) ? client->counting : kv_count_as(client, KV_COUNT_ONE);
}

void kv_count_end_one(kv_client *client, struct kv_counting before)
{
    if (!applies(client, before)) {
        kv_count_as_before(client, before);
    }
}

uint64_t kv_count_sample_key(const kv_client *client, uint64_t sample, kv_slice key)
{
    const uint32_t bucket = client_bucket_at_home(client->core, key);
    return bucket < KV_BUCKETS ? placement_sample_with(sample, bucket) : sample;
}

struct client_tally kv_count_take(kv_client *client)
{
    const enum wire_op op = client->command->op;
    /* These serve a snapshot, a transaction or a lock, without a call of their own. */
    if (op == WIRE_OP_VIEW || op == WIRE_OP_TURN || op == WIRE_OP_KEEPALIVE) {
        return (struct client_tally){0};
    }
    if (!applies(client, client->counting)) {
        return KV_COUNT_ONE.next;
    }
    const struct client_tally tally = client->counting.next;
    client->counting.next = (struct client_tally){0};
    return tally;
}
