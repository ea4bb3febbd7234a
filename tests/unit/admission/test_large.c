/* SPDX-License-Identifier: Apache-2.0 */
/* The limit on the number of large commands (docs/internals/protocol/admission.md, A33). */
#include <string.h>

#include "multicast/admission/admission_internal.h"
#include "tests/support/cases.h"

#define MS        UINT64_C(1000)
#define PROMPT_US (100 * MS)
#define SLOW_US   (700 * MS) /* neither prompt nor late */
#define FLOOD     20         /* Another group begins this many at once. */

static const kv_group_id group = {1};
static struct admit *admit;
static kv_instant now;

static void begin(uint32_t count)
{
    static uint64_t sequence;
    for (uint32_t i = 0; i < count; i++) {
        const struct wire_request request = {.id.sequence = ++sequence, .budget_ms = 5000};
        const struct admit_cost cost = {.request = &request, .large_bytes = 1};
        admit_large_take(admit, (struct admit_command){.id = request.id, .group = group}, &cost, MS,
                         now);
    }
}

static void end_all_after(uint64_t us)
{
    bool has_ended[ADMIT_LARGE_MAX];
    memset(has_ended, true, sizeof has_ended);
    now.us += us;
    admit_large_prune(admit, has_ended, now);
}

/* Two commands run, and slow links have limited the node to those. */
static int open_limited(void **state)
{
    (void)state;
    admit = admit_new((struct admit_settings){.window_work = 2048});
    admit_open_group(admit, group);
    now.us = 10000 * MS;
    begin(2);
    admit_large_note_slow_links(admit, group, now);
    assert_int_equal(admit->large.count_max, 2);
    return 0;
}

static int close_core(void **state)
{
    (void)state;
    admit_destroy(&admit);
    return 0;
}

CASE(prompt_commands_at_the_limit_raise_it)
{
    for (uint32_t limit = 3; limit < 10; limit++) {
        end_all_after(PROMPT_US);
        assert_int_equal(admit->large.count_max, limit);
        begin(limit);
    }
}

CASE(a_flood_that_begins_promptly_raises_the_limit_by_one)
{
    begin(FLOOD);
    end_all_after(PROMPT_US);
    assert_int_equal(admit->large.count_max, 3);

    begin(3);
    now.us += 3000 * MS; /* Those wait for another group. */
    begin(FLOOD);
    end_all_after(PROMPT_US);
    assert_in_range(admit->large.count_max, 2, 4);
}

/* Each step ends the oldest of `count` commands after `each_us`, and begins another. */
static void keep_running(uint32_t count, uint64_t each_us, uint64_t for_us)
{
    for (const uint64_t ends_us = now.us + for_us; now.us < ends_us;) {
        bool has_ended[ADMIT_LARGE_MAX] = {false};
        begin(count - admit_large_count(admit));
        now.us += each_us / count;
        uint32_t oldest = 0;
        for (uint32_t i = 1; i < count; i++) {
            const struct admit_running *running = admit->large.running;
            oldest = running[i].began.us < running[oldest].began.us ? i : oldest;
        }
        has_ended[oldest] = true;
        admit_large_prune(admit, has_ended, now);
    }
}

/* Otherwise the commands of other groups would keep this node's own waiting for good. */
CASE(an_exceeded_limit_ends_although_some_commands_are_slow)
{
    keep_running(4, PROMPT_US, 1000 * MS);
    assert_int_equal(admit->large.count_max, 2);
    for (uint32_t i = 0; i < 6; i++) {
        keep_running(4, SLOW_US, 1000 * MS);
        keep_running(4, PROMPT_US, 1000 * MS);
    }
    assert_int_equal(admit->large.count_max, 0);
}

CASE(a_stream_of_prompt_commands_soon_raises_the_limit_above_it)
{
    keep_running(FLOOD, PROMPT_US, 1000 * MS);
    assert_int_equal(admit->large.count_max, FLOOD + 1);
}

CASES_MAIN(open_limited, close_core)
