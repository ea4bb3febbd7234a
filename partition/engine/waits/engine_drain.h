/* SPDX-License-Identifier: Apache-2.0 */
/* engine_drain: a leader lets the batches of calls in a range end, so that a scan or a snapshot
 * finds a moment without any. [docs/internals/protocol/calls.md, DR1 to DR4]
 *
 * This only delays CLOSEs and borrowing calls, so no result depends on it. It is not replicated or
 * saved. Pure; for the files of the engine. machine_calls.h has the functions for others. */
#ifndef PARTITION_ENGINE_WAITS_ENGINE_DRAIN_H
#define PARTITION_ENGINE_WAITS_ENGINE_DRAIN_H

#include "partition/engine/engine.h"

struct engine_run;

struct engine_drain {
    bool has_ended; /* the closer has yet to look at the tags that it held back */
    /* [DR3, DR4] The range of the last read that has drained stays so until then. */
    kv_instant until;
    bool holds_borrowing; /* [borrowing.md, BC8] That read had waited for a borrowing call. */
    size_t from_size, to_size;
    uint8_t from[KV_KEY_BYTES_MAX], to[KV_KEY_BYTES_MAX];
};

/* The time of a gate for reads has run out. */
void engine_drain_on_gate(struct engine *engine);

/* This read of everything has been answered. `has_more`: its client may ask for a next page. */
void engine_drain_on_answer(struct engine *engine, const struct engine_run *read, bool has_more);

#endif
