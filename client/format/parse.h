/* SPDX-License-Identifier: Apache-2.0 */
/* parse: the values that command lines, transactions and JSON operations write as text.
 *
 * Each function borrows its text, and returns false unless the whole text has the form. */
#ifndef CLIENT_FORMAT_PARSE_H
#define CLIENT_FORMAT_PARSE_H

#include "client/lib/kv.h"

/* The longest timeout or interval is one day: a longer one is probably a mistake in the unit. */
#define KVCTL_TIME_MS_MAX (24U * 3600U * 1000U)
#define KVCTL_TTL_MS_MAX  (49U * KVCTL_TIME_MS_MAX)

/* The longest TTL in JSON, in a transaction and over HTTP: 136 years. */
#define KVCTL_LIFE_MS_MAX (INT64_C(1000) * UINT32_MAX)
#define KVCTL_LIFE_FORM                                                                            \
    "whole seconds, or a duration such as 500ms, 5m or 90d; from 1 ms to 136 years"

/* "exchange", "move" or "borrow". */
bool format_policy_parse(const char *text, kv_policy *ret);

/* As kv_duration_parse, up to KVCTL_TIME_MS_MAX. */
bool format_time_parse(const char *text, uint64_t *ret_ms);

/* As format_time_parse, up to KVCTL_TTL_MS_MAX. */
bool format_ttl_parse(const char *text, uint64_t *ret_ms);

/* As format_time_parse, up to KVCTL_LIFE_MS_MAX. */
bool format_age_parse(const char *text, uint64_t *ret_ms);

/* Return the largest unit in which this duration is a whole number. */
struct format_unit {
    const char *name;
    uint64_t ms;
} format_unit_of(uint64_t ms);

/* KVCTL_LIFE_FORM, in milliseconds. */
bool format_life_parse(const char *text, int64_t *ret_ms);

/* A token such as "1732700000000.1". */
bool format_token_parse(const char *text, kv_token *ret);

/* A decimal number without sign, at most max. */
bool format_number_parse(const char *text, uint64_t max, uint64_t *ret);

/* A decimal number of 64 bits with an optional sign. */
bool format_integer_parse(const char *text, int64_t *ret);

#endif
