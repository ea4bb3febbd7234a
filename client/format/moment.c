/* SPDX-License-Identifier: Apache-2.0 */
/* moment: see the header. */
#include "client/format/moment.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "client/format/parse.h"
#include "multicast/base/clock.h"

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

/* Set *ret_unit_us to the value of the last digit. Returns the rest of the text. */
static const char *parse_fraction(const char *text, uint64_t *ret_us, uint64_t *ret_unit_us)
{
    *ret_us = 0;
    *ret_unit_us = SECOND_US;
    if (*text != '.' && *text != ',') {
        return text;
    }
    for (text++; isdigit((unsigned char)*text); text++) {
        *ret_us += (uint64_t)(*text - '0') * (*ret_unit_us / 10);
        *ret_unit_us = MAX(*ret_unit_us / 10, 1);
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

static bool parse_absolute(const char *text, uint64_t *ret_us, uint64_t *ret_unit_us)
{
    if (text[0] == '@' && isdigit((unsigned char)text[1])) {
        char *end;
        const uint64_t unix_s = strtoull(text + 1, &end, 10);
        const char *rest = parse_fraction(end, ret_us, ret_unit_us);
        *ret_us += unix_s * SECOND_US;
        return rest[0] == '\0' && unix_s <= UNIX_SECONDS_MAX;
    }
    struct tm date;
    const char *rest = parse_date(text, &date);
    if (rest == NULL) {
        return false;
    }
    rest = parse_fraction(rest, ret_us, ret_unit_us);
    const time_t seconds = seconds_of(date, rest + strspn(rest, " "));
    *ret_us += (uint64_t)seconds * SECOND_US;
    return seconds >= 0;
}

bool format_moment_parse(const char *text, struct format_moment *ret)
{
    uint64_t first_us = kv_unix_us();
    uint64_t unit_us = 1;
    uint64_t age_ms;
    if (format_age_parse(text, &age_ms)) {
        first_us -= MIN(age_ms * 1000, first_us);
    } else if (!parse_absolute(text, &first_us, &unit_us)) {
        return false;
    }
    *ret = (struct format_moment){MAX(first_us, 2) - 1, MAX(first_us + unit_us, 2) - 1};
    return true;
}
