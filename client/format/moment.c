/* SPDX-License-Identifier: Apache-2.0 */
/* moment: see the header. */
#include "client/format/moment.h"

#include <ctype.h>
#include <fnmatch.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>

#include "client/format/parse.h"
#include "multicast/base/clock.h"
#include "multicast/base/duration.h"

#define SECOND_US UINT64_C(1000000)

/* The year 9999: milliseconds that are mistaken for seconds are beyond it. */
#define UNIX_SECONDS_MAX UINT64_C(253402300799)

/* Without an @, a number of another length may be a date, a duration or milliseconds. */
#define UNIX_DIGITS 10

#define DAY_SECONDS ((time_t)24 * 3600)
#define TEXT_BYTES  256
#define DIGITS      "0123456789"
#define CAPITALS    "ABCDEFGHIJKLMNOPQRSTUVWXYZ"

/* No zone is further west. */
#define OFFSET_SECONDS_MIN (-12L * 3600)

/* This marks a field that the text leaves out. */
#define UNSET (-10000)

struct reading {
    struct tm date;
    int weekday;   /* as tm_wday, or UNSET */
    int days_back; /* 0 after "today", 1 after "yesterday", or UNSET */
    bool lacks_date;
    bool has_offset;
    long offset_s;
    char zone[sizeof "CHADT"]; /* an abbreviation, or empty */
    uint64_t first_us, unit_us;
    const char *problem;
};

static const char range_problem[] = "the part after the minus may be an offset from UTC or "
                                    "the end of a range; give one time";

/* ---- The text ---- */

/* If *text begins with this form of strptime, move past it and set its fields. */
static bool take(const char **text, const char *form, struct tm *date)
{
    struct tm tried = *date;
    const char *rest = strptime(*text, form, &tried);
    if (rest != NULL) {
        *text = rest;
        *date = tried;
    }
    return rest != NULL;
}

/* Cut off the end of the text that matches a pattern of fnmatch. Return that end without its first
 * byte, or NULL. */
static const char *cut_end(char *text, const char *pattern)
{
    for (; *text != '\0'; text++) {
        if (fnmatch(pattern, text, 0) == 0) {
            *text = '\0';
            return text + 1;
        }
    }
    return NULL;
}

