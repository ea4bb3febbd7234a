/* SPDX-License-Identifier: Apache-2.0 */
/* parse: numbers, times, tokens and policies from text. */
#include "client/format/parse.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "multicast/base/limits.h"

bool format_number_parse(const char *text, uint64_t max, uint64_t *ret)
{
    if (!isdigit((unsigned char)text[0])) {
        return false;
    }
    char *end;
    errno = 0;
    const unsigned long long number = strtoull(text, &end, 10);
    if (errno != 0 || *end != '\0' || number > max) {
        return false;
    }
    *ret = number;
    return true;
}

bool format_integer_parse(const char *text, int64_t *ret)
{
    const bool sign = text[0] == '-' || text[0] == '+';
    if (!isdigit((unsigned char)text[sign ? 1 : 0])) {
        return false;
    }
    char *end;
    errno = 0;
    const long long number = strtoll(text, &end, 10);
    if (errno != 0 || *end != '\0') {
        return false;
    }
    *ret = number;
    return true;
}

static const struct format_unit units[] = {
    {"d", KVCTL_TIME_MS_MAX}, {"h", 3600 * 1000}, {"m", 60 * 1000}, {"s", 1000}, {"ms", 1}};

struct format_unit format_unit_of(uint64_t ms)
{
    const struct format_unit *unit = units;
    while (ms % unit->ms != 0) {
        unit++;
    }
    return *unit;
}

static bool time_parse(const char *text, uint64_t max_ms, uint64_t *ret_ms)
{
    if (!isdigit((unsigned char)text[0])) {
        return false;
    }
    char *end;
    errno = 0;
    const unsigned long long number = strtoull(text, &end, 10);
    if (errno != 0 || number == 0 || number > max_ms) {
        return false;
    }
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        if (strcmp(end, units[i].name) == 0 && number <= max_ms / units[i].ms) {
            *ret_ms = number * units[i].ms;
            return true;
        }
    }
    return false;
}

bool format_time_parse(const char *text, uint64_t *ret_ms)
{
    return time_parse(text, KVCTL_TIME_MS_MAX, ret_ms);
}

bool format_ttl_parse(const char *text, uint64_t *ret_ms)
{
    return time_parse(text, KVCTL_TTL_MS_MAX, ret_ms);
}

bool format_age_parse(const char *text, uint64_t *ret_ms)
{
    return time_parse(text, KVCTL_LIFE_MS_MAX, ret_ms);
}

bool format_life_parse(const char *text, int64_t *ret_ms)
{
    uint64_t seconds = 0, ms = 0;
    if (format_number_parse(text, KVCTL_LIFE_MS_MAX / 1000, &seconds)) {
        ms = 1000 * seconds;
    } else if (!time_parse(text, KVCTL_LIFE_MS_MAX, &ms)) {
        return false;
    }
    *ret_ms = (int64_t)ms;
    return ms > 0;
}

bool format_token_parse(const char *text, kv_token *ret)
{
    char clock[32];
    uint64_t group;
    const char *point = strchr(text, '.');
    if (point == NULL || (size_t)(point - text) >= sizeof(clock)) {
        return false;
    }
    memcpy(clock, text, (size_t)(point - text));
    clock[point - text] = '\0';
    if (!format_number_parse(clock, UINT64_MAX, &ret->clock) || ret->clock == 0 ||
        !format_number_parse(point + 1, KV_GROUPS_MAX - 1, &group)) {
        return false;
    }
    ret->group = (uint32_t)group;
    return true;
}

bool format_policy_parse(const char *text, kv_policy *ret)
{
    static const char *const names[] = {NULL, "exchange", "move", "borrow"};
    for (unsigned i = KV_POLICY_EXCHANGE; i <= KV_POLICY_BORROW; i++) {
        if (strcmp(text, names[i]) == 0) {
            *ret = (kv_policy)i;
            return true;
        }
    }
    return false;
}
