/* SPDX-License-Identifier: Apache-2.0 */
/* kv_directory: the directory of a cluster, for the programs of this tree; no part of libkv's
 * interface. The calls block, for the client's timeout at most, and a failure sets
 * kv_client_error. */
#ifndef CLIENT_LIB_ADMIN_KV_DIRECTORY_H
#define CLIENT_LIB_ADMIN_KV_DIRECTORY_H

#include "client/lib/kv.h"
#include "multicast/wire/directory.h"

/* The copy of some node, asked for now. It waits for a node that is not empty. */
kv_status kv_directory_get(kv_client *client, struct wire_directory *ret);

/* Set the copy that the client already has, without waiting. Return false if it has none. */
bool kv_directory_get_known(const kv_client *client, struct wire_directory *ret);

/* Want what `next` wants. KV_MISMATCH: its version is not the one behind the oracle's. */
kv_status kv_directory_set(kv_client *client, const struct wire_directory *next);

/* After `map` was set, wait for up to 5 s until a node's copy has that change, so that the caller's
 * next read shows it. This overwrites `map`. */
void kv_directory_await(kv_client *client, struct wire_directory *map);

/* Partitions that have been added since the store began, of so many. */
uint32_t kv_directory_added(const kv_client *client, uint32_t partitions);

/* Note the choice of kv_move_tag in `wanted`, with that function's failures, but send nothing. */
kv_status kv_directory_place(kv_client *client, struct wire_wanted *wanted, kv_slice tag,
                             uint32_t partition);

/* Set the error that a partition does not exist, with the numbers of those that do. */
void kv_directory_blame_partition(kv_client *client);

/* Have tags count. KV_EXISTS: a key is not at the home of its tag. KV_LOCKED: one is locked, or was
 * in use. */
kv_status kv_directory_tags(kv_client *client);

/* [freeze.md, FZ8] Have the leaders hold the commands that may create or lock a tagged key, for up
 * to WIRE_HOLD_MS_MAX, or until tags count. 0 ends a hold. The failures are those of kv_freeze. */
kv_status kv_directory_hold_tagged(kv_client *client, uint32_t hold_ms);

/* Have the calls of a batch fail. Members may differ afterwards, unless all of them have set it
 * aside. The command goes to `home`, the partition of the tag. */
kv_status kv_directory_skip(kv_client *client, kv_group_id home, kv_slice tag, kv_timestamp batch);

#endif
