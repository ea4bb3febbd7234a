/* SPDX-License-Identifier: Apache-2.0 */
/* duration: spans of time from text. Pure. */
#ifndef KV_BASE_DURATION_H
#define KV_BASE_DURATION_H

#include <stdint.h>

/* These may surround a duration or a time. */
#define KV_DURATION_SPACES " \t\r\n"

/* "500ms", "1.5s", "1h30m", "1w" or "10 minutes" in milliseconds, from 1 to `max_ms`. False for
 * any other text, such as a number without a unit. */
bool kv_duration_parse(const char *text, uint64_t max_ms, uint64_t *ret_ms);

#endif
