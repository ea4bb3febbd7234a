/* SPDX-License-Identifier: Apache-2.0 */
/* watchers: the feeds on real watches, with watchers that block, leave and resume. Each counter
 * grows by one, so a watcher must see consecutive values, unless it is told of a gap. */
#ifndef KV_SIM_GATE_WATCHERS_H
#define KV_SIM_GATE_WATCHERS_H

#include <stdint.h>

#define WATCHED_COUNTERS 3

const char *watchers_key(uint32_t counter);

/* A thread of the process of this struct gate. */
void *watchers_run(void *gate);

/* Let that thread end, once each watcher has seen these values. They are borrowed. */
void watchers_finish(const uint64_t values[WATCHED_COUNTERS]);

#endif
