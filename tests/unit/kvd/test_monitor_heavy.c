/* SPDX-License-Identifier: Apache-2.0 */
/* The samples from which `kvctl top` estimates the heaviest keys and users. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/param.h>

#include <cmocka.h>

#include "oracle/kvd/monitor/monitor_internal.h"

#define REQUEST_WORK 800

/* The node's side of node_observer.sampled. */
static struct {
    struct monitor *monitor;
    uint64_t work, sample_after, largest;
} node;

static int setup(void **state)
{
    (void)state;
    node.monitor = kv_alloc_zero(1, sizeof *node.monitor);
    node.monitor->now.us = MONITOR_HEAVY_US;
    node.work = node.sample_after = node.largest = 0;
    return 0;
}

static int teardown(void **state)
{
    (void)state;
    kv_free(node.monitor);
    return 0;
}

static void request_after(uint64_t us)
{
    node.monitor->now.us += us;
    node.work += REQUEST_WORK;
    if (node.work > node.sample_after) {
        const struct node_begun sample = {.body = kv_slice_of_text(""), .work = node.work};
        node.sample_after = monitor_sample((struct node_observer *)node.monitor, &sample);
        node.largest = MAX(node.largest, node.work);
        node.work = 0;
    }
}

/* A sample gives all of its work to one key and one user, so a large one would decide the order. */
static void no_sample_stands_for_much_of_a_burst(void **state)
{
    (void)state;
    for (uint64_t count = 1; count <= 100000; count++) {
        request_after(1);
        assert_true(count < 16 ||
                    MAX(node.largest, node.work) <= count * REQUEST_WORK / 10 + REQUEST_WORK);
    }
}

static void under_steady_load_the_ring_covers_about_five_seconds(void **state)
{
    const struct monitor_heavy *heavy = &node.monitor->heavy;
    (void)state;
    for (uint64_t us = 0; us < 2 * MONITOR_HEAVY_US; us += 20) {
        request_after(20);
    }
    const kv_instant oldest = heavy->samples[heavy->count % MONITOR_SAMPLES_MAX].at;
    assert_in_range(node.monitor->now.us - oldest.us, MONITOR_HEAVY_US / 10 * 9,
                    MONITOR_HEAVY_US / 10 * 11);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(no_sample_stands_for_much_of_a_burst, setup, teardown),
        cmocka_unit_test_setup_teardown(under_steady_load_the_ring_covers_about_five_seconds, setup,
                                        teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
