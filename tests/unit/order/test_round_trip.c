/* SPDX-License-Identifier: Apache-2.0 */
/* The first retry follows what is measured [multicast.md, rule 43]. */
#include "multicast/base/round_trip.h"
#include "tests/support/cases.h"

#define LEAST_US 50000

CASE(on_a_slow_link_soon_nothing_is_said_twice)
{
    struct kv_round_trip trip = {0};
    for (int i = 0; i < 100; i++) {
        assert_true(i < 10 || kv_round_trip_retry_us(trip, LEAST_US) > 200000);
        kv_round_trip_note(&trip, 200000, LEAST_US);
    }
}

CASE(one_long_wait_changes_nothing)
{
    struct kv_round_trip trip = {1000};
    kv_round_trip_note(&trip, 60000000, LEAST_US);
    assert_int_equal(kv_round_trip_retry_us(trip, LEAST_US), LEAST_US);
}

CASES_MAIN(NULL, NULL)
