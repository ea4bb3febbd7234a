/* SPDX-License-Identifier: Apache-2.0 */
/* pattern: the globs of KEYS, SCAN and PSUBSCRIBE: * ? [a-c] [^a] and backslashes, on bytes.
 * Pure. */
#ifndef CLIENT_GATE_REDIS_PATTERN_H
#define CLIENT_GATE_REDIS_PATTERN_H

#include "multicast/base/bytes.h"

/* Of a pattern that is matched in the thread that serves all: the time is the product of both sizes
 * at worst. */
#define REDIS_PATTERN_BYTES_MAX 1024

bool redis_pattern_matches(kv_slice pattern, kv_slice text);

/* What all that match begin with; a part of the pattern. */
kv_slice redis_pattern_prefix(kv_slice pattern);

#endif
