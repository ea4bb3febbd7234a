/* SPDX-License-Identifier: Apache-2.0 */
/* balance: decides from measurements which buckets are to move, and whether their targets have
 * room. Pure; inputs are borrowed. docs/internals/protocol/balance.md has the idea, and spread.h
 * the terms *level* and *peak*.
 *
 * A measure counts only if the mean partition has BYTES_MIN, or SAMPLES_MIN samples in each of two
 * periods.
 *
 * BA4 A placed tag stays, unless its partition retires.
 * BA5 A plan must not chase chance, or undo the last plan. So with the same partitions, data moves
 *     only if a peak is above BALANCE_PEAK_EVEN, and the product of the two peaks, of size and of
 *     load, falls by the factor GAIN_MIN, plus half of the share of the bytes that move
 *     (GAIN_FOR_ALL_BYTES). That must hold in both periods of load, and the search sees only one.
 *     So under constant weights no layout returns. A plan is also dropped if it raises the peak of
 *     the sizes, or of the unseen period, by GAIN_MIN and to over BALANCE_PEAK_EVEN. If partitions
 *     come or go while the load is unknown, no data moves between the others.
 * BA6 Without `--by`, four kinds of moves are left out:
 *     - `even` moves no bucket that has only untagged keys. The planner and the gateway put such
 *       keys beside others, and would undo the move.
 *     - A bucket whose names come near the limit of a HANDOVER (NAME_BYTES_MAX) would need a split.
 *       It stays, unless its partition retires, or partitions are added while splits are on.
 *     - If partitions come or go and the size does not count, the buckets are spread by number, and
 *       not by load alone. One hot key would otherwise cost its partition all its buckets, and so
 *       its share of future keys.
 *     - A bucket moves only between partitions with the same zones and leader preference. If
 *       partitions that differ in those come or go, the buckets are spread by number.
 * BA7 No plan fills a partition beyond BALANCE_FULL_SHARE of its limit, unless a retiring partition
 *     leaves no choice. A bucket is taken to need its share of its partition's checkpoint: between
 *     once and STORED_TIMES_MAX its weight (balance_room.c). The placed keys of a retiring
 *     partition count evenly at the others. kvctl refuses any new homes that would take a partition
 *     beyond the limit itself. It weighs the buckets for that check only if the checkpoints of a
 *     target and all its sources, plus UNWRITTEN_BYTES_MAX each, reach BALANCE_FULL_SHARE of the
 *     limit.
 *
 * Tests. tests/unit/balance/test_plan.c; tests/system/balance.sh for BA5;
 * tests/system/size_limit.sh for BA7 */
#ifndef CLIENT_BALANCE_BALANCE_H
#define CLIENT_BALANCE_BALANCE_H

#include "client/balance/balance_by.h"
#include "client/balance/spread.h"

#define BALANCE_PEAK_EVEN 1.15

/* From this share of --state-gib-max on, a group counts as nearly full. */
#define BALANCE_FULL_SHARE 0.9

/* The work of all nodes in one period, by the slots of weigh.h. */
struct balance_work {
    double work[WIRE_WEIGHT_SLOTS], samples[WIRE_WEIGHT_SLOTS];
};

/* The used bytes of a group's last checkpoint, and their limit. A limit of 0 is unknown. */
struct balance_size {
    uint64_t used_bytes, limit_bytes;
};

/* This is too large for a stack. The work is all zero if none was measured. */
struct balance_facts {
    struct wire_weights weights;
    struct balance_work trial, planned; /* two periods; the search sees only the second */
    struct balance_size sizes[KV_GROUPS_MAX];
};

/* Return the partitions that are not retired. */
kv_group_set balance_serving(const struct wire_wanted *wanted);

bool balance_has_tenants(const struct wire_weights *weights);

/* Return whether `times` this period's samples would tell the load of so many partitions. */
bool balance_is_busy(const struct balance_work *work, double times, uint32_t partitions);

enum balance_verdict {
    BALANCE_PLANNED,
    BALANCE_EVEN,    /* no peak is high; only empty buckets move */
    BALANCE_NO_GAIN, /* no plan is worth its moves; only empty buckets move */
    /* With these there is no plan, and the homes are unchanged. */
    BALANCE_UNTAGGED, /* by default: no key has a tag */
    BALANCE_LIGHT,    /* there is too little of what is to be even */
    BALANCE_ZONES     /* by default: partitions come or go, and they differ in their zones */
};

struct balance_outcome {
    enum balance_verdict verdict;
    bool has_load;       /* the load was enough to count */
    bool is_full;        /* only the sizes counted, because a partition is nearly full */
    bool has_zones;      /* buckets were kept within their zones */
    uint32_t large_tags; /* tagged buckets that were kept, because they would need splits */
};

/* Choose the homes of `next`, which is what `map` wants with some partitions added or retired, or
 * with none. `by` is not BALANCE_BY_COUNT. */
struct balance_outcome balance_plan(const struct balance_facts *facts, enum balance_by by,
                                    const struct wire_directory *map, struct wire_wanted *next);

/* This is one measure of each partition, before and after a change. */
struct balance_forecast {
    double now[KV_GROUPS_MAX], planned[KV_GROUPS_MAX], leaving[KV_GROUPS_MAX];
    double total, peak_now, peak_planned;
    uint32_t heaviest;     /* a bucket */
    double heaviest_level; /* no plan has a lower peak */
};

void balance_forecast(const struct balance_facts *facts, enum spread_measure measure,
                      const struct wire_directory *map, const struct wire_wanted *next,
                      struct balance_forecast *ret);

/* ---- balance_memory.c ---- */

/* The load that repeated rounds have seen. Zero-initialise it; it is too large for a stack. */
struct balance_memory {
    uint64_t rounds;                     /* those with enough load */
    struct balance_work earlier, latest; /* a moving average of those rounds, and the last one */
};

/* Add a round's two periods to the memory, unless they have too little load for so many partitions.
 * Then replace them: the search is to see the earlier rounds, and the trial is the latest one. */
void balance_remember(struct balance_memory *memory, uint32_t partitions,
                      struct balance_facts *facts);

/* ---- balance_room.c ---- */

/* The placed keys of a retired partition go to their homes, which are unknown. So this shares each
 * retired partition's entry of `placed` evenly among the serving ones. */
void balance_send_home(const struct wire_wanted *next, double placed[KV_GROUPS_MAX]);

/* Estimate what each bucket takes of a checkpoint, and what each group's will take once `next` is
 * reached. */
void balance_project(const struct balance_facts *facts, const struct wire_homes *homes,
                     const struct wire_wanted *next, double ret_buckets[KV_BUCKETS],
                     double ret_groups[KV_GROUPS_MAX]);

/* Return a group's limit. A new one is taken to have the lowest of all. 0: none is known. */
uint64_t balance_limit(const struct balance_size sizes[KV_GROUPS_MAX], uint32_t group);

/* False: no partition that `next` gives a further bucket can become nearly full, whatever the
 * buckets weigh. So only a cluster that is near its limits has to be weighed for this. */
bool balance_may_fill(const struct balance_size sizes[KV_GROUPS_MAX],
                      const struct wire_directory *map, const struct wire_homes *next);

/* Return the fullest of the partitions that `next` makes larger than `map` wants. */
struct balance_fill {
    uint32_t partition;  /* 0: there is none with a known limit */
    double bytes, share; /* the size afterwards, and that divided by its limit */
};
struct balance_fill balance_fullest(const struct balance_facts *facts,
                                    const struct wire_directory *map,
                                    const struct wire_wanted *next);

#endif
