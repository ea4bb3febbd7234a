/* SPDX-License-Identifier: Apache-2.0 */
/* The samples from which `kvctl top` estimates the heaviest keys and users. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "multicast/node/base/node_internal.h"
#include "oracle/kvd/monitor/monitor_internal.h"

#define LIGHT_WORK 800
#define HEAVY_WORK 100000

static struct node *node;
static struct monitor *monitor;

static int setup(void **state)
{
    (void)state;
    monitor = kv_alloc_zero(1, sizeof *monitor);
    node = kv_alloc_zero(1, sizeof *node);
    node->now.us = MONITOR_HEAVY_US;
    node->settings.observer = (struct node_observer *)monitor;
    node->settings.observer->sampled = monitor_sample;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    kv_free(node);
    kv_free(monitor);
    return 0;
}

/* Returns the work of the sample that the request has become, or 0. */
static uint64_t request_after(uint64_t us, uint64_t work)
{
    const uint64_t count = monitor->heavy.count;
    node->now.us += us;
    monitor->now = node->now;
    node_meter_work(node, &(struct node_begun){.body = kv_slice_of_text(""), .work = work});
    return monitor->heavy.count == count ? 0
                                         : monitor->heavy.samples[count % MONITOR_SAMPLES_MAX].work;
}

/* A sample gives all of its work to one key and one user, so a large one would decide the order. */
static void no_sample_stands_for_much_of_a_burst(void **state)
{
    uint64_t sampled = 0;
    (void)state;
    for (uint64_t total = LIGHT_WORK; total <= 100000 * LIGHT_WORK; total += LIGHT_WORK) {
        const uint64_t work = request_after(1, LIGHT_WORK);
        const uint64_t most = total / 10 + LIGHT_WORK;
        sampled += work;
        assert_in_range(work, 0, most);
        assert_in_range(total - sampled, 0, most);
    }
}

static void a_load_that_has_ended_does_not_distort_the_next_burst(void **state)
{
    for (uint64_t us = 0; us < MONITOR_HEAVY_US; us += 500) {
        (void)request_after(500, HEAVY_WORK);
    }
    node->now.us += NODE_SAMPLE_PAUSE_US;
    no_sample_stands_for_much_of_a_burst(state);
}

static void under_steady_load_the_ring_covers_about_five_seconds(void **state)
{
    const struct monitor_heavy *heavy = &monitor->heavy;
    (void)state;
    for (uint64_t us = 0; us < 2 * MONITOR_HEAVY_US; us += 20) {
        (void)request_after(20, LIGHT_WORK);
    }
    const kv_instant oldest = heavy->samples[heavy->count % MONITOR_SAMPLES_MAX].at;
    assert_in_range(node->now.us - oldest.us, MONITOR_HEAVY_US / 10 * 9,
                    MONITOR_HEAVY_US / 10 * 11);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(no_sample_stands_for_much_of_a_burst),
        TEST(a_load_that_has_ended_does_not_distort_the_next_burst),
        TEST(under_steady_load_the_ring_covers_about_five_seconds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
