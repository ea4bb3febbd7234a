/* SPDX-License-Identifier: Apache-2.0 */
/* kv_counting: which commands the nodes count as operations, for their metrics and `kvctl top`. For
 * the programs of this tree; no part of libkv's interface. [docs/internals/protocol/counting.md]
 *
 * By default each command is one operation. A caller that needs several commands for one operation,
 * or that puts several operations into one command, says so before it submits.
 *
 * Threads. The client's. */
#ifndef CLIENT_LIB_OPERATIONS_KV_COUNTING_H
#define CLIENT_LIB_OPERATIONS_KV_COUNTING_H

#include "client/core/client_aim.h"
#include "client/lib/kv.h"

struct kv_counting {
    bool is_given;            /* The next command counts as `next`, and later ones as nothing. */
    bool is_for_callback;     /* kv_count_as sets this if it is called in a callback. */
    struct client_tally next; /* `spanning` says how many span if the command does. */
};

/* Each command is an operation; all commands together are one; and none of them is any. */
#define KV_COUNT_EACH ((struct kv_counting){0})
#define KV_COUNT_ONE  ((struct kv_counting){.is_given = true, .next.counts = {1, .spanning = 1}})
#define KV_COUNT_NONE ((struct kv_counting){.is_given = true})

/* Count the client's commands in this way from now on, and return the way until now. Callbacks
 * that run meanwhile serve other operations, so their commands are not affected. This and the
 * next function do nothing for a NULL client. */
struct kv_counting kv_count_as(kv_client *client, struct kv_counting counting);

/* Go back to what kv_count_as has returned. */
void kv_count_as_before(kv_client *client, struct kv_counting before);

/* All commands between these two calls are one operation, unless a caller further out has said
 * what they are. */
struct kv_counting kv_count_begin_one(kv_client *client);
void kv_count_end_one(kv_client *client, struct kv_counting before);

/* Return the sample (placement_sample.h) with this key's bucket, unless the key is placed. */
uint64_t kv_count_sample_key(const kv_client *client, uint64_t sample, kv_slice key);

/* Return the tally of client->command, which is about to be submitted. */
struct client_tally kv_count_take(kv_client *client);

#endif
