/* SPDX-License-Identifier: Apache-2.0 */
/* founding: what a cluster's id records about its beginning. Pure.
 *
 * Since version 0.8, a cluster that begins empty gets a *marked* id: 40 random bits, and 24 bits of
 * their hash. Restored and older clusters have 64 random bits, which look marked once in 16 million
 * times. Ids are stored, so the hash never changes. */
#ifndef MULTICAST_WIRE_FOUNDING_H
#define MULTICAST_WIRE_FOUNDING_H

#include "multicast/base/ids.h"

#define WIRE_FOUNDING_MARK_BITS 24

/* Return the marked id that has the high bits of this number. It is never 0. */
static inline kv_epoch wire_founding_id(uint64_t random)
{
    const uint64_t high = random >> WIRE_FOUNDING_MARK_BITS;
    const uint64_t hash = (high + 1) * UINT64_C(0x9e3779b97f4a7c15);
    return (kv_epoch){high << WIRE_FOUNDING_MARK_BITS | hash >> (64 - WIRE_FOUNDING_MARK_BITS)};
}

static inline bool wire_founding_is_marked(kv_epoch id)
{
    return wire_founding_id(id.value).value == id.value;
}

/* [watches.md, OW14] Return what nodes add to each position that they tell a client. It is below
 * 2^40, so that indexes stay below 2^53. */
static inline uint64_t wire_founding_offset(kv_epoch id)
{
    return wire_founding_is_marked(id) ? id.value >> WIRE_FOUNDING_MARK_BITS : 0;
}

#endif
