/* SPDX-License-Identifier: Apache-2.0 */
/* Many reading connections share their turns; a few connections, or a light load, never wait. */
#include "multicast/node/base/node_pace.h"
#include "tests/support/cases.h"

#define READS 20000

/* Reads come from the connections in turn. Returns how many iterations take them. */
static uint32_t turns_for(struct node_pace *pace, kv_instant *now, uint32_t connections,
                          uint64_t apart_us)
{
    kv_instant paused_until = *now;
    uint32_t iterations = 0;
    for (uint32_t i = 0; i < READS; i++) {
        *now = kv_instant_add(*now, apart_us);
        node_pace_on_reads(pace,
                           &(struct net_route){.size = 1, .bytes = {(uint8_t)(i % connections)}});
        if (kv_instant_reached(paused_until, *now)) {
            paused_until = node_pace_pause(pace, *now);
            assert_in_range(paused_until.us - now->us, 0, NODE_PACE_ITERATION_US);
            iterations++;
        }
    }
    return iterations;
}

CASE(only_a_crowd_is_paced)
{
    struct node_pace pace = {0};
    kv_instant now = {1};
    assert_int_equal(turns_for(&pace, &now, 1, 20), READS);
    assert_int_equal(turns_for(&pace, &now, 64, 20), READS);
    assert_int_equal(turns_for(&pace, &now, 256, 100), READS);
    assert_in_range(turns_for(&pace, &now, 256, 20), 1, READS / 5);
    (void)turns_for(&pace, &now, 1, 20); /* the crowd leaves */
    assert_int_equal(turns_for(&pace, &now, 1, 20), READS);
}

CASES_MAIN(NULL, NULL)
