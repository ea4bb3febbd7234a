/* SPDX-License-Identifier: Apache-2.0 */
/* Times and durations mean what a person or a common program meant, or get a message. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "client/format/moment.h"
#include "client/format/parse.h"
#include "multicast/base/clock.h"
#include "tests/support/cases.h"

#define BERLIN    "CET-1CEST,M3.5.0,M10.5.0/3"
#define SECOND_US UINT64_C(1000000)
#define HOUR_US   (3600 * SECOND_US)

/* 2027-07-14T12:34:00Z */
#define SAMPLE_US (1815568440 * SECOND_US)

static int enter_berlin(void **state)
{
    (void)state;
    return setenv("TZ", BERLIN, 1);
}

static uint64_t first_us(const char *text)
{
    struct format_moment moment;
    if (!format_moment_parse(text, &moment) || moment.problem != NULL) {
        fail_msg("'%s' is not simply accepted", text);
    }
    return moment.before_us + 1;
}

static void expect_problem(const char *text, const char *cause)
{
    struct format_moment moment;
    if (format_moment_parse(text, &moment) ||
        strstr(moment.problem != NULL ? moment.problem : "", cause) == NULL) {
        fail_msg("'%s' is not refused with the cause '%s'", text, cause);
    }
}

CASE_WITH(the_forms_of_common_programs_name_one_moment, enter_berlin, NULL)
{
    static const char *const zoned[] = {"2027-07-14T12:34:00Z",
                                        "20270714T123400Z",
                                        "2027-07-14 12:34 UTC",
                                        "2027-07-14 12:34 GMT",
                                        " 2027-07-14T07:34-05:00\n",
                                        "2027-07-14T14:34:00,000+0200",
                                        "Wed Jul 14 14:34:00 CEST 2027",
                                        "Wed Jul 14 12:34:00 PM UTC 2027",
                                        "Wed Jul 14 15:34:00 +03 2027",
                                        "Wed 14 Jul 2027 02:34:00 PM CEST",
                                        "Wed 14 Jul 12:34:00 GMT 2027",
                                        "Wed, 14 Jul 2027 18:04:00 +0530",
                                        "Wed 2027-07-14 14:34:00 CEST",
                                        "2027-07-14 05:34:00 -0700 PDT m=+0.000012",
                                        "2027-07-14 15:34:00 +0300 +03",
                                        "@1815568440",
                                        "1815568440",
                                        "1815568440.000000",
                                        "1815568440 +01:00"};
    for (size_t i = 0; i < sizeof zoned / sizeof zoned[0]; i++) {
        assert_int_equal(first_us(zoned[i]), SAMPLE_US);
    }
    assert_int_equal(first_us("2027-07-14"), first_us("2027-07-13T22:00Z"));
    assert_int_equal(first_us("2027-07-14 +01:00"), first_us("2027-07-13T23:00Z"));
}

CASE_WITH(a_time_without_a_zone_is_local_unless_an_offset_follows, enter_berlin, NULL)
{
    static const char *const local[] = {"2027-07-14 14:34", "2027-07-14T14:34:00.0 ",
                                        "20270714T143400", "2027/07/14 14:34:00",
                                        "Wed Jul 14 14:34:00 2027"};
    for (size_t i = 0; i < sizeof local / sizeof local[0]; i++) {
        char text[64];
        (void)snprintf(text, sizeof text, "%s +01:00", local[i]);
        assert_int_equal(first_us(local[i]), SAMPLE_US);
        assert_int_equal(first_us(text), SAMPLE_US + HOUR_US);
    }
}

CASE_WITH(what_a_time_leaves_out_comes_from_the_present, enter_berlin, NULL)
{
    static const char *const ages[] = {
        "90m", "1.5h", "90 m", "-90m", "90 minutes ago", " 1h30m0s ", "1 hour 30 min ago +01:00"};
    const uint64_t start_us = kv_unix_us();
    for (size_t i = 0; i < sizeof ages / sizeof ages[0]; i++) {
        const uint64_t now_us = first_us(ages[i]) + 3 * HOUR_US / 2;
        assert_in_range(now_us, start_us, first_us("now"));
    }
    const uint64_t midnight_us = first_us("00:00 -11:00");
    assert_in_range(midnight_us, start_us - 24 * HOUR_US, kv_unix_us());
    assert_int_equal(midnight_us % (24 * HOUR_US), 11 * HOUR_US);
    assert_in_range(first_us("yesterday 23:50 -11:00") + HOUR_US / 6, midnight_us,
                    first_us("today -11:00"));
    for (time_t days = 0; days < 330; days++) {
        char logged[64];
        const time_t then = (time_t)(start_us / SECOND_US) - days * 24 * 3600;
        (void)strftime(logged, sizeof logged, "%b %d %T +00:00", gmtime(&then));
        assert_int_equal(first_us(logged), (uint64_t)then * SECOND_US);
    }
}

CASE_WITH(an_unclear_time_gets_a_message_with_the_cause, enter_berlin, NULL)
{
    static const char *const wrong[] = {"",
                                        "@",
                                        "ago",
                                        "+10m",
                                        "Mon 12:34",
                                        "12:34 2027",
                                        "25:00",
                                        "2027-07-14-12:00",
                                        "2027-07-14 12",
                                        "2027-07-14 ago",
                                        "12:34Z +01:00",
                                        "13:00 AM"};
    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        expect_problem(wrong[i], "");
    }
    expect_problem("07/04/2027 12:00", "day and month");
    expect_problem("1815568440000", "milliseconds");
    expect_problem("01:00:00-02:00", "range");
    expect_problem("10", "unit");
    expect_problem("2027-02-30", "does not exist");
    expect_problem("2027-07-14 12:34 IST", "several zones");
    expect_problem("2027-03-28 02:30", "go forward");
    expect_problem("2027-10-31 02:30", "twice");
    assert_int_equal(first_us("2027-10-31 02:30 CET"), first_us("2027-10-31 02:30 CEST") + HOUR_US);
    assert_int_equal(setenv("TZ", "Europe/Berln", 1), 0);
    expect_problem("2027-07-14 12:34", "TZ");
    assert_int_equal(first_us("2027-07-14 12:34Z"), SAMPLE_US);
}

CASE(a_duration_is_the_bounded_sum_of_descending_units)
{
    uint64_t ms;
    assert_true(format_ttl_parse("1w1s1ms", &ms));
    assert_int_equal(ms, 604801001);
    assert_false(format_ttl_parse("7w1ms", &ms));
    assert_false(format_ttl_parse("1m30m", &ms));
    assert_false(format_ttl_parse("1h30", &ms));
    assert_false(format_ttl_parse("1 month", &ms));
}

CASES_MAIN(NULL, NULL)
