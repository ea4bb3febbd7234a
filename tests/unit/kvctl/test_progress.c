/* SPDX-License-Identifier: Apache-2.0 */
/* Tests of how kvctl reports a migration's progress and remaining time. */
#include "client/kvctl/cli/progress.h"
#include "tests/support/cases.h"

#define SECOND_US UINT64_C(1000000)

static void assert_says(struct kvctl_countdown *countdown, uint64_t left, uint64_t now_s,
                        const char *text)
{
    kvctl_countdown_note(countdown, left, now_s * SECOND_US);
    const struct backup_text said = kvctl_countdown_text(countdown, now_s * SECOND_US);
    assert_string_equal(said.text, text);
}

CASE(the_time_left_follows_the_rate_and_counts_down_between_bursts)
{
    struct kvctl_countdown countdown = {0};
    (void)state;
    assert_says(&countdown, 1000, 500, "0 % done");
    assert_says(&countdown, 1000, 900, "0 % done");
    assert_says(&countdown, 900, 1000, "10 % done, about 1:15:00 left");
    assert_says(&countdown, 900, 1061, "10 % done, about 1:13:59 left");
}

CASE(work_that_is_overdue_has_no_time_left)
{
    struct kvctl_countdown countdown = {0};
    (void)state;
    assert_says(&countdown, 100, 0, "0 % done");
    assert_says(&countdown, 1, 99, "99 % done, about 0:00:01 left");
    assert_says(&countdown, 1, 101, "99 % done");
}

CASE(work_that_is_added_does_not_undo_what_is_done)
{
    struct kvctl_countdown countdown = {0};
    (void)state;
    assert_says(&countdown, 100, 0, "0 % done");
    assert_says(&countdown, 50, 50, "50 % done, about 0:00:50 left");
    assert_says(&countdown, 150, 50, "25 % done, about 0:02:30 left");
}

CASES_MAIN(NULL, NULL)
