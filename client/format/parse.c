/* SPDX-License-Identifier: Apache-2.0 */
/* parse: numbers, times, tokens and policies from text. */
#include "client/format/parse.h"

#include <string.h>

#include "multicast/base/decimal.h"
#include "multicast/base/duration.h"
#include "multicast/base/limits.h"

bool format_number_parse(const char *text, uint64_t max, uint64_t *ret)
{
    return kv_decimal_parse(kv_slice_of_text(text), max, ret);
}

bool format_integer_parse(const char *text, int64_t *ret)
{
    return kv_decimal_parse_signed(kv_slice_of_text(text), ret);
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

bool format_time_parse(const char *text, uint64_t *ret_ms)
{
    return kv_duration_parse(text, KVCTL_TIME_MS_MAX, ret_ms);
}

bool format_ttl_parse(const char *text, uint64_t *ret_ms)
{
    return kv_duration_parse(text, KVCTL_TTL_MS_MAX, ret_ms);
}

bool format_age_parse(const char *text, uint64_t *ret_ms)
{
    return kv_duration_parse(text, KVCTL_LIFE_MS_MAX, ret_ms);
}

bool format_life_parse(const char *text, int64_t *ret_ms)
{
    uint64_t seconds = 0, ms = 0;
    if (format_number_parse(text, KVCTL_LIFE_MS_MAX / 1000, &seconds)) {
        ms = 1000 * seconds;
    } else if (!kv_duration_parse(text, KVCTL_LIFE_MS_MAX, &ms)) {
        return false;
    }
    *ret_ms = (int64_t)ms;
    return ms > 0;
}

bool format_token_parse(const char *text, kv_token *ret)
{
    uint64_t group;
    if (!kv_decimal_take(&text, UINT64_MAX, &ret->clock) || ret->clock == 0 || *text != '.' ||
        !format_number_parse(text + 1, KV_GROUPS_MAX - 1, &group)) {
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
