/* SPDX-License-Identifier: Apache-2.0 */
/* order_clock: the time with which a member dates its entries. [docs/internals/protocol/clocks.md]
 *
 * That is the wall time plus an offset. Other groups and the log raise the offset, and it then
 * shrinks by itself. Pure; zero-initialise. All times are microseconds.
 *
 * CK3 A SOFT raises the offset until this member's `now` is the sender's, unless that is more than
 *     HEARD_AHEAD_US_MAX ahead. New timestamps must exceed the committed reach, so they stand still
 *     while that is ahead of `now`. A reach that is more than ORDER_LEAD_US ahead therefore raises
 *     the offset too, so they stand still for at most that distance. A smaller distance does not
 *     count, since clients may cause it [watches.md, OW7].
 * CK4 A forward step of the wall time, seen against the monotonic clock, is subtracted from the
 *     offset. So `now` does not jump when a slow clock is set right.
 * CK5 The offset shrinks by one of ORDER_LEAD_LASTS parts of the time that passes, down to the
 *     distance from the fastest node's wall time. The part above that distance is the *lead*.
 *
 * At a rate of r, a lead lasts 1/r times its size, and TTLs last 1/(1 - r) times theirs meanwhile.
 * The rate must exceed 1/12, at which chrony may slew a slow clock, since CK4 cannot see slewing. A
 * half instead of a quarter would end a lead twice as soon, but would double the TTLs on which
 * applications rely.
 *
 * Tests. tests/unit/order/test_order_clock.c, tests/sim/node/clocks.c */
#ifndef MULTICAST_ORDER_ORDER_CLOCK_H
#define MULTICAST_ORDER_ORDER_CLOCK_H

#include "multicast/base/ids.h"

struct order;

/* [clocks.md] Only a wrong clock brings timestamps this far ahead of the wall time. Such a lead
 * lasts ORDER_LEAD_LASTS times its size. */
#define ORDER_LEAD_US    2000000
#define ORDER_LEAD_LASTS 4

/* [CK5] Another node's wall time may be this far ahead of this node's. That much is no lead. */
void order_set_skew(struct order *order, uint64_t us);

/* Return how far this member's timestamps are ahead of every node's wall time. */
uint64_t order_lead_us(const struct order *order, kv_instant now, kv_clock physical);
/* Return the physical time with the group's offset. */
kv_clock order_time(const struct order *order, kv_instant now, kv_clock physical);

struct order_clock {
    kv_clock wall;
    uint64_t offset_us;
    uint64_t skew_us; /* Another node's wall time may be this far ahead of ours. */
};

/* [CK4, CK5] Return the offset that is left at a new wall time. `passed_us` is the monotonic time
 * since the last one. */
uint64_t order_clock_offset_at(const struct order_clock *clock, kv_clock wall, uint64_t passed_us);

/* [CK3] Advance to the time that another group has sent. */
void order_clock_hear(struct order_clock *clock, kv_clock theirs);

/* Take a new wall time, and the reach of the committed log. This runs for every event. */
static inline void order_clock_advance(struct order_clock *clock, kv_clock wall, uint64_t passed_us,
                                       kv_clock reach)
{
    if (clock->offset_us > 0) {
        clock->offset_us = order_clock_offset_at(clock, wall, passed_us);
    }
    clock->wall = wall;
    /* [CK3] Otherwise timestamps would stand still, and no key would expire. */
    if (reach.value > wall.value + clock->offset_us + ORDER_LEAD_US) {
        clock->offset_us = reach.value - wall.value;
    }
}

#endif
