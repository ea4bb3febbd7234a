/* SPDX-License-Identifier: Apache-2.0 */
/* founding: what a cluster's id records about its beginning. Pure.
 *
 * Since version 0.8, a cluster that begins empty gets a *marked* id: 40 random bits, and 24 bits of
 * their hash. Restored and older clusters have 64 random bits, which look marked once in 16 million
 * times. Ids are stored, so the hashes never change.
 *
 * A second mark says that the cluster began with the *founding settings*, which are those of
 * wire_founding_apply. Old logs must keep their meaning, so other settings in a later release need
 * a third mark.
 *
 * FD1 The oracle's leader draws an id with the second mark if and only if the cluster is empty, is
 *     not restored, and all its nodes allow WIRE_LEVEL_FOUNDING.
 * FD2 Each first group takes the settings when it delivers the LEVEL that gives it such an id. No
 *     request is logged before that LEVEL, and the oracle tells no key's place before it.
 * FD3 A node that has not heard the oracle's map yet tells its clients the settings all the same,
 *     if its id has the second mark, or if it expects to get such an id. So the home of a key is
 *     the same for a client that connects before the cluster has begun, or during a restart.
 *
 * Tests. tests/unit/engine/test_founding.c, tests/system/founding.sh */
#ifndef MULTICAST_WIRE_FOUNDING_H
#define MULTICAST_WIRE_FOUNDING_H

#include "multicast/wire/directory.h"
#include "multicast/wire/level.h"

#define WIRE_FOUNDING_MARK_BITS 24

/* Return the id with the first mark that has the high bits of this number. It is never 0. */
static inline kv_epoch wire_founding_id(uint64_t random)
{
    const uint64_t high = random >> WIRE_FOUNDING_MARK_BITS;
    const uint64_t hash = (high + 1) * UINT64_C(0x9e3779b97f4a7c15);
    return (kv_epoch){high << WIRE_FOUNDING_MARK_BITS | hash >> (64 - WIRE_FOUNDING_MARK_BITS)};
}

/* Return the id with the second mark that has the high bits of this number. It is never 0. */
static inline kv_epoch wire_founding_id_with_settings(uint64_t random)
{
    return (kv_epoch){wire_founding_id(random).value ^ 1};
}

static inline bool wire_founding_is_marked(kv_epoch id)
{
    return wire_founding_id(id.value).value == id.value ||
           wire_founding_id_with_settings(id.value).value == id.value;
}

static inline bool wire_founding_has_settings(struct wire_level level)
{
    return level.number >= WIRE_LEVEL_FOUNDING &&
           wire_founding_id_with_settings(level.epoch.value).value == level.epoch.value;
}

/* Give the founding settings to a map that has never changed. Its version stays 0, so the cluster
 * file still describes the nodes. `moves` makes it newer than the copies from that file. */
static inline void wire_founding_apply(struct wire_directory *directory)
{
    directory->homes.tags = true;
    directory->wanted.splits = WIRE_SPLITS_ON;
    directory->wanted.rebalance = WIRE_REBALANCE_BUCKETS;
    directory->moves++;
}

/* [watches.md, OW14] Return what nodes add to each position that they tell a client. It is below
 * 2^40, so that indexes stay below 2^53. */
static inline uint64_t wire_founding_offset(kv_epoch id)
{
    return wire_founding_is_marked(id) ? id.value >> WIRE_FOUNDING_MARK_BITS : 0;
}

#endif
