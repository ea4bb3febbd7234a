/* SPDX-License-Identifier: Apache-2.0 */
/* duration: see the header. */
#include "multicast/base/duration.h"

#include <string.h>

#include "multicast/base/decimal.h"

static bool is_in(char letter, char first, char last)
{
    return letter >= first && letter <= last;
}

static const char *after_spaces(const char *text)
{
    while (*text != '\0' && strchr(KV_DURATION_SPACES, *text) != NULL) {
        text++;
    }
    return text;
}

/* Read the unit at *text, and move past it. 0: there is none. */
static uint64_t take_unit(const char **text)
{
    enum { MINUTE = 60 * 1000, HOUR = 60 * MINUTE, DAY = 24 * HOUR, WEEK = 7 * DAY };
    static const struct {
        const char *name;
        uint64_t ms;
    } names[] = {{"ms", 1},      {"s", 1000},     {"sec", 1000},      {"second", 1000},
                 {"m", MINUTE},  {"min", MINUTE}, {"minute", MINUTE}, {"h", HOUR},
                 {"hour", HOUR}, {"d", DAY},      {"day", DAY},       {"w", WEEK},
                 {"week", WEEK}};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        const size_t size = strlen(names[i].name);
        const bool is_word = size > strlen("ms");
        const char *at = *text + (**text == ' ');
        if (strncmp(at, names[i].name, size) != 0) {
            continue;
        }
        at += size + (is_word && at[size] == 's');
        if (!is_in(*at, 'a', 'z') && !is_in(*at, 'A', 'Z')) {
            *text = at;
            return names[i].ms;
        }
    }
    return 0;
}

/* Read up to three decimal places at *text, and move past them. */
static uint64_t take_thousandths(const char **text)
{
    uint64_t sum = 0;
    if (**text != '.' || !is_in((*text)[1], '0', '9')) {
        return 0;
    }
    ++*text;
    for (uint64_t place = 100; place > 0 && is_in(**text, '0', '9'); place /= 10) {
        sum += place * (uint64_t)(**text - '0');
        ++*text;
    }
    return sum;
}

/* The units must descend, so that a slip such as 1m30m is refused. */
bool kv_duration_parse(const char *text, uint64_t max_ms, uint64_t *ret_ms)
{
    uint64_t sum_ms = 0;
    uint64_t last_unit_ms = UINT64_MAX;
    text = after_spaces(text);
    for (uint64_t number = 0; kv_decimal_take(&text, UINT64_MAX, &number);) {
        const uint64_t thousandths = take_thousandths(&text);
        const uint64_t unit_ms = take_unit(&text);
        if (unit_ms == 0 || unit_ms >= last_unit_ms || number > (max_ms - sum_ms) / unit_ms) {
            return false;
        }
        sum_ms += number * unit_ms + thousandths * unit_ms / 1000;
        if (sum_ms > max_ms || thousandths * unit_ms % 1000 != 0) {
            return false;
        }
        last_unit_ms = unit_ms;
        text = after_spaces(text);
    }
    if (*text != '\0' || sum_ms == 0) {
        return false;
    }
    *ret_ms = sum_ms;
    return true;
}
