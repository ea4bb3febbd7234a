/* SPDX-License-Identifier: Apache-2.0 */
/* engine_aging: a group forgets the clients that have gone, and keeps the records of resting ones
 * within a budget. [docs/internals/protocol/sessions.md, X15 to X20]
 *
 * The oracle's leader sends every replica a *list* of the open sessions. A group's leader compares
 * the list with its table, and orders the difference as a RELEASE (wire/release.h). Only that entry
 * changes replicated state. So a list may be lost, late or wrong, and a leader may use what only it
 * knows, such as its clock and which commands are still running.
 *
 *     u8 ENGINE_AGING_LIST  u64+u16 horizon  (u64+u16 session  u8 waits) ...    ascending
 *
 * A session up to the horizon that is not listed has ended.
 *
 * Tests. unit.engine.aging; the check `aging` of kvsim-node.
 *
 * Pure; called on the engine's thread. */
#ifndef PARTITION_ENGINE_AGING_ENGINE_AGING_H
#define PARTITION_ENGINE_AGING_ENGINE_AGING_H

#include "multicast/wire/release.h"
#include "partition/engine/engine.h"

/* The first byte of a list. It travels like a RELEASE, but is never ordered. */
#define ENGINE_AGING_LIST (WIRE_RELEASE_SESSIONS + 1)

/* Replicas may differ in these limits, because only a leader uses them. */
struct engine_aging_limits {
    uint64_t age_us;     /* an older session has ended, unless it waits at the oracle */
    uint64_t idle_us;    /* a session rests after this long without a delivery */
    uint32_t open_max;   /* beyond this many open sessions, a list ends only those that are old */
    uint32_t slots_max;  /* for records, in all partitions together */
    uint32_t change_max; /* sessions that one entry drops or raises */
};

/* Replace the limits of a new engine, so that a test reaches them. */
void engine_aging_set_limits(struct engine *engine, struct engine_aging_limits limits);

/* [X20] With `begins`, ask that the results of all commands so far be dropped. Return the number of
 * sessions that still have such results, and that a leader will get to. */
uint32_t engine_aging_shed(struct engine *engine, bool begins);

/* The rest is for the files of the engine. */

/* None of this is replicated or saved. */
struct engine_aging {
    struct engine_aging_limits limits;
    kv_instant at;         /* when a leader checks next; or NEVER */
    struct kv_buffer list; /* the last one that has arrived; empty: none */
    struct kv_buffer body; /* the last RELEASE, which the effects of a step borrow */
    bool is_settled;       /* no session in the table has ended by that list */
    kv_instant again_at;   /* before then, another RELEASE needs a delivery first */
    bool is_behind;        /* the last RELEASE was full */
    kv_timestamp serial;   /* the engine's at the last check */
    kv_instant serial_at;  /* when a check first saw that serial */
    kv_timestamp shed_to;  /* [X20] zero: nothing is being shed */

    /* The oracle's leader uses these. */
    bool has_closes;    /* since the last list */
    kv_instant sent_at; /* when the last list was sent */
    uint64_t repeat_us; /* an unchanged list is sent again after this long */
};

void engine_aging_init(struct engine_aging *aging);
void engine_aging_close(struct engine_aging *aging);

/* The replica's role or feature level has changed. */
void engine_aging_restart(struct engine *engine);

/* At `at`: the leader sends a list and orders a RELEASE, if either is due. */
void engine_aging_check(struct engine *engine, const struct wire_directory *directory);

/* A list has arrived from the oracle. A malformed one is ignored. */
void engine_aging_hear(struct engine *engine, kv_slice list);

/* A RELEASE is delivered. Other kinds than WIRE_RELEASE_SESSIONS do nothing here. */
void engine_aging_deliver(struct engine *engine, kv_slice body);

#endif
