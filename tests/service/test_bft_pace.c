/* SPDX-License-Identifier: Apache-2.0 */
/* A follower finds a leader slow only if it steadily delays packets beyond what the follower's own
 * disk and work explain [bft.md, rules 26, 27]. */
#include "multicast/bft/core/bft_pace.h"
#include "tests/support/cases.h"

#define MS UINT64_C(1000)

static struct bft_pace pace;
static kv_instant now;

/* The milliseconds until the leader is found slow, with one packet in each step; 0: not in ten
 * minutes. */
static uint64_t run(uint64_t step_ms, uint64_t waited_ms, uint64_t worked_ms, uint64_t sync_ms)
{
    for (uint64_t ms = step_ms; ms <= 600000; ms += step_ms) {
        now.us += step_ms * MS;
        bft_pace_note_sync(&pace, now, sync_ms * MS);
        (void)bft_pace_note_sample(&pace, now,
                                   (struct bft_sample){waited_ms * MS, worked_ms * MS, 100 * MS});
        if (bft_pace_is_slow(&pace)) {
            return ms;
        }
    }
    return 0;
}

static int reset(void **unused)
{
    (void)unused;
    pace = (struct bft_pace){0};
    return 0;
}

CASE(a_steady_delay_is_found_in_eight_seconds_and_not_before)
{
    assert_in_range(run(300, 230, 2, 10), 6000, 8300);
}

CASE(load_slow_disks_and_rare_stalls_are_no_reason)
{
    assert_int_equal(run(10, 800, 400, 1), 0);
    assert_int_equal(run(100, 280, 0, 50), 0);
    assert_int_equal(run(11000, 900, 0, 1), 0);
}

CASE(after_more_slow_leaders_than_faults_the_delay_doubles_for_a_day)
{
    for (int leader = 0; leader < 2; leader++) {
        assert_int_not_equal(run(100, 150, 0, 1), 0);
        bft_pace_on_term(&pace, now, 1);
        assert_false(bft_pace_is_slow(&pace));
    }
    assert_int_equal(run(100, 150, 0, 1), 0);
    now.us += 86400000 * MS;
    assert_int_not_equal(run(100, 150, 0, 1), 0);
}

CASES_MAIN(reset, NULL)
