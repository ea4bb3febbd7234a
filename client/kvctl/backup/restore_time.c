/* SPDX-License-Identifier: Apache-2.0 */
/* restore_time: the TIME of `restore --at`, in the forms that kvctl, logs and date(1) print. */
#include <ctype.h>
#include <string.h>
#include <time.h>

#include "client/kvctl/backup/backup.h"

#define SECOND_US UINT64_C(1000000)

/* The year 9999: milliseconds that are mistaken for seconds are beyond it. */
#define UNIX_SECONDS_MAX UINT64_C(253402300799)

/* Returns the rest of the text, or NULL. */
static const char *parse_date(const char *text, struct tm *ret)
{
    static const char *const forms[] = {"%Y-%m-%dT%H:%M:%S", "%Y-%m-%d %H:%M:%S", "%Y-%m-%dT%H:%M",
                                        "%Y-%m-%d %H:%M", "%Y%m%dT%H%M%S"};
    const char *rest = NULL;
    for (size_t i = 0; i < sizeof forms / sizeof forms[0] && rest == NULL; i++) {
        *ret = (struct tm){.tm_isdst = -1};
        rest = strptime(text, forms[i], ret);
    }
    return rest;
}

/* Digits that are not given count as nines, so a time that `backup check` shows includes its
 * backup. Returns the rest of the text. */
static const char *parse_fraction(const char *text, uint64_t *ret_us)
{
    *ret_us = SECOND_US - 1;
    if (*text != '.' && *text != ',') {
        return text;
    }
    text++;
    for (uint64_t unit_us = SECOND_US / 10; isdigit((unsigned char)*text); unit_us /= 10) {
        *ret_us -= (uint64_t)('9' - *text) * unit_us;
        text++;
    }
    return text;
}

/* Negative: the zone is unknown, or the date does not exist there. */
static time_t seconds_of(struct tm date, const char *zone)
{
    struct tm offset = {0};
    struct tm normalized = date;
    const bool local = zone[0] == '\0';
    const char *rest = local || strcmp(zone, "UTC") == 0 ? "" : strptime(zone, "%z", &offset);
    const time_t seconds = local ? mktime(&normalized) : timegm(&normalized) - offset.tm_gmtoff;
    const bool exists = normalized.tm_mday == date.tm_mday && normalized.tm_hour == date.tm_hour;
    return exists && rest != NULL && rest[0] == '\0' ? seconds : -1;
}

bool kvctl_restore_time_parse(const char *text, uint64_t *ret_us)
{
    struct tm date;
    uint64_t unix_s = 0;
    uint64_t fraction_us = 0;
    if (text[0] == '@' && format_number_parse(text + 1, UNIX_SECONDS_MAX, &unix_s)) {
        *ret_us = (unix_s + 1) * SECOND_US - 1;
        return true;
    }
    const char *rest = parse_date(text, &date);
    if (rest == NULL) {
        return false;
    }
    rest = parse_fraction(rest, &fraction_us);
    const time_t seconds = seconds_of(date, rest + strspn(rest, " "));
    if (seconds < 0) {
        return false;
    }
    *ret_us = (uint64_t)seconds * SECOND_US + fraction_us;
    return true;
}