static void trim_end(char *text)
{
    for (size_t size = strlen(text); size > 0 && isspace((unsigned char)text[size - 1]); size--) {
        text[size - 1] = '\0';
    }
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

static bool take_offset(const char **text, struct reading *reading)
{
    struct tm offset = {0};
    reading->has_offset =
        take(text, "%z", &offset) || take(text, " GMT%z", &offset) || take(text, " UTC%z", &offset);
    reading->offset_s = offset.tm_gmtoff;
    if (reading->offset_s < OFFSET_SECONDS_MIN) {
        reading->problem = range_problem;
    }
    return reading->has_offset;
}

/* Go prints an offset and then the zone's abbreviation, which may be a number too. */
static void take_zone(const char **text, struct reading *reading)
{
    const bool has_offset = take_offset(text, reading);
    *text += strspn(*text, " ");
    const size_t size = strspn(*text, has_offset ? CAPITALS DIGITS "+-" : CAPITALS);
    if (size < strlen("UTC") || size >= sizeof reading->zone || isdigit((unsigned char)**text)) {
        return;
    }
    memcpy(reading->zone, *text, size);
    *text += size;
    reading->has_offset =
        has_offset || strcmp(reading->zone, "UTC") == 0 || strcmp(reading->zone, "GMT") == 0;
}

static bool take_date_and_time(const char **text, struct reading *reading)
{
    static const char *const forms[] = {"%Y-%m-%d %R", "%Y/%m/%d %R", "%b %d %R",    "%b %d %Y %R",
                                        "%d %b %R",    "%d %b %Y %R", "%d/%b/%Y:%R", "%R"};
    struct tm *date = &reading->date;
    const bool is_compact = take(text, "%Y%m%dT%H%M%S", date);
    const bool is_iso = is_compact || take(text, "%Y-%m-%dT%R", date);
    bool has_time = is_iso;
    for (size_t i = 0; i < sizeof forms / sizeof forms[0] && !has_time; i++) {
        has_time = take(text, forms[i], date);
    }
    if (!has_time) {
        return (take(text, "%Y-%m-%d", date) || take(text, "%Y/%m/%d", date) ||
                reading->days_back != UNSET) &&
               **text != '-';
    }
    const bool has_seconds = take(text, ":%S", date) || is_compact;
    if (!has_seconds && fnmatch("[.,][0-9]*", *text, 0) == 0) {
        reading->problem = "the digits after the minutes would be a fraction of a second; write "
                           "seconds after a colon, as in 12:34:56";
    }
    struct tm end = {0};
    const bool may_end_range = strptime(*text, "-%R", &end) != NULL;
    if (may_end_range &&
        (date->tm_mday == UNSET || (!has_seconds && !is_iso && end.tm_hour >= date->tm_hour))) {
        reading->problem = range_problem;
    }
    *text = parse_fraction(*text, &reading->first_us, &reading->unit_us);
    const bool is_afternoon = (*text)[strspn(*text, " ")] == 'P';
    if (date->tm_hour <= 12 && take(text, " %p", &(struct tm){0})) {
        date->tm_hour = date->tm_hour % 12 + (is_afternoon ? 12 : 0);
    }
    return true;
}

static void take_year(const char **text, struct tm *date)
{
    if (date->tm_year == UNSET && date->tm_mday != UNSET) {
        (void)take(text, " %Y", date);
    }
}

/* The text is in capitals. */
static bool read_calendar(const char *text, struct reading *reading)
{
    struct tm *date = &reading->date;
    *date = (struct tm){.tm_year = UNSET, .tm_mday = UNSET, .tm_isdst = -1};
    reading->days_back = take(&text, "YESTERDAY ", date) ? 1
                         : take(&text, "TODAY ", date)   ? 0
                                                         : UNSET;
    reading->weekday =
        take(&text, "%a, ", date) || take(&text, "%a ", date) ? date->tm_wday : UNSET;
    if (!take_date_and_time(&text, reading)) {
        return false;
    }
    const bool has_date = date->tm_mday != UNSET;
    if (has_date ? reading->days_back != UNSET : reading->weekday != UNSET) {
        return false;
    }
    reading->lacks_date = !has_date && reading->days_back == UNSET;
    take_year(&text, date); /* git prints the year before the zone, and date(1) after it */
    if (!reading->has_offset) {
        take_zone(&text, reading);
    }
    take_year(&text, date);
    return *text == '\0';
}

/* ---- The calendar ---- */

/* The C library silently takes UTC if TZ names neither a file nor a rule such as CET-1. */
static bool is_local_zone_known(void)
{
    const char *zone = getenv("TZ");
    const char *directory = getenv("TZDIR");
    char path[PATH_MAX];
    if (zone == NULL) {
        return true;
    }
    zone += zone[0] == ':';
    (void)snprintf(path, sizeof path, "%s/%s",
                   directory != NULL ? directory : "/usr/share/zoneinfo", zone);
    struct stat file;
    return (stat(zone[0] == '/' ? zone : path, &file) == 0 && S_ISREG(file.st_mode)) ||
           fnmatch("?(?(Etc/)@(UTC|GMT))", zone, FNM_EXTMATCH) == 0 ||
           fnmatch("@(<*>|??+([A-Za-z]))?([-+])[0-9]*", zone, FNM_EXTMATCH) == 0;
}

static bool shows_same_time(const struct tm *a, const struct tm *b)
{
    return a->tm_mday == b->tm_mday && a->tm_hour == b->tm_hour && a->tm_min == b->tm_min;
}

/* When the clocks go back, a local time has two moments, with the offsets of the day before and
 * the day after. An abbreviation chooses one. Negative: there is none. */
static time_t local_seconds(struct reading *reading, struct tm date, time_t as_utc)
{
    struct tm local = date;
    local.tm_isdst = -1;
    const time_t usual = mktime(&local);
    time_t found = -1;
    for (time_t near = usual - DAY_SECONDS; near <= usual + DAY_SECONDS; near += DAY_SECONDS) {
        (void)localtime_r(&near, &local);
        const time_t tried = as_utc - local.tm_gmtoff;
        if (localtime_r(&tried, &local) == NULL || !shows_same_time(&local, &date) ||
            (reading->zone[0] != '\0' && strcmp(reading->zone, local.tm_zone) != 0)) {
            continue;
        }
        if (found >= 0 && found != tried) {
            reading->problem = "that local time occurs twice, because the clocks go back; add an "
                               "offset such as +01:00";
            return usual;
        }
        found = tried;
    }
    if (found < 0) {
        reading->problem =
            reading->zone[0] != '\0'
                ? "that abbreviation is not the local zone's, and may mean several zones; write an "
                  "offset such as +01:00"
                : "that local time does not exist, because the clocks go forward";
    } else if (!is_local_zone_known()) {
        reading->problem = "TZ names no zone that this machine knows; "
                           "correct TZ, or add an offset such as +01:00";
    }
    return found;
}

/* A time alone is today's. A date without a year is the last such one, as in a log. */
static void complete_date(struct reading *reading)
{
    struct tm *date = &reading->date;
    struct tm today = {0};
    const time_t now = (time_t)(kv_unix_us() / SECOND_US) + reading->offset_s;
    tzset();
    (void)(reading->has_offset ? gmtime_r : localtime_r)(&now, &today);
    if (date->tm_mday == UNSET) {
        today.tm_mday -= MAX(reading->days_back, 0);
        (void)timegm(&today); /* This carries into the month and the year. */
        date->tm_mon = today.tm_mon;
        date->tm_mday = today.tm_mday;
    }
    if (date->tm_year == UNSET) {
        date->tm_year = today.tm_year - (date->tm_mon > today.tm_mon);
    }
}

static bool place_calendar(struct reading *reading)
{
    complete_date(reading);
    struct tm date = reading->date;
    const time_t as_utc = timegm(&date);
    if (date.tm_mday != reading->date.tm_mday || as_utc < -DAY_SECONDS) {
        reading->problem = "that date does not exist, or is before 1970";
        return false;
    }
    if (reading->weekday != UNSET && reading->weekday != date.tm_wday) {
        reading->problem = "that date falls on another weekday; check the date";
    }
    const time_t seconds =
        reading->has_offset ? as_utc - reading->offset_s : local_seconds(reading, date, as_utc);
    reading->first_us += (uint64_t)seconds * SECOND_US;
    return seconds >= 0;
}

/* ---- All forms ---- */

static bool read_unix(const char *text, struct reading *reading)
{
    const bool is_marked = text[0] == '@';
    char *end;
    const uint64_t unix_s = strtoull(text + is_marked, &end, 10);
    (void)parse_fraction(end, &reading->first_us, &reading->unit_us);
    if (unix_s > UNIX_SECONDS_MAX || (!is_marked && end - text != UNIX_DIGITS)) {
        reading->problem = "a number must be seconds since 1970, not milliseconds; a duration "
                           "needs a unit, as in 10m, and a date needs dashes";
        return false;
    }
    reading->first_us += unix_s * SECOND_US;
    return true;
}

static bool read_moment(char *text, struct reading *reading)
{
    uint64_t age_ms = 0;
    const bool says_ago = cut_end(text, " ago") != NULL;
    if (strcmp(text, "now") == 0 || format_age_parse(text + (text[0] == '-'), &age_ms)) {
        const uint64_t now_us = kv_unix_us();
        reading->first_us = now_us - MIN(age_ms * 1000, now_us);
        reading->unit_us = 1;
        return true;
    }
    if (says_ago) {
        return false;
    }
    if (fnmatch("[0-9]?([0-9])[-/.][0-9]?([0-9])[-/.][0-9]*", text, FNM_EXTMATCH) == 0) {
        reading->problem = "the order of day and month is unclear; write YYYY-MM-DD";
        return false;
    }
    const char *number = text + (text[0] == '@');
    const size_t digits = strspn(number, DIGITS);
    if (digits > 0 && *parse_fraction(number + digits, &(uint64_t){0}, &(uint64_t){0}) == '\0') {
        return read_unix(text, reading);
    }
    for (char *at = text; *at != '\0'; at++) {
        *at = (char)toupper((unsigned char)*at);
    }
    const bool has_brackets = fnmatch("\\[* [-+]????]", text, 0) == 0; /* as in nginx's log */
    text[strlen(text) - has_brackets] = '\0';
    return read_calendar(text + has_brackets, reading) && place_calendar(reading);
}

bool format_moment_parse(const char *text, struct format_moment *ret)
{
    struct reading reading = {.unit_us = SECOND_US};
    char copy[TEXT_BYTES];
    *ret = (struct format_moment){0};
    if (snprintf(copy, sizeof copy, "%s", text + strspn(text, KV_DURATION_SPACES)) >= TEXT_BYTES) {
        return false;
    }
    (void)cut_end(copy, " m=[-+][0-9]*"); /* Go's monotonic clock */
    trim_end(copy);
    if (fnmatch("* GMT[-+]*", copy, 0) == 0) {
        (void)cut_end(copy, " (*)"); /* JavaScript's name of the zone */
    }
    const char *offset = cut_end(copy, " [-+][0-9][0-9]:[0-9][0-9]");
    trim_end(copy);
    if ((offset != NULL && !take_offset(&offset, &reading)) || !read_moment(copy, &reading) ||
        reading.problem != NULL) {
        ret->problem = reading.problem;
        return false;
    }
    *ret = (struct format_moment){MAX(reading.first_us, 2) - 1,
                                  MAX(reading.first_us + reading.unit_us, 2) - 1,
                                  /* problem */ NULL, reading.lacks_date};
    return true;
}
