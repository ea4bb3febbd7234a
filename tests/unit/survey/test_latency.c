/* SPDX-License-Identifier: Apache-2.0 */
/* Histograms of times. */
#include "client/survey/latency.h"
#include "tests/support/cases.h"

CASE(a_bound_belongs_to_its_bucket)
{
    struct latency latency = {0};
    for (uint32_t i = 0; i < LATENCY_BUCKETS; i++) {
        latency_add(&latency, latency_bounds_us[i]);
        assert_int_equal(latency.counts[i], 1);
    }
}

CASE(quantiles_of_an_even_spread_are_exact)
{
    struct latency latency = {0};
    assert_true(latency_quantile_ms(&latency, 0.5) == 0);
    for (uint64_t us = 1; us <= 10000; us++) {
        latency_add(&latency, us);
    }
    assert_in_range(latency_quantile_ms(&latency, 0.3) * 1000, 2999, 3000);
    assert_in_range(latency_quantile_ms(&latency, 0.99) * 1000, 9899, 9900);
}

CASE(a_gain_is_what_came_in_between_and_never_negative)
{
    struct latency latency = {0};
    struct latency gain = {0};
    latency_add(&latency, 1);
    json_t *early = latency_json(&latency);
    latency_add(&latency, 1000);
    json_t *late = latency_json(&latency);
    latency_add_gain(&gain, late, early);
    latency_add_gain(&gain, early, late);
    latency_add_gain(&gain, json_true(), NULL);
    assert_int_equal(latency_count(&gain), 1);
    assert_true(latency_quantile_ms(&gain, 1) == 1);
    json_decref(early);
    json_decref(late);
}

CASES_MAIN(NULL, NULL)
