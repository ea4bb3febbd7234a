/* SPDX-License-Identifier: Apache-2.0 */
/* decimal: numbers from text. Pure.
 *
 * A number has only digits. Unlike strtoull, these functions refuse blanks, a sign, an empty text
 * and an overflow. They set *ret only on success. */
#ifndef KV_BASE_DECIMAL_H
#define KV_BASE_DECIMAL_H

#include "multicast/base/bytes.h"

/* False unless the whole text is a number of at most `max`. */
bool kv_decimal_parse(kv_slice text, uint64_t max, uint64_t *ret);

/* Read the number at *text, and move past it. False: there is none, or it is above `max`. */
bool kv_decimal_take(const char **text, uint64_t max, uint64_t *ret);

/* As kv_decimal_parse, for a number of 64 bits that may begin with + or -. */
bool kv_decimal_parse_signed(kv_slice text, int64_t *ret);

#endif
