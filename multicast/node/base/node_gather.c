/* SPDX-License-Identifier: Apache-2.0 */
/* node_gather: see the header. */
#include "multicast/node/base/node_gather.h"

#include <sys/param.h>

#include "multicast/base/assert.h"

/* Entries wait about half as long as the expected batch takes to execute. Twice this time makes
 * spanning commands a third slower. */
#define WAIT_US_PER_ENTRY 4

/* The peak loses one such part in each round, so that it follows a falling load. */
#define PEAK_PARTS 32

/* [multicast.md, rule 55] Rounds lie this far apart for each node of another group that they send
 * to. With a longer limit, the leaders of many partitions are idle for a part of their time. */
#define SPACE_US_PER_NODE 150
#define SPACE_US_MAX      1200
static_assert(SPACE_US_MAX <= NODE_GATHER_US_MAX, "NG1");

static void await_batch(struct node_gather *gather, const struct node_gather_turn *iteration)
{
    if (node_gather_waits(gather) && kv_instant_reached(gather->until, iteration->now)) {
        /* The batch has not come. */
        gather->peak = iteration->uncommitted;
        gather->until = (kv_instant){0};
        return;
    }
    gather->peak = MAX(gather->peak, iteration->uncommitted);
    const bool is_small =
        gather->peak >= iteration->batch_min && 2 * iteration->unsynced < gather->peak;
    if (iteration->unsynced == 0) {
        gather->until = (kv_instant){0};
    } else if (!iteration->may_wait || !is_small) {
        gather->peak -= gather->peak / PEAK_PARTS;
        gather->until = (kv_instant){0};
    } else if (!node_gather_waits(gather)) {
        const uint64_t wait_us = MIN(WAIT_US_PER_ENTRY * gather->peak, NODE_GATHER_US_MAX);
        gather->until = kv_instant_add(iteration->now, wait_us);
    }
}

void node_gather_step(struct node_gather *gather, const struct node_gather_turn *iteration)
{
    if (!gather->awaits_round) {
        await_batch(gather, iteration);
    }
    if (gather->awaits_round || !node_gather_waits(gather)) {
        gather->awaits_round = iteration->unsynced > 0 && iteration->may_space &&
                               !kv_instant_reached(gather->next_round, iteration->now);
        gather->until = gather->awaits_round ? gather->next_round : (kv_instant){0};
    }
    if (iteration->unsynced > 0 && !node_gather_waits(gather)) {
        const uint64_t space_us = (uint64_t)SPACE_US_PER_NODE * iteration->told;
        gather->next_round = kv_instant_add(iteration->now, MIN(space_us, SPACE_US_MAX));
    }
    /* [NG1] The wait of an entry is bounded. */
    KV_ASSERT(gather->until.us <= iteration->now.us + NODE_GATHER_US_MAX);
}
