/* SPDX-License-Identifier: Apache-2.0 */
/* node_median: see the header. */
#include "multicast/node/base/node_median.h"

#include <stdlib.h>
#include <sys/param.h>

#include "multicast/base/assert.h"

/* Every peer sends a PING within this time. */
#define JUMP_WAIT_US 1000000

static int compare(const void *a, const void *b)
{
    const int64_t first = *(const int64_t *)a;
    const int64_t second = *(const int64_t *)b;
    return (first > second) - (first < second);
}

/* Sort the values. With an even count, anything between the middle two is a median. The one nearest
 * to the last is chosen, so that the jump of one of two clocks changes nothing. */
static int64_t median_near(int64_t last, int64_t *values, uint32_t count)
{
    qsort(values, count, sizeof *values, compare);
    return MIN(MAX(last, values[(count - 1) / 2]), values[count / 2]);
}

void node_median_set(struct node_median *median, const struct node_reading *readings,
                     uint32_t count)
{
    int64_t least_us[KV_NODES_MAX];
    int64_t most_us[KV_NODES_MAX];
    KV_ASSERT(count > 0 && count <= KV_NODES_MAX);
    for (uint32_t i = 0; i < count; i++) {
        least_us[i] = readings[i].least_us;
        most_us[i] = readings[i].most_us;
    }
    /* The first choice is the earlier clock, because the later one might delete keys. */
    const struct node_reading last =
        median->count < 2 ? (struct node_reading){INT64_MIN, INT64_MIN} : median->middle;
    median->count = count;
    median->middle.least_us = median_near(last.least_us, least_us, count);
    median->middle.most_us = median_near(last.most_us, most_us, count);
    median->fastest_us = MIN(most_us[count - 1], most_us[count / 2] + NODE_MEDIAN_TOLERANCE_US);
    /* [CK1] A clock lies between two bounds. */
    KV_ASSERT(median->middle.least_us <= median->middle.most_us);
}

bool node_median_has_jumped(struct node_median *median, kv_clock own, kv_instant now)
{
    const uint64_t used_us = node_median_bound(median, own, now).value;
    const uint64_t excess_us = own.value > used_us ? own.value - used_us : 0;
    /* A smaller jump costs less than the wait. A lasting skew is no jump. */
    if (excess_us > median->excess_us + JUMP_WAIT_US) {
        median->waits_until = kv_instant_add(now, JUMP_WAIT_US);
    }
    median->excess_us = excess_us;
    return excess_us > JUMP_WAIT_US && now.us < median->waits_until.us;
}
