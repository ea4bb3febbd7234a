/* SPDX-License-Identifier: Apache-2.0 */
/* parse: see the header. */
#include "bench/load/parse.h"

#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>

#include "multicast/base/clock.h"
#include "multicast/base/decimal.h"

#define HOUR_US UINT64_C(3600000000)

bool bench_parse_number(const char *text, uint64_t low, uint64_t high, uint64_t *ret)
{
    uint64_t number;

    if (!format_number_parse(text, high, &number) || number < low) {
        return false;
    }
    *ret = number;
    return true;
}

/* A duration of at most an hour. Only a latency may be as short as "800us". */
static bool parse_us(const char *text, uint64_t *ret_us)
{
    const char *end = text;
    uint64_t ms = 0, number = 0;
    const bool is_us = kv_decimal_take(&end, UINT64_MAX, &number) && strcmp(end, "us") == 0;

    *ret_us = is_us ? number : format_time_parse(text, &ms) ? 1000 * ms : 0;
    return *ret_us > 0 && *ret_us <= HOUR_US;
}

bool bench_parse_bound(const char *text, uint32_t *ret_per_myriad, uint64_t *ret_us)
{
    const char *sign = strchr(text, '=');
    char quantile[8] = "";
    double percent;

    if (sign == NULL || text[0] != 'p' || (size_t)(sign - text) > sizeof quantile) {
        return false;
    }
    memcpy(quantile, text + 1, (size_t)(sign - text) - 1);
    if (!bench_parse_percent(quantile, &percent) || percent < 0.01 || !parse_us(sign + 1, ret_us)) {
        return false;
    }
    *ret_per_myriad = (uint32_t)(percent * 100 + 0.5);
    return true;
}

bool bench_parse_percent(const char *text, double *ret)
{
    char *end;
    double number;

    errno = 0;
    number = strtod(text, &end);
    if (!isdigit((unsigned char)text[0]) || *end != '\0' || errno != 0 || !(number <= 100)) {
        return false;
    }
    *ret = number;
    return true;
}

bool bench_default_seed(uint64_t *ret, char error[BENCH_ERROR_BYTES])
{
    const char *given = getenv("KVBENCH_SEED");
    if (given == NULL) {
        uint32_t drawn = (uint32_t)kv_unix_us(); /* Readers of JSON would round 64 bits. */
        (void)!getrandom(&drawn, sizeof drawn, GRND_NONBLOCK);
        *ret = drawn;
        return true;
    }
    if (!bench_parse_number(given, 0, UINT64_MAX, ret)) {
        (void)snprintf(error, BENCH_ERROR_BYTES,
                       "$KVBENCH_SEED is not a 64-bit number; correct it, or unset it");
        return false;
    }
    return true;
}
