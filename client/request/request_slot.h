/* SPDX-License-Identifier: Apache-2.0 */
/* request_slot: names that put a slot's receipt into the bucket of its write. [gate.md]
 *
 * A name ends in the least 16-bit number from 1 that makes it hash to that bucket. So a receipt is
 * an ordinary key for nodes, clients and backups of any release. All gateways must find the same
 * name, which makes this rule a stored format.
 *
 * Threads: any.
 *
 * GT63 With `once=SLOT.N`, the receipt is `~I user slot suffix`. The suffix makes that name hash to
 *      the bucket of the first step's key, or of its tag. It depends only on the request, so every
 *      copy finds the same row, wherever the bucket is.
 *
 * Tests. tests/unit/gate/test_slot.c, tests/gate/test_slots.py */
#ifndef CLIENT_REQUEST_REQUEST_SLOT_H
#define CLIENT_REQUEST_REQUEST_SLOT_H

#include "multicast/base/bytes.h"

#define REQUEST_SLOTS_MAX 1024

/* A search takes KV_BUCKETS hashes on average, so this remembers the searches of `count` recent
 * slots, or of 256 if that is more. Each takes 8 KiB. No name depends on them. */
struct request_slots *request_slots_new(size_t count);
void request_slots_destroy(struct request_slots **slots);

/* Append the number to *name, which names a user and a slot. `key` gives the bucket. */
void request_slot_place(struct request_slots *slots, kv_slice key, struct kv_buffer *name);

#endif
