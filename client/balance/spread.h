/* SPDX-License-Identifier: Apache-2.0 */
/* spread: chooses the homes of buckets by their weights. It is the search of balance.h, which
 * decides what may move. Pure; inputs are borrowed. [docs/internals/protocol/balance.md]
 *
 * A partition's *level* is its bytes, or its work, divided by the mean of the serving partitions.
 * The *peak* is the highest level.
 *
 * BA3 The search lowers the sum of the squares by which levels exceed GOAL, and pays a price for
 *     each byte that moves. It loosely evens the number of tenants too. Moves disturb a cluster
 *     that has load, so the price is then PRICE_BUSY instead of PRICE_IDLE. Empty buckets finally
 *     even out the counts, so that spreading by number leaves the result alone.
 * BA8 The load comes before the sizes, and the number of tenants stands for the load that has not
 *     been seen. So `even` searches twice, and each search has *caps* above which the cost rises
 *     steeply.
 *     - The first search evens the load, beginning with small hot buckets. The cap of the sizes is
 *       their peak, or SIZE_SLACK.
 *     - The second evens the sizes. The caps of the load and of the number of tenants are their
 *       peaks, so it gives up no evenness of the load. Without load it also tries applying the cap
 *       last, and keeps the cheaper plan.
 *     - `add` and `retire` search once. They cap the number of buckets in use at what hashing would
 *       give, which keeps future keys spread.
 *     - No cap applies with `--by size` or `--by load`, or while a partition's checkpoint is at
 *       BALANCE_FULL_SHARE of its limit. In the latter case `even` first tries a plan by size
 *       alone. Without caps, BA5 does not charge for the bytes.
 *
 * Tests. tests/unit/balance/test_plan.c, tests/unit/balance/test_days.c */
#ifndef CLIENT_BALANCE_SPREAD_H
#define CLIENT_BALANCE_SPREAD_H

#include "partition/command/weigh.h"

enum spread_measure { SPREAD_SIZE, SPREAD_LOAD, SPREAD_MEASURES };

/* A bucket whose partition does not serve moves in any case. It obeys the limits if it can. */
struct spread {
    double weights[SPREAD_MEASURES][WIRE_WEIGHT_SLOTS]; /* in any unit */
    bool counts[SPREAD_MEASURES];                       /* this measure is to be even */
    kv_group_set serving;
    bool resizes; /* partitions come or go */
    bool fills;   /* some partitions are new, and are to get a whole share */
    /* [BA8] The sizes are evened only as far as that raises no peak of load or of tenants. */
    bool is_guarded;

    bool stays[KV_BUCKETS];
    kv_group_set targets[KV_GROUPS_MAX]; /* allowed for each partition's weighty buckets */
    double stored_bytes[KV_BUCKETS];     /* a bucket takes this much of its target's room */
    double room_bytes[KV_GROUPS_MAX];
};

/* Return whether the bucket has any bytes or work. */
bool spread_has_weight(const struct spread *spread, uint32_t bucket);

/* Add up the weights of each group. */
void spread_sums(const double weights[WIRE_WEIGHT_SLOTS], const struct wire_homes *homes,
                 double ret[KV_GROUPS_MAX]);

/* A retired partition still answers scans. Such weight, which cannot move, is left out. */
double spread_mean(const double weights[WIRE_WEIGHT_SLOTS], kv_group_set serving);

/* Without any weight, the peak is 1. */
double spread_peak(const double weights[WIRE_WEIGHT_SLOTS], kv_group_set serving,
                   const struct wire_homes *homes);

/* Change the homes so that the levels are even and few bytes move. Then call spread_even_counts. */
void spread_plan(const struct spread *spread, struct wire_homes *homes);

/* Move buckets without a weight, until each partition has as many buckets as wire_wanted_even would
 * give it, or no more can move. */
void spread_even_counts(const struct spread *spread, struct wire_homes *homes);

#endif
