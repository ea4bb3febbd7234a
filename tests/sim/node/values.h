/* SPDX-License-Identifier: Apache-2.0 */
/* values: the values that are written to the keys of transactions.h. Each is a number that only one
 * write has, so it identifies that write, whichever kind of command or call has made it.
 *
 * The check `versions` judges every version and expiry date that a client sees, in a STAT, a
 * snapshot or a watch:
 * 1. A value has the same version everywhere and at all times.
 * 2. Two values of a key never have the same version, or a guard would miss a change.
 * 3. A value has the date that its own write gave it, or none. */
#ifndef KV_SIM_NODE_VALUES_H
#define KV_SIM_NODE_VALUES_H

#include "client/lib/kv.h"

/* Return a new value, which is never 0. It expires at the Unix time `end_ms`, unless that is 0. */
uint32_t values_new(uint64_t end_ms);
bool values_has_date(uint32_t value);

/* Check a row that has a version and a date, or a watch's change. An absent key has the value 0. */
void values_see_row(uint32_t key, uint32_t value, const kv_result *result, uint32_t row);
void values_see_change(uint32_t key, uint32_t value, const kv_change *change);

/* Note the timestamp of a command that has just ended. The second function estimates the cluster's
 * time from that, and returns 0 if there was none. */
void values_note_time(uint64_t timestamp_us);
uint64_t values_time_us(void);

#endif
