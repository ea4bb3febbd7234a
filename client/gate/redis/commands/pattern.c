/* SPDX-License-Identifier: Apache-2.0 */
/* pattern: matches keys and channels against the patterns of Redis. [gate.md]
 *
 * GT6 Patterns are matched without backtracking: after a mismatch, only the last star takes one
 *     more byte.
 *
 * Tests. tests/unit/gate/test_redis.c */
#include "client/gate/redis/commands/pattern.h"

#include <string.h>

/* Return true if a character class contains the byte. *at is just after its '[', and moves to just
 * after its ']'. */
static bool class_has(kv_slice pattern, size_t *at, uint8_t byte)
{
    const bool negated = *at < pattern.size && pattern.data[*at] == '^';
    bool found = false;
    size_t i = negated ? *at + 1 : *at;
    for (; i < pattern.size && pattern.data[i] != ']'; i++) {
        uint8_t from = pattern.data[i], to = from;
        if (from == '\\' && i + 1 < pattern.size) {
            i++;
            from = pattern.data[i];
            to = from;
        } else if (i + 2 < pattern.size && pattern.data[i + 1] == '-') {
            i += 2;
            to = pattern.data[i];
        }
        found = found || (from <= byte && byte <= to) || (to <= byte && byte <= from);
    }
    *at = i < pattern.size ? i + 1 : i;
    return found != negated;
}

static bool takes_byte(kv_slice pattern, size_t *at, uint8_t byte)
{
    const uint8_t wanted = pattern.data[(*at)++];
    if (wanted == '[') {
        return class_has(pattern, at, byte);
    }
    if (wanted == '\\' && *at < pattern.size) {
        return pattern.data[(*at)++] == byte;
    }
    return wanted == '?' || wanted == byte;
}

bool redis_pattern_matches(kv_slice pattern, kv_slice text)
{
    size_t at = 0, behind_star = 0, star_end = 0;
    for (size_t i = 0; i < text.size;) {
        if (at < pattern.size && pattern.data[at] == '*') {
            behind_star = ++at;
            star_end = i;
        } else if (at < pattern.size && takes_byte(pattern, &at, text.data[i])) {
            i++;
        } else if (behind_star > 0) {
            at = behind_star;
            i = ++star_end;
        } else {
            return false;
        }
    }
    while (at < pattern.size && pattern.data[at] == '*') {
        at++;
    }
    return at == pattern.size;
}

kv_slice redis_pattern_prefix(kv_slice pattern)
{
    size_t size = 0;
    while (size < pattern.size && strchr("*?[\\", pattern.data[size]) == NULL) {
        size++;
    }
    return kv_slice_of(pattern.data, size);
}
