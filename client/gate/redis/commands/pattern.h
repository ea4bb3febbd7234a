/* SPDX-License-Identifier: Apache-2.0 */
/* pattern: the globs of KEYS, SCAN and PSUBSCRIBE: * ? [a-c] [^a] and backslashes, on bytes.
 * Pure. */
#ifndef CLIENT_GATE_REDIS_PATTERN_H
#define CLIENT_GATE_REDIS_PATTERN_H

#include "multicast/base/bytes.h"

/* Patterns that are matched in the shared thread are limited, because matching may take time
 * proportional to the product of both sizes. */
#define REDIS_PATTERN_BYTES_MAX 1024

bool redis_pattern_matches(kv_slice pattern, kv_slice text);

/* Return the pattern's literal prefix, which every match begins with. The result is borrowed. */
kv_slice redis_pattern_prefix(kv_slice pattern);

#endif
