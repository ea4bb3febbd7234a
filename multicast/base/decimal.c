/* SPDX-License-Identifier: Apache-2.0 */
/* decimal: see the header. */
#include "multicast/base/decimal.h"

bool kv_decimal_parse(kv_slice text, uint64_t max, uint64_t *ret)
{
    uint64_t number = 0;
    for (size_t i = 0; i < text.size; i++) {
        const unsigned digit = text.data[i] - (unsigned)'0';
        if (digit > 9 || number > (UINT64_MAX - digit) / 10) {
            return false;
        }
        number = number * 10 + digit;
    }
    if (text.size == 0 || number > max) {
        return false;
    }
    *ret = number;
    return true;
}

bool kv_decimal_take(const char **text, uint64_t max, uint64_t *ret)
{
    size_t size = 0;
    while ((*text)[size] >= '0' && (*text)[size] <= '9') {
        size++;
    }
    if (!kv_decimal_parse(kv_slice_of(*text, size), max, ret)) {
        return false;
    }
    *text += size;
    return true;
}

bool kv_decimal_parse_signed(kv_slice text, int64_t *ret)
{
    const bool is_negative = text.size > 0 && text.data[0] == '-';
    uint64_t size = 0;
    if (is_negative || (text.size > 0 && text.data[0] == '+')) {
        text = kv_slice_of(text.data + 1, text.size - 1);
    }
    if (!kv_decimal_parse(text, (uint64_t)INT64_MAX + is_negative, &size)) {
        return false;
    }
    *ret = (int64_t)(is_negative ? 0 - size : size);
    return true;
}
